package electionagent.client;

import static java.lang.System.Logger.Level.ERROR;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;

/** Cancels work that outlasts its limit, and ends the process if the work does not stop. */
final class WatchdogTimer implements Lease.Watchdog {
  private static final int EXIT_STATUS = 70;
  // The timer of the elections cannot serve: it interrupts their work, and an interrupt can block.
  private static final ScheduledThreadPoolExecutor TIMER = newTimer();

  private enum State {
    ARMED,
    ENDED,
    FIRED
  }

  private final Lease lease;
  private final Config config; // null for a lease that the application has constructed
  private final long limitMillis;
  private final Thread opener = Thread.currentThread();
  private final AtomicReference<State> state = new AtomicReference<>(State.ARMED);
  private final Future<?> alarm;
  private volatile boolean ended;
  private boolean canceled;

  WatchdogTimer(Lease lease, Config config, Duration limit) {
    this.lease = lease;
    this.config = config;
    limitMillis = MILLISECONDS.convert(checkLimit("watchdog", limit));
    alarm = TIMER.schedule(this::fire, limitMillis, MILLISECONDS);
  }

  static Duration checkLimit(String option, Duration limit) {
    if (limit.isNegative() || limit.isZero()) {
      throw new ConfigException(option + ": must be positive, got " + limit);
    }
    return limit;
  }

  @Override
  public void close() {
    alarm.cancel(false);
    if (state.compareAndExchange(State.ARMED, State.ENDED) == State.FIRED) {
      cancel(); // its thread may not have run yet
    }
    ended = true;
  }

  /** The steps that can block get threads of their own, so that they delay nothing else. */
  private void fire() {
    if (!state.compareAndSet(State.ARMED, State.FIRED)) {
      return;
    }
    // The grace starts only now, so that a process that was paused has time to stop.
    if (mayExit()) {
      TIMER.schedule(this::exitUnlessEnded, config.graceMillis, MILLISECONDS);
    }
    StackTraceElement[] hung = opener.getStackTrace(); // before the interrupt changes it
    start(() -> printStacks(hung));
    start(this::report);
    start(this::cancel);
  }

  private boolean mayExit() {
    return config != null && !config.local;
  }

  private void exitUnlessEnded() {
    if (!ended) {
      Runtime.getRuntime().halt(EXIT_STATUS); // shutdown hooks would wait for the hung work
    }
  }

  private synchronized void cancel() {
    if (!canceled) {
      canceled = true;
      String message = "work exceeded its watchdog limit of " + limitMillis + " ms";
      lease.timeOut(new TimeoutException(message), opener);
    }
  }

  private void report() {
    String message =
        "work exceeded its watchdog limit; canceling it"
            + (mayExit() ? ", and exiting unless it stops within the grace period" : "");
    if (config == null) {
      System.getLogger(Config.LOGGER_NAME).log(ERROR, message + ": limit_ms=" + limitMillis);
    } else {
      config.log(ERROR, message, "limit_ms", limitMillis);
    }
  }

  /** Bypasses System.err, whose lock the work may hold. */
  private void printStacks(StackTraceElement[] hung) {
    var stacks = new HashMap<>(Thread.getAllStackTraces()); // lacks virtual threads
    stacks.put(opener, hung);
    var text = new StringBuilder();
    stacks.forEach(
        (thread, frames) -> {
          text.append("Stack of thread ").append(thread.getName());
          text.append(thread == opener ? ", which exceeded the limit:\n" : ":\n");
          for (StackTraceElement frame : frames) {
            text.append("\tat ").append(frame).append('\n');
          }
        });
    try {
      new FileOutputStream(FileDescriptor.err).write(text.toString().getBytes(UTF_8));
    } catch (IOException ignored) {
      // There is nowhere else to print them.
    }
  }

  private static void start(Runnable step) {
    Threads.daemon("election-watchdog", step).start();
  }

  private static ScheduledThreadPoolExecutor newTimer() {
    var timer = new ScheduledThreadPoolExecutor(1, t -> Threads.daemon("election-watchdog", t));
    timer.setRemoveOnCancelPolicy(true);
    timer.setKeepAliveTime(5_000, MILLISECONDS);
    timer.allowCoreThreadTimeOut(true);
    return timer;
  }
}
