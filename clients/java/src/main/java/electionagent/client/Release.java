package electionagent.client;

import static java.lang.System.Logger.Level.WARNING;

import electionagent.client.Clocks.Stopwatch;
import java.util.ArrayDeque;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ThreadLocalRandom;

/**
 * A resignation or a withdrawal that its caller cannot wait for. Until it succeeds, the election
 * can look occupied. One thread repeats those of the whole process, so that an outage does not
 * multiply the requests.
 */
final class Release {
  private static final int MAX_PENDING = 1000;

  private static final Queue<Release> pending = new ArrayDeque<>();
  private static boolean isRetrying; // guarded by the class, like pending

  private final Client client;
  private final Config config;
  private final Map<String, ?> body;
  private final Stopwatch began;
  private String error; // of the last request

  Release(Client client, Map<String, ?> body) {
    this.client = client;
    this.body = body;
    config = client.config;
    began = config.clocks.start();
  }

  static Release resignation(Client client, Lease lease) {
    lease.revoke(CancelReason.CLOSED);
    var body = Map.of("leader", lease.checkpoint.leader, "token", lease.fencingToken());
    return new Release(client, body);
  }

  /** Tries each endpoint, and then continues in the background. An interrupt remains set. */
  void send() {
    boolean interrupted = Thread.interrupted();
    try {
      for (int left = config.urls.size(); left > 0; left--) {
        if (tryOnce()) {
          return;
        }
      }
      retry(this);
    } catch (InterruptedException e) {
      interrupted = true;
      retry(this);
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Returns whether another request would be useless. */
  private boolean tryOnce() throws InterruptedException {
    if (error != null && began.elapsedMillis() >= config.termMillis) {
      giveUp();
      return true;
    }
    try {
      client.call("DELETE", body, config.resignTimeoutMillis);
    } catch (NotLeaderException expected) {
      // There is no such lease.
    } catch (UnavailableException e) {
      error = e.getMessage();
      return false;
    } catch (ElectionException e) {
      error = e.getMessage();
      giveUp();
    }
    return true;
  }

  private void giveUp() {
    if (!body.containsKey("withdraw")) { // the caller has reported the failed campaign
      config.log(WARNING, "resignation failed; the lease will expire", "error", error);
    }
  }

  private static synchronized void retry(Release release) {
    if (pending.size() < MAX_PENDING) { // the oldest are the likeliest to have a lease
      pending.add(release);
    }
    if (!isRetrying) { // without a thread, the lease expires
      isRetrying = Threads.tryStart("election-release", Release::retryAll) != null;
    }
  }

  private static synchronized Release next() {
    isRetrying = !pending.isEmpty();
    return pending.poll();
  }

  private static void retryAll() {
    Resources resources = null; // keeps the connections, also after the elections are closed
    for (Release release = next(); release != null; release = next()) {
      try {
        resources = resources == null ? Resources.acquire() : resources;
        if (!release.tryOnce()) {
          retry(release);
          long limit = Session.MAX_RENEWAL_BACKOFF_MILLIS;
          Thread.sleep(ThreadLocalRandom.current().nextLong(limit / 2, limit));
        }
      } catch (InterruptedException | RuntimeException | Error ignored) {
        // This lease may have to expire, but the thread must serve the others.
      }
    }
    if (resources != null) {
      resources.close();
    }
  }
}
