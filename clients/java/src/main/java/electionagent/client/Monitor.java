package electionagent.client;

import static java.lang.System.Logger.Level.DEBUG;
import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;

import electionagent.client.Clocks.Stopwatch;
import java.lang.System.Logger.Level;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Logs failures, and records the last contact and the last error. This class is thread-safe. */
final class Monitor {
  private static final long REPEAT_MILLIS = 60_000;
  private static final int MAX_CAUSES = 32;

  final WorkFailures work;
  final Shortage shortage = new Shortage(this);
  Runnable onOutage = () -> {}; // set before the first request
  private final Set<String> overridden; // the options that were logged
  private final Config config;
  private final Monitor history;
  private final Map<String, Stopwatch> logged = new ConcurrentHashMap<>(); // since a success
  private volatile Instant lastContact;
  private Throwable lastError;
  private Instant lastErrorTime;

  Monitor(Config config, boolean sharded) {
    this.config = config;
    history = this;
    work = new WorkFailures(config, sharded);
    overridden = ConcurrentHashMap.newKeySet();
  }

  /** Records the last contact and the last error in the other monitor. */
  Monitor(Config config, Monitor history) {
    this.config = config;
    this.history = history;
    work = history.work;
    overridden = history.overridden;
  }

  synchronized Election.Status status(boolean running, boolean leading) {
    return new Election.Status(
        running,
        leading,
        Optional.ofNullable(lastContact),
        Optional.ofNullable(lastError),
        Optional.ofNullable(lastErrorTime),
        work.count());
  }

  /** Logs once for each option. */
  void optionOverridden(String option, long requestedMillis, long storedMillis) {
    if (overridden.add(option)) {
      String message = "option overridden by the stored value; use electctl elect options";
      String values = " requested_ms=" + requestedMillis + " stored_ms=" + storedMillis;
      config.log(WARNING, message, "option", option + values);
    }
  }

  void startedAfterClose() {
    config.log(WARNING, "not campaigning because close was called; create a new instance");
  }

  void remember(Throwable error) {
    synchronized (history) {
      history.lastError = error;
      history.lastErrorTime = Instant.now();
    }
  }

  /** Logs a failure of the application's code, with its stack trace. */
  void failed(Level level, String message, Throwable error) {
    remember(error);
    config.log(level, message, error);
  }

  void rememberRequestError(ElectionException error) {
    remember(error);
    if (error instanceof UnavailableException) {
      onOutage.run();
    }
  }

  /** Logs each cause once a minute. */
  void requestFailed(ElectionException error) {
    rememberRequestError(error);
    logged.values().removeIf(age -> age.elapsedMillis() >= REPEAT_MILLIS);
    String cause = error.getMessage();
    String key = String.valueOf(cause).replaceAll("retry in \\d+ m?s", ""); // not a new cause
    if (logged.size() < MAX_CAUSES && logged.putIfAbsent(key, config.clocks.start()) == null) {
      config.log(WARNING, "request to agent failed; retrying", "error", cause);
    }
  }

  /** Records a failure that needs no warning, because the renewal groups have been dissolved. */
  void burstRejected(ElectionException error) {
    rememberRequestError(error);
    config.log(DEBUG, "rate limit reached; retrying", "error", error.getMessage());
  }

  void requestSucceeded() {
    history.lastContact = Instant.now();
    recovered();
  }

  /** Ends a series of request failures. */
  void recovered() {
    if (!logged.isEmpty()) {
      config.log(INFO, "connection to agent restored");
    }
    logged.clear();
  }
}
