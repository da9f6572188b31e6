package electionagent.client;

import static java.lang.System.Logger.Level.WARNING;

import electionagent.client.Clocks.Stopwatch;
import java.util.Map;
import java.util.function.BooleanSupplier;

/** Ends the lease of a leader, or the slot of a member. */
record Resignation(Config config, Client client, Monitor monitor, String leader, long token) {
  private static final long MAX_EXIT_DELAY_MILLIS = 15_000; // process managers commonly allow 30 s

  /**
   * Repeats the request until an agent confirms it, or the lease must have expired. Until then, the
   * lease keeps every candidate from working.
   *
   * @param ending whether the process may be exiting, in which case it waits only for a store that
   *     an agent has reported as unavailable
   * @param meanwhile called before each backoff
   */
  void send(BooleanSupplier ending, Runnable meanwhile) throws InterruptedException {
    Stopwatch began = config.clocks.start();
    long exitDelayMillis = 0;
    for (int attempts = 1; ; attempts++) {
      try {
        client.call("DELETE", Map.of("leader", leader, "token", token), config.resignTimeoutMillis);
        break;
      } catch (NotLeaderException e) {
        break;
      } catch (ElectionException e) {
        monitor.remember(e);
        if (e instanceof UnavailableException outage && outage.ofStore) {
          exitDelayMillis = Math.min(MAX_EXIT_DELAY_MILLIS, config.termMillis);
        }
        if (attempts <= config.urls.size()) {
          continue;
        }
        long limitMillis = ending.getAsBoolean() ? exitDelayMillis : config.termMillis;
        if (began.elapsedMillis() >= limitMillis) {
          config.log(WARNING, "resignation failed; the lease will expire", "error", e.getMessage());
          return;
        }
        meanwhile.run();
        monitor.requestFailed(e);
        Thread.sleep(Session.jitter(Session.MAX_RENEWAL_BACKOFF_MILLIS));
      }
    }
    monitor.recovered();
  }
}
