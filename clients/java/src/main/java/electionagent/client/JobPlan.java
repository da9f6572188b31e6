package electionagent.client;

import electionagent.client.JobRecord.Attempt;
import electionagent.client.JobRecord.Success;
import java.util.Locale;

/**
 * Decides when a job runs in this process, and what its record becomes. It has no I/O and no clock,
 * and one thread at a time uses it. Times are Unix times in milliseconds. Only the latest past time
 * of the schedule can run.
 */
final class JobPlan {
  private static final long SECOND = 1_000;
  private static final long MINUTE = 60 * SECOND;
  private static final long CHECK_INTERVAL = 5 * MINUTE;
  private static final long MAX_CLOCK_AHEAD = 5 * MINUTE;
  private static final long MIN_LATENESS = 5 * MINUTE;
  private static final long MAX_LATENESS = 12 * 60 * MINUTE;
  private static final long MAX_PAUSE = 5 * SECOND;
  private static final long MAX_BACKOFF_EXPONENT = 12; // over seven years
  private static final long NEVER = Long.MAX_VALUE;
  private static final int HOST_BYTES = 64;

  interface Decision {}

  /** Nothing is to be done before this time. */
  record Wait(long until) implements Decision {}

  /** Write this record. */
  record Register(JobRecord record) implements Decision {}

  /** Write this record, which has the running attempt, and call the task. */
  record Run(JobRecord record) implements Decision {}

  enum Result {
    SUCCEEDED(0),
    FAILED(1),
    ABORTED(75),
    TIMEOUT(124);

    private final int status;

    Result(int status) {
      this.status = status;
    }

    @Override
    public String toString() {
      return name().toLowerCase(Locale.ROOT);
    }
  }

  final JobSchedule schedule;
  final int attempts;
  private final String host;
  private long addedAt;
  private long finished = NEVER; // a scheduled time, in case the record is lost

  JobPlan(JobSchedule schedule, String name, int attempts, long addedAt) {
    this.schedule = schedule;
    this.attempts = attempts;
    this.addedAt = addedAt;
    host = JobRecord.cut(name, HOST_BYTES);
  }

  Decision decide(JobRecord stored, long now) {
    addedAt = Math.min(addedAt, now); // the clock may have been set back
    long scheduled = latest(now);
    boolean registered = stored.schedule().equals(schedule.text) && stored.dueAt() != 0;
    long dueAt = registered ? stored.dueAt() : dueAt(scheduled, stored.attempt());
    var record = new JobRecord(schedule.text, dueAt, stored.success(), stored.attempt());

    // Only shortly after a scheduled time, so that a process whose own clock is far behind does not
    // repeat a run each time that it checks.
    JobRecord trusted = now - scheduled < MINUTE ? withoutFuture(record, now) : record;
    if (isFinished(trusted, scheduled)) {
      finished = scheduled;
    }
    long startAt = startAt(trusted, scheduled);
    if (startAt <= now) {
      Attempt last = trusted.attempt();
      long number = last != null && last.period() == scheduled ? last.number() + 1 : 1;
      var running = new Attempt("running", 0, number, host, scheduled, scheduled, now, 0);
      return new Run(trusted.withAttempt(running));
    }
    return registered
        ? new Wait(Math.min(startAt, Math.min(next(now), now + CHECK_INTERVAL)))
        : new Register(record);
  }

  /** Returns the record with the result of the run. */
  JobRecord finish(Run run, Result result, long durationMillis, String candidate, long now) {
    Attempt running = run.record.attempt();
    long period = running.period();
    var attempt =
        new Attempt(
            result.toString(),
            result.status,
            running.number(),
            host,
            period,
            period,
            running.startedAt(),
            durationMillis);
    if (result != Result.SUCCEEDED) { // due_at stays, so that a failing job becomes overdue
      return run.record.withAttempt(attempt);
    }
    var success = new Success(period, now, host, candidate);
    return new JobRecord(schedule.text, dueAt(period, attempt), success, attempt);
  }

  /** Returns the time to wait after a lost campaign or an error. */
  long pause(long now) {
    return Math.min(pauseAfter(now - latest(now)), next(now) - now);
  }

  long latest(long time) {
    return schedule.latest(Math.floorDiv(time, SECOND)) * SECOND;
  }

  long next(long time) {
    return schedule.next(Math.floorDiv(time, SECOND)) * SECOND;
  }

  /** Returns when this process may start an attempt. */
  private long startAt(JobRecord record, long scheduled) {
    if (finished == scheduled) {
      return NEVER;
    }
    Attempt attempt = record.attempt();
    if (attempt == null || attempt.period() != scheduled) {
      // A new or rescheduled job does not run on deployment, but a missed run does.
      boolean missed = record.dueAt() < deadline(next(scheduled));
      return addedAt < scheduled || missed ? scheduled : NEVER;
    }
    if (attempt.number() >= attempts) {
      return NEVER;
    }
    // A running attempt is retried too, because only the lease shows whether it is alive.
    long exponent = clamp(attempt.number() - 1, 0, MAX_BACKOFF_EXPONENT);
    long backoff = SECOND * (long) Math.pow(5, exponent);
    long retryAt = attempt.startedAt() + attempt.durationMillis() + backoff;
    // Other hosts go first.
    return retryAt + (attempt.host().equals(host) ? 2 * pauseAfter(retryAt - scheduled) : 0);
  }

  private long deadline(long scheduled) {
    return scheduled + clamp((next(scheduled) - scheduled) / 2, MIN_LATENESS, MAX_LATENESS);
  }

  /** Returns when the run after the scheduled time is overdue. */
  private long dueAt(long scheduled, Attempt last) {
    return deadline(next(scheduled)) + (last == null ? 0 : last.durationMillis());
  }

  private static long pauseAfter(long sinceScheduled) {
    return clamp(sinceScheduled / 10, SECOND, MAX_PAUSE);
  }

  /** Drops what a host with a wrong clock has recorded. It would stop the job until that time. */
  private static JobRecord withoutFuture(JobRecord record, long now) {
    Success success = record.success();
    Attempt attempt = record.attempt();
    return new JobRecord(
        record.schedule(),
        record.dueAt(),
        success != null && success.invokedAt() > now + MAX_CLOCK_AHEAD ? null : success,
        attempt != null && attempt.period() > now + MAX_CLOCK_AHEAD ? null : attempt);
  }

  private static boolean isFinished(JobRecord record, long scheduled) {
    Attempt attempt = record.attempt();
    if (record.success() != null && record.success().invokedAt() >= scheduled) {
      return true;
    }
    if (attempt != null && attempt.period() == scheduled) {
      return attempt.result().equals("succeeded"); // electctl can be invoked slightly early
    }
    return attempt != null && attempt.period() > scheduled;
  }

  private static long clamp(long value, long min, long max) {
    return Math.min(Math.max(value, min), max);
  }
}
