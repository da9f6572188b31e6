package electionagent.client;

import electionagent.client.Clocks.Stopwatch;
import java.net.ConnectException;
import java.net.UnknownHostException;
import java.util.concurrent.CountDownLatch;

/**
 * One call of tryRun, which is a candidate of its own. The work runs on the caller's thread.
 * Another thread campaigns, renews and resigns, so that no interrupt of the caller loses a lease.
 */
final class Try {
  private static final long MAX_RESERVATION_MILLIS = 2_000;
  private static final long POLL_INTERVAL_MILLIS = 50;

  private final Config config;
  private final Monitor monitor;
  private final Client client;
  private final Session session;
  private final Thread caller = Thread.currentThread();
  private final Thread thread = Threads.daemon("election-try", this::serve);
  private final CountDownLatch decided = new CountDownLatch(1);
  private volatile Leadership leadership; // null unless the work may start
  private volatile Throwable failure;
  private volatile boolean stopped;
  private volatile Lease granted;
  private boolean interruptible = true; // the campaign has not ended
  private boolean needsRenewal; // the grant has no deadline yet
  private boolean mayHaveWon; // a request has an unknown outcome, and can still arrive

  Try(Client client, Monitor monitor) {
    this.client = client;
    this.monitor = monitor;
    config = client.config;
    session = new Session(config, client, monitor);
  }

  /** Returns whether a lost campaign shows that another candidate may be working. */
  static boolean isConflict(Reply reply, String name, boolean mayHaveWon) {
    String leader = reply.string("leader");
    if (reply.string("blocked").equals("standby") || (mayHaveWon && leader.equals(name))) {
      return false;
    }
    return !leader.isEmpty() || reply.string("blocked").equals("lock_delay");
  }

  static IllegalStateException closed() {
    return new IllegalStateException("the election is closed");
  }

  <E extends Exception> boolean run(Election.Job<E> job) throws E, InterruptedException {
    thread.start();
    try {
      decided.await();
      if (leadership != null) {
        perform(job);
        return true;
      } else if (failure instanceof Error error) {
        throw error;
      } else if (failure != null) {
        throw (RuntimeException) failure;
      }
      return false;
    } finally {
      stop();
      while (thread.isAlive()) { // the process may exit as soon as the caller continues
        Threads.join(thread, Long.MAX_VALUE);
      }
    }
  }

  /** Interrupts the campaign or the work, but never the release. */
  void stop() {
    synchronized (this) {
      if (interruptible && !stopped) {
        thread.interrupt();
      }
      stopped = true;
    }
    if (granted != null) {
      granted.cancel();
    }
  }

  boolean dependsOn(Thread other) {
    return other == caller || other == thread;
  }

  /** Returns false on a timeout. */
  boolean awaitStop(long timeoutMillis) throws InterruptedException {
    if (timeoutMillis > 0) {
      thread.join(timeoutMillis);
    }
    return !thread.isAlive();
  }

  private <E extends Exception> void perform(Election.Job<E> job) throws E {
    Lease lease = leadership.lease;
    try {
      lease.interruptOnCancel(caller);
      if (!leadership.enter()) {
        throw notStarted();
      }
      job.run(lease);
    } catch (Exception e) {
      // The caller would take the exception for its own cancellation, and restore the interrupt.
      if (lease.detachCaller() && e instanceof InterruptedException) {
        throw canceled(lease, e);
      }
      throw e;
    } finally {
      lease.detachCaller();
      lease.cancel();
      leadership.leave(caller);
    }
    if (lease.timeout() != null) {
      throw canceled(lease, lease.timeout());
    }
  }

  private RuntimeException notStarted() {
    return stopped ? closed() : new UnavailableException("the lease was granted too late");
  }

  private static LeaseLostException canceled(Lease lease, Exception cause) {
    String message = "the work was canceled, because its lease has ended";
    return new LeaseLostException(
        lease.timeout() == null ? message : lease.timeout().getMessage(), cause);
  }

  private void serve() {
    try (var resources = Resources.acquire()) {
      try {
        campaign();
        if (granted != null) {
          lead(resources);
        }
      } finally {
        release();
      }
    } catch (InterruptedException e) {
      failure = closed(); // a caller that was interrupted no longer waits for the result
    } catch (RuntimeException | Error e) {
      failure = e;
    } finally {
      decided.countDown();
    }
  }

  private void lead(Resources resources) throws InterruptedException {
    if (stopped || (needsRenewal && !session.confirm(granted))) {
      throw notStarted();
    }
    var held = new Leadership(config, monitor, null, granted);
    held.hold(
        session,
        resources,
        () -> {
          leadership = held;
          decided.countDown();
        });
  }

  private void release() {
    if (granted != null) {
      Release.resignation(client, granted).send();
    }
    if (mayHaveWon) {
      new Release(client, session.withdrawal()).send();
    }
  }

  /** The name stays, so that an agent can recover a lease whose response was lost. */
  private void campaign() throws InterruptedException {
    ElectionException error = null;
    try {
      session.beginCampaign();
      for (int failures = 0; failures < client.targets(); failures++) {
        if (stopped) {
          throw closed();
        }
        try {
          campaignAtNextEndpoint();
          return;
        } catch (UnavailableException e) {
          error = error == null ? e : error;
        } catch (NotLeaderException e) { // the name belongs to another type of election
          error = new ConfigException(e.getMessage());
        } catch (ElectionException e) {
          error = e;
        }
      }
      monitor.remember(error);
      throw error;
    } finally {
      synchronized (this) {
        interruptible = false;
        Thread.interrupted(); // an interrupt from stop() may have raced with the response
      }
    }
  }

  /** Returns after a grant or a conflict. */
  private void campaignAtNextEndpoint() throws InterruptedException {
    Reply reply = send();
    Stopwatch began = config.clocks.start();
    // An exact name passes through the agent's queue, which can keep a vacancy for another.
    while (isUndecided(reply) && began.elapsedMillis() < MAX_RESERVATION_MILLIS) {
      Thread.sleep(POLL_INTERVAL_MILLIS);
      reply = send();
    }
    if (!reply.elected() && !isConflict(reply, session.name(), mayHaveWon)) {
      client.skip(client.index(), Call.Suspicion.FAILURE);
      throw new UnavailableException("no agent grants the lease; it may be in standby");
    }
  }

  private static boolean isUndecided(Reply reply) {
    return !reply.elected() && (reply.string("leader") + reply.string("blocked")).isEmpty();
  }

  private Reply send() throws InterruptedException {
    final Stopwatch sent = config.clocks.start();
    final boolean before = mayHaveWon;
    mayHaveWon = true;
    Reply reply;
    try {
      reply = session.sendCampaign();
    } catch (ElectionException e) {
      mayHaveWon = before || client.wasRepeated() || mayHaveBeenExecuted(e);
      throw e;
    }
    if (reply.elected()) {
      Lease lease = session.newLease(reply.number("token"));
      // A prompt grant has a usable deadline. A JVM's first request can take most of a short term.
      needsRenewal = sent.elapsedMillis() > config.termMillis / 3;
      if (!needsRenewal) {
        lease.extend(sent, reply.number("expires_in"));
      }
      granted = lease;
    }
    mayHaveWon = before || client.wasRepeated();
    session.succeeded();
    return reply;
  }

  private static boolean mayHaveBeenExecuted(ElectionException e) {
    boolean wasSent =
        !(e.getCause() instanceof ConnectException || e.getCause() instanceof UnknownHostException);
    return e instanceof UnavailableException && wasSent && !UnavailableException.isOverload(e);
  }
}
