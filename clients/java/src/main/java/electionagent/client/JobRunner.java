package electionagent.client;

import static java.lang.System.Logger.Level.DEBUG;
import static java.lang.System.Logger.Level.ERROR;

import electionagent.client.Clocks.Stopwatch;
import electionagent.client.JobPlan.Decision;
import electionagent.client.JobPlan.Register;
import electionagent.client.JobPlan.Result;
import electionagent.client.JobPlan.Run;
import electionagent.client.JobPlan.Wait;
import electionagent.client.JobRecord.Attempt;
import java.time.Duration;
import java.time.Instant;
import java.time.InstantSource;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.LongSupplier;

/**
 * One job: reads its record, and holds its lease only to register it or to run it. At most one
 * check is in progress at a time. It renews on its own thread, and the run gets a new one.
 */
final class JobRunner {
  private static final long MAX_JITTER_MILLIS = 250;
  private static final long AFTER_PAUSE = Long.MIN_VALUE;

  /** The timeout is null if there is none. */
  record Code(Jobs.Task task, Duration timeout, Jobs.AfterRun afterRun) {}

  private record Outcome(Result result, Throwable error) {}

  private final Config config;
  private final JobPlan plan;
  private final Code code;
  private final InstantSource clock;
  private final Monitor monitor;
  private final Session session;
  private volatile boolean storeReached;
  private volatile boolean closed;
  private volatile Thread checker;
  private volatile Thread worker;
  private volatile Lease held;
  private boolean interruptible; // the check has no lease yet
  private long checkedAt;
  private long nextCheck;
  private Stopwatch unregistered; // since a campaign to register the job was lost
  private String reported = ""; // the last problem, which is logged only once

  JobRunner(Config config, Client client, JobPlan plan, Code code, InstantSource clock) {
    this.config = config;
    this.plan = plan;
    this.code = code;
    this.clock = clock;
    monitor = new Monitor(config, false);
    session = new Session(config, client, monitor);
    session.forJob = true;
  }

  Jobs.JobStatus status() {
    Election.Status history = monitor.status(false, false);
    Instant next = Instant.ofEpochMilli(plan.next(clock.millis()));
    return new Jobs.JobStatus(next, history.lastError(), history.lastErrorTime());
  }

  boolean hasReachedStore() {
    return storeReached;
  }

  boolean isChecking() {
    return checker != null;
  }

  /** Returns whether the check cannot end before the thread continues. */
  boolean dependsOn(Thread thread) {
    return thread == checker || thread == worker;
  }

  /** Starts a check if one is due. Returns the time after which to call this again. */
  long poll(Runnable onChecked) {
    if (isChecking()) {
      return Long.MAX_VALUE;
    }
    long now = clock.millis();
    if (checkedAt <= now && now < nextCheck) { // the clock may have been set back
      return nextCheck - now;
    }
    checker = Threads.daemon("election-job", () -> check(onChecked));
    try {
      checker.start();
    } catch (OutOfMemoryError e) {
      checker = null;
      monitor.failed(ERROR, "cannot start a thread; retrying", e);
    }
    return Long.MAX_VALUE;
  }

  /** Starts no new run. Interrupts a campaign, but never the steps under a lease. */
  synchronized void close() {
    if (!closed && interruptible) {
      checker.interrupt();
    }
    closed = true;
  }

  /** Cancels the current run, on another thread because an interrupt can block. */
  void cancel() {
    Lease lease = held;
    if (lease != null) {
      Threads.daemon("election-job", lease::cancel).start();
    }
  }

  /** A run that has called System.exit waits for the shutdown hook that closes the jobs. */
  void abandonIfExiting() {
    Thread current = worker;
    if (current != null && Threads.isExiting(current)) {
      cancel();
    }
  }

  private void check(Runnable onChecked) {
    long began = clock.millis();
    nextCheck = AFTER_PAUSE;
    try {
      Optional<Lease> lease = setInterruptible(true) ? campaignIfDue() : Optional.empty();
      setInterruptible(false);
      if (lease.isPresent()) {
        hold(lease.get());
      }
    } catch (InterruptedException expected) {
      // From close().
    } catch (RuntimeException | Error e) {
      failed(e);
    } finally {
      setInterruptible(false);
      // The clock may have been set back after the decision.
      checkedAt = Math.max(began, clock.millis());
      nextCheck = nextCheck == AFTER_PAUSE ? checkedAt + plan.pause(checkedAt) : nextCheck;
      nextCheck += ThreadLocalRandom.current().nextLong(MAX_JITTER_MILLIS + 1);
      checker = null;
      onChecked.run();
    }
  }

  /** Returns whether the check may continue. */
  private synchronized boolean setInterruptible(boolean value) {
    interruptible = value;
    Thread.interrupted(); // an interrupt from close() may have raced with the grant
    return !closed;
  }

  private Optional<Lease> campaignIfDue() throws InterruptedException {
    JobRecord record = read(() -> 0);
    if (record != JobRecord.NONE) {
      unregistered = null;
      reported = "";
    }
    if (plan.decide(record, clock.millis()) instanceof Wait wait) {
      session.succeeded();
      nextCheck = wait.until();
      return Optional.empty();
    }
    Optional<Lease> lease = session.campaignOnce();
    if (lease.isEmpty() && record == JobRecord.NONE) {
      unregistered = unregistered == null ? config.clocks.start() : unregistered;
      if (unregistered.elapsedMillis() >= config.termMillis) {
        throw new JobRecord.InvalidException(
            "its lease is held but it has no record; another election may have its name");
      }
    }
    return lease;
  }

  private void hold(Lease lease) throws InterruptedException {
    held = lease;
    try (var resources = Resources.acquire()) { // a run can outlast the timer
      if (!closed && session.confirm(lease)) {
        var task = new Candidate.Task(this::act, () -> {}, false);
        new Leadership(config, monitor, task, lease).run(session, resources);
      }
    } finally {
      held = null;
      worker = null;
      session.resign(lease, 0, () -> closed);
    }
  }

  private void act(Lease lease) {
    worker = Thread.currentThread();
    detach(lease);
    try {
      // Another process may have acted between the first read and the campaign.
      Decision decision = plan.decide(read(() -> lease.remaining().toMillis()), clock.millis());
      if (!(decision instanceof Wait)) {
        if (closed || !lease.isValid()) {
          return;
        }
        Optional<JobRecord> stored =
            decision instanceof Run run
                ? run(run, lease)
                : write(lease, ((Register) decision).record());
        if (stored.isEmpty()) {
          return;
        }
        decision = plan.decide(stored.get(), clock.millis()); // remembers a success
      }
      nextCheck = decision instanceof Wait wait ? wait.until() : clock.millis();
    } catch (InterruptedException | RuntimeException | Error e) {
      failed(e);
    }
  }

  /** Returns the record with the result, if it was stored. */
  private Optional<JobRecord> run(Run run, Lease lease) throws InterruptedException {
    write(lease, run.record());
    Attempt attempt = run.record().attempt();
    Stopwatch began = config.clocks.start();
    Outcome outcome = call(lease, attempt.period());
    JobRecord record =
        plan.finish(run, outcome.result, began.elapsedMillis(), session.name(), clock.millis());
    try {
      return write(lease, record);
    } catch (ElectionException | InterruptedException e) {
      monitor.remember(e);
      String message = "cannot record the result of the job; the run may be repeated";
      config.log(ERROR, message, "result", outcome.result + " error=" + e.getMessage());
      return Optional.empty();
    } finally {
      report(attempt, outcome);
      try {
        code.afterRun.run();
      } catch (Throwable e) {
        config.log(ERROR, "after_run failed", e);
      }
    }
  }

  @SuppressWarnings("try") // the block does not refer to the watchdog
  private Outcome call(Lease lease, long scheduled) {
    Throwable error = null;
    lease.interruptOnCancel(Thread.currentThread());
    try (var watchdog = code.timeout == null ? null : lease.watchdog(code.timeout)) {
      if (lease.isValid()) {
        code.task.run(lease, Instant.ofEpochMilli(scheduled).atZone(plan.schedule.zone));
      }
    } catch (Throwable e) {
      error = e;
    }
    detach(lease);
    if (lease.timeout() != null) {
      return new Outcome(Result.TIMEOUT, lease.timeout());
    } else if (!lease.isValid()) { // work that stops early also returns normally
      return new Outcome(Result.ABORTED, error);
    }
    return new Outcome(error == null ? Result.SUCCEEDED : Result.FAILED, error);
  }

  /** A cancellation interrupts only the task, because the record must still be written. */
  private static void detach(Lease lease) {
    lease.interruptOnCancel(null);
    Thread.interrupted();
  }

  private JobRecord read(LongSupplier millisLeft) throws InterruptedException {
    Optional<String> text = session.checkpoint().read(millisLeft);
    storeReached = true;
    return text.map(JobRecord::parse).orElse(JobRecord.NONE);
  }

  /** Retries until the lease expires, even after a cancellation. */
  private Optional<JobRecord> write(Lease lease, JobRecord record) throws InterruptedException {
    LongSupplier millisLeft = () -> lease.remaining().toMillis();
    session.checkpoint().write(lease.fencingToken(), record.format(), millisLeft);
    return Optional.of(record);
  }

  private void report(Attempt attempt, Outcome outcome) {
    String fields =
        " scheduled_at=" + JobRecord.formatTime(attempt.period()) + " attempt=" + attempt.number();
    if (outcome.result == Result.SUCCEEDED) {
      config.logFields(DEBUG, "job succeeded", fields, null);
      return;
    }
    monitor.remember(
        outcome.error == null
            ? new CancellationException("the run was canceled before it completed")
            : outcome.error);
    String outlook = attempt.number() < plan.attempts ? "it will be retried" : "no attempts left";
    fields = " result=" + outcome.result + fields;
    config.logFields(ERROR, "job failed; " + outlook, fields, outcome.error);
  }

  private void failed(Throwable error) {
    if (error instanceof ElectionException failure) {
      if (!closed) {
        monitor.requestFailed(failure);
      }
      return;
    }
    monitor.remember(error);
    String cause = error instanceof JobRecord.InvalidException ? error.getMessage() : "" + error;
    if (!cause.equals(reported)) {
      reported = cause;
      config.log(ERROR, "job cannot run", "error", cause);
    }
  }
}
