package electionagent.client;

import static java.lang.System.Logger.Level.ERROR;

import electionagent.client.Clocks.Stopwatch;
import electionagent.client.JobPlan.Result;
import java.time.Duration;
import java.time.InstantSource;
import java.time.ZonedDateTime;
import java.util.concurrent.CompletableFuture;

/**
 * One call of a job's task, followed by afterRun. It has a thread of its own, so that no
 * thread-local state outlives a run.
 */
final class JobCall {
  /**
   * The application's code for one job.
   *
   * @param cancelable whether the task receives the lease, and is interrupted on its cancellation
   * @param timeout null if there is none
   */
  record Code(Jobs.Task task, boolean cancelable, Duration timeout, Jobs.AfterRun afterRun) {}

  /** The error can be null. */
  record End(Result result, Throwable error, long durationMillis, long time) {}

  final Thread thread = Threads.daemon("election-work", this::run);
  final CompletableFuture<End> returned = new CompletableFuture<>();
  final CompletableFuture<Void> mayCleanUp = new CompletableFuture<>();
  final CompletableFuture<Void> cleanedUp = new CompletableFuture<>();
  final Lease lease;
  private final Config config;
  private final Shortage shortage;
  private final Code code;
  private final ZonedDateTime scheduledAt;
  private final InstantSource clock;
  private final Stopwatch began;
  private volatile boolean called;

  JobCall(Session session, Code code, Lease lease, ZonedDateTime scheduledAt, InstantSource clock) {
    config = session.config;
    shortage = session.monitor.shortage;
    this.code = code;
    this.lease = lease;
    this.scheduledAt = scheduledAt;
    this.clock = clock;
    began = config.clocks.start();
  }

  /** A thread that has called System.exit waits for the shutdown hook that closes the jobs. */
  void abandonIfExiting() {
    if (Threads.isExiting(thread)) {
      returned.cancel(false);
      cleanedUp.complete(null);
    }
  }

  /** Returns false if the lease was canceled before the task could start. */
  boolean wasCalled() {
    return called;
  }

  End endNow(Result result, Throwable error) {
    return new End(result, error, began.elapsedMillis(), clock.millis());
  }

  private void run() {
    Throwable error = call();
    boolean valid = lease.isValid();
    while (!returned.isDone() || !mayCleanUp.isDone()) {
      try {
        returned.complete(endOf(error, valid));
        mayCleanUp.join();
      } catch (RuntimeException | Error e) {
        shortage.survive(e);
      }
    }
    try {
      code.afterRun.run();
    } catch (Throwable e) {
      config.log(ERROR, "after_run failed", e);
    } finally {
      cleanedUp.complete(null);
    }
  }

  /** Returns what the task has thrown, or null. */
  @SuppressWarnings("try") // the block does not refer to the watchdog
  private Throwable call() {
    lease.interruptOnCancel(code.cancelable ? thread : null);
    if (!lease.isValid()) {
      lease.detach();
      return null;
    }
    called = true;
    Throwable error = null;
    try (var watchdog = code.timeout == null ? null : lease.watchdog(code.timeout)) {
      code.task.run(lease, scheduledAt);
    } catch (Throwable e) {
      error = e;
    }
    lease.detach();
    return error;
  }

  private End endOf(Throwable error, boolean valid) {
    if (lease.timeout() != null) {
      return endNow(Result.TIMEOUT, lease.timeout());
    }
    // Work that stops early also returns normally, but only if it can notice a cancellation.
    if (!valid && (!called || code.cancelable || error != null)) {
      return endNow(Result.ABORTED, error);
    }
    return endNow(error == null ? Result.SUCCEEDED : Result.FAILED, error);
  }
}
