package electionagent.client;

import static electionagent.client.JobRecord.RUNNER;

import electionagent.client.JobRecord.Attempt;
import electionagent.client.JobRecord.Success;
import java.util.Locale;
import java.util.Optional;

/**
 * Decides when a job runs in this process, and what its record becomes. It sends no request, has no
 * clock, and is thread-safe. Times are Unix times in milliseconds. Only the latest past time of the
 * schedule can run, and after it a time that an operator has requested, or that was due under the
 * previous schedule.
 */
final class JobPlan {
  private static final long SECOND = 1_000;
  private static final long MINUTE = 60 * SECOND;
  private static final long CHECK_INTERVAL = 5 * MINUTE;
  private static final long MAX_CLOCK_AHEAD = 5 * MINUTE;
  // Between two versions of a zone's rules.
  private static final long MAX_ZONE_DIFFERENCE = 3 * 60 * MINUTE;
  private static final long MIN_LATENESS = 5 * MINUTE;
  private static final long MAX_LATENESS = 12 * 60 * MINUTE;
  private static final long MAX_PAUSE = 5 * SECOND;
  private static final long MAX_BACKOFF_EXPONENT = 12; // over seven years
  private static final long NEVER = Long.MAX_VALUE;
  private static final int HOST_BYTES = 64;
  private static final long TAKEOVER_DELAY = 5 * SECOND;
  private static final long MAX_DEFERRAL = MINUTE;
  private static final long MAX_DEFERRAL_GAP = 10 * SECOND;
  private static final int HISTORY_LENGTH = 30;

  interface Decision {}

  /** Nothing is to be done before this time. */
  record Wait(long until) implements Decision {}

  /** Write this record. */
  record Register(JobRecord record) implements Decision {}

  /** Write this record, which has the running attempt, and call the task. */
  record Run(JobRecord record) implements Decision {}

  record Outcome(Result result, long durationMillis, String error) {}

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

  volatile JobSchedule schedule;
  volatile int attempts;
  private volatile long overdueAfter; // 0 selects the default
  private long carried; // a time that was due at change(), until it is over
  private long returnedAt; // after a removal in this process, which may not be stored
  private final String host;
  private long addedAt;
  private long finished = NEVER; // a scheduled time, in case the record is lost
  private Attempt seen; // the latest one, for the same reason
  private boolean wasListed; // whether it has read a record that was not retired
  private long requested; // in the last record
  private long disruptedAt;
  private long takeoverAt = NEVER;
  private long deferredFor; // the start of the attempt whose takeover is delayed
  private long firstDeferredAt;
  private long lastDeferredAt;

  JobPlan(JobSchedule schedule, String name, int attempts, long addedAt) {
    this(schedule, name, attempts, addedAt, 0, false);
  }

  JobPlan(
      JobSchedule schedule,
      String name,
      int attempts,
      long addedAt,
      long overdueAfter,
      boolean wasRemoved) {
    this.schedule = schedule;
    this.attempts = attempts;
    this.addedAt = addedAt;
    this.overdueAfter = overdueAfter;
    returnedAt = wasRemoved ? addedAt : 0;
    disruptedAt = addedAt;
    host = JobRecord.cut(name, HOST_BYTES);
  }

  /** Replaces the job's rules as of now. A new schedule starts at its next time. */
  synchronized void change(JobSchedule schedule, int attempts, long overdueAfter, long now) {
    if (!schedule.text.equals(this.schedule.text)) {
      long due = latest(now);
      carried = addedAt < due && finished != due ? due : carried;
      addedAt = now;
    }
    this.schedule = schedule;
    this.attempts = attempts;
    this.overdueAfter = overdueAfter;
  }

  synchronized Decision decide(JobRecord stored, long now) {
    addedAt = Math.min(addedAt, now); // the clock may have been set back
    returnedAt = Math.min(returnedAt, now);
    wasListed |= stored != JobRecord.NONE && !stored.forgotten;
    // A process that adds a retired job lists it again. An old replica must not do that.
    boolean isNew =
        (stored.forgotten && !wasListed) || (0 < stored.nextAt && stored.nextAt <= returnedAt);
    long scheduled = latest(now);
    JobRecord record = withCarriedRun(isNew ? asNew(stored) : withDueRun(stored, now), now);
    record = withDeadline(postponed(registered(record, scheduled), scheduled), scheduled);
    if (!hasLostAttempt(record.attempt, now)) {
      seen = record.attempt;
    }

    // Only shortly after a scheduled time, so that a process whose own clock is far behind does not
    // repeat a run each time that it checks.
    JobRecord trusted = now - scheduled < MINUTE ? withoutFuture(record, now) : record;
    if (isFinished(trusted, scheduled)) {
      finished = scheduled;
    } else if (hasRunEarlier(trusted, scheduled)) {
      addedAt = Math.max(addedAt, scheduled); // in case the record loses the local time
    }
    long startAt = isOwed(trusted, scheduled) ? startAt(trusted, scheduled) : NEVER;
    requested = record.requestedAt;
    boolean isPending = requested > (finished == scheduled ? scheduled : 0);
    if (startAt == NEVER && isPending && !isFinished(trusted, requested)) {
      scheduled = requested;
      startAt = startAt(trusted, requested);
    }
    startAt = Math.max(startAt, record.pausedUntil);
    if (startAt <= now) {
      return start(trusted, scheduled, now);
    }
    return record == stored
        ? new Wait(Math.min(startAt, Math.min(next(now), now + CHECK_INTERVAL)))
        : new Register(listed(record));
  }

  /** Sets the time of the process's last failed request, or else of its start. */
  synchronized void disrupted(long time) {
    if (time != disruptedAt) {
      disruptedAt = time;
      takeoverAt = NEVER;
    }
  }

  /** Like decide(), but a runner that may have shared an outage can take its lease back. */
  synchronized Decision decideAsLeader(JobRecord stored, long now) {
    Decision decision = decide(stored, now);
    boolean isLost = hasLostAttempt(stored.attempt, now); // which also proves an outage
    Attempt last = isLost ? seen : stored.attempt;
    boolean takesOver = decision instanceof Run && last != null && last.result().equals("running");
    if (!takesOver || (!isLost && disruptedAt < last.startedAt())) {
      return decision;
    }
    if (deferredFor != last.startedAt()) {
      takeoverAt = NEVER;
    }
    takeoverAt = Math.min(takeoverAt, now + TAKEOVER_DELAY); // the clock may have been set back

    // Another job may stay unavailable, so its failures must not delay a takeover forever.
    // While this process keeps winning the lease, the runner could have won it too.
    long gap = now - lastDeferredAt;
    if (deferredFor != last.startedAt() || gap < 0 || gap > MAX_DEFERRAL_GAP) {
      deferredFor = last.startedAt();
      firstDeferredAt = now;
    }
    lastDeferredAt = now;
    long until = Math.min(takeoverAt, firstDeferredAt + MAX_DEFERRAL);
    return now < until ? new Wait(until) : decision;
  }

  /** Returns whether the record is older than a running attempt that this process has read. */
  private boolean hasLostAttempt(Attempt stored, long now) {
    return seen != null
        && seen.result().equals("running")
        && (stored == null || stored.startedAt() < seen.startedAt())
        && seen.startedAt() <= now + MAX_CLOCK_AHEAD;
  }

  /** Returns the stored record with the outcome, unless the outcome is obsolete. */
  Optional<JobRecord> finish(
      Run run, JobRecord stored, Outcome outcome, String candidate, long now) {
    Attempt own = run.record.attempt;
    long period = own.period();
    JobRecord record =
        listed(registered(stored == JobRecord.NONE ? run.record : stored, own.startedAt()));
    Attempt last = record.attempt;
    boolean succeeded = outcome.result == Result.SUCCEEDED;
    boolean missing = last == null || last.period() < period; // the store has lost the attempt
    boolean isOwn = !missing && isSame(last, own);
    if (isFinished(record, period) || !(missing || isOwn || succeeded)) {
      return Optional.empty();
    }
    if (!isOwn) {
      replaceAttempt(record, own);
    }
    record.attempt =
        new Attempt(
            outcome.result.toString(),
            outcome.result.status,
            (succeeded ? own : record.attempt).number(), // 0 if an operator has requested a retry
            host,
            period,
            period,
            own.startedAt(),
            outcome.durationMillis,
            JobRecord.errorLine(outcome.error),
            own.localTime());
    if (succeeded) {
      record.success = new Success(period, now, host, candidate);
      record.dueAt = dueAt(own.startedAt(), record.attempt);
      record.overdueAt = overdueAt(own.startedAt());
      record.nextAt = next(own.startedAt());
      record.requestedAt = record.requestedAt > period ? record.requestedAt : 0;
      record.pausedUntil = record.pausedUntil > own.startedAt() ? record.pausedUntil : 0;
      record.clearRetry();
    } else { // due_at stays, so that a failing job becomes overdue
      record.lastFailure = null;
      setRetry(record);
    }
    return Optional.of(record);
  }

  /** Returns whether another attempt has followed the run, which must then hold no lease. */
  static boolean isReplaced(Run run, JobRecord stored) {
    Attempt own = run.record.attempt;
    Attempt last = stored.attempt;
    if (isFinished(stored, own.period())) {
      return true;
    }
    // A store that has lost the attempt has an earlier time, or the attempt before a retry.
    boolean sameTime = last != null && last.period() == own.period();
    return sameTime && !isSame(last, own) && !isSame(last, run.record.lastFailure);
  }

  private static boolean isSame(Attempt one, Attempt other) {
    return other != null && one.host().equals(other.host()) && one.startedAt() == other.startedAt();
  }

  /** Returns the time to wait after a lost campaign or an error. */
  synchronized long pause(long now) {
    long scheduled = Math.max(latest(now), requested <= now ? requested : 0);
    return Math.min(pauseAfter(now - scheduled), next(now) - now);
  }

  long latest(long time) {
    return schedule.latest(Math.floorDiv(time, SECOND)) * SECOND;
  }

  long next(long time) {
    return schedule.next(Math.floorDiv(time, SECOND)) * SECOND;
  }

  /** Turns the run that another schedule still owes into a request, which outlasts it. */
  private JobRecord withDueRun(JobRecord stored, long now) {
    boolean isChange = !stored.schedule.equals(schedule.text) && stored.runner.equals(RUNNER);
    if (!isChange || stored.forgotten) {
      return stored;
    }
    // A time after this process was added is left to the replicas that have the other schedule,
    // unless they have started it. They may have been removed before that time.
    JobRecord trusted = withoutFuture(stored, now);
    long started = trusted.attempt == null ? 0 : trusted.attempt.period();
    long changedAt = Math.max(addedAt, started);
    try {
      var other = new JobPlan(new JobSchedule(stored.schedule, null), host, attempts, changedAt);
      long due = other.latest(changedAt);
      boolean isOpen = other.isOwed(trusted, due) && other.startAt(trusted, due) != NEVER;
      boolean hasCome = due == started || stored.nextAt <= due; // due_at depends on the zone data
      if (!isOpen || !hasCome) {
        return stored;
      }
      JobRecord record = stored.copy();
      record.requestedAt = Math.max(stored.requestedAt, due);
      return record;
    } catch (ConfigException e) { // this host may lack the time zone
      return stored;
    }
  }

  /** Like withDueRun(), but the record may never have had the previous schedule. */
  private JobRecord withCarriedRun(JobRecord stored, long now) {
    JobRecord trusted = withoutFuture(stored, now);
    boolean isOver = isFinished(trusted, carried) || isAbandoned(stored, carried);
    if (isOver || startAt(trusted, carried) == NEVER) {
      carried = 0;
    }
    if (carried <= stored.requestedAt) {
      return stored;
    }
    JobRecord record = stored.copy();
    record.requestedAt = carried;
    return record;
  }

  /** Applies another overdueAfter to the next run, unless the job is behind. */
  private JobRecord withDeadline(JobRecord stored, long scheduled) {
    boolean isBehind =
        stored.nextAt != next(scheduled) || hasOpenAttempt(stored) || isOwed(stored, scheduled);
    if (isBehind || stored.forgotten || stored.overdueAt == overdueAt(scheduled)) {
      return stored;
    }
    JobRecord record = stored.copy();
    record.overdueAt = overdueAt(scheduled);
    return record;
  }

  /** Drops what the job owes. Its success and its pause stay, so that no run starts by mistake. */
  private static JobRecord asNew(JobRecord stored) {
    JobRecord record = listed(stored);
    if (hasOpenAttempt(record)) {
      replaceAttempt(record, null);
    }
    record.dueAt = 0;
    record.clearRetry();
    return record;
  }

  /** Returns a copy that is not retired. */
  private static JobRecord listed(JobRecord stored) {
    JobRecord record = stored.copy();
    record.forgotten = false;
    return record;
  }

  private static boolean hasOpenAttempt(JobRecord record) {
    return record.attempt != null && !record.attempt.result().equals("succeeded");
  }

  /** Returns whether the time had failed before the job was retired and added again. */
  private static boolean isAbandoned(JobRecord record, long scheduled) {
    Attempt failure = record.attempt != null || record.forgotten ? null : record.lastFailure;
    return failure != null && failure.period() == scheduled;
  }

  /** Returns the same object if the job is already registered. */
  private JobRecord registered(JobRecord stored, long scheduled) {
    boolean hasSchedule = stored.schedule.equals(schedule.text) && stored.dueAt != 0;
    if (hasSchedule && stored.runner.equals(RUNNER)) {
      return stored;
    }
    JobRecord record = stored.copy();
    record.schedule = schedule.text;
    record.dueAt = hasSchedule ? stored.dueAt : dueAt(scheduled, stored.attempt);
    record.overdueAt = hasSchedule ? stored.overdueAt : overdueAt(scheduled);
    if (!hasSchedule && stored.attempt != null) {
      record.attempt = stored.attempt.withoutLocalTime(); // of another zone
    }
    record.runner = RUNNER;
    if (stored.attempt == null || stored.attempt.period() != stored.requestedAt) {
      record.clearRetry();
    }
    record.nextAt = next(scheduled);
    return record;
  }

  private Run start(JobRecord stored, long scheduled, long now) {
    JobRecord record = listed(stored);
    record.nextAt = next(now);
    record.requestedAt = stored.requestedAt >= scheduled ? stored.requestedAt : 0;
    Attempt last = stored.attempt;
    long number = last != null && last.period() == scheduled ? last.number() + 1 : 1;
    long local = localTime(scheduled);
    var running = new Attempt("running", 0, number, host, scheduled, scheduled, now, 0, "", local);
    replaceAttempt(record, running);
    setRetry(record);
    return new Run(record);
  }

  /** Records what follows a failure. The start does so too, because the process can die. */
  private void setRetry(JobRecord record) {
    record.clearRetry();
    if (record.attempt.number() >= attempts) {
      record.maxAttempts = attempts;
    } else if (record.attempt.number() > 0) {
      record.retryAt = backoffEnd(record.attempt);
    }
  }

  private static long backoffEnd(Attempt attempt) {
    long exponent = Math.min(attempt.number() - 1, MAX_BACKOFF_EXPONENT);
    return attempt.startedAt() + attempt.durationMillis() + SECOND * (long) Math.pow(5, exponent);
  }

  /** Moves the old attempt into the history and the last failure. The new one can be null. */
  private static void replaceAttempt(JobRecord record, Attempt attempt) {
    Attempt last = record.attempt;
    if (last != null && (attempt == null || last.period() != attempt.period())) {
      String history = record.history + historyLetter(last, record.lastFailure);
      record.history = history.substring(Math.max(0, history.length() - HISTORY_LENGTH));
    }
    if (last != null && !last.result().equals("succeeded")) {
      record.lastFailure = last.result().equals("running") ? last.with("lost", last.error()) : last;
    }
    record.attempt = attempt;
  }

  private static char historyLetter(Attempt attempt, Attempt failure) {
    if (!attempt.result().equals("succeeded")) {
      return 'f';
    }
    boolean failedBefore = failure != null && failure.period() == attempt.period();
    return attempt.number() > 1 || failedBefore ? 'r' : 's';
  }

  /** A new or rescheduled job does not run on deployment, but a missed run does. */
  private boolean isOwed(JobRecord record, long scheduled) {
    if (finished == scheduled
        || isFinished(record, scheduled)
        || hasRunEarlier(record, scheduled)
        || isAbandoned(record, scheduled)) {
      return false;
    }
    if (addedAt < scheduled || (record.attempt != null && record.attempt.period() == scheduled)) {
      return true;
    }
    if (0 < record.nextAt && record.nextAt <= scheduled) {
      return true; // due_at includes the duration of the last run
    }
    return record.dueAt < deadline(next(scheduled));
  }

  /**
   * Corrects the due time of a host whose zone data has earlier times. It would look like a missed
   * run, and make the job overdue once that host is gone.
   */
  private JobRecord postponed(JobRecord stored, long scheduled) {
    long dueAt = dueAt(scheduled, stored.attempt);
    long early = next(scheduled) - stored.nextAt;
    boolean isSameNext =
        0 < early
            && early <= MAX_ZONE_DIFFERENCE
            && stored.nextAt - scheduled > MAX_ZONE_DIFFERENCE;
    boolean isUpToDate = isSameNext && stored.dueAt + early >= dueAt(scheduled, null);
    if (stored.dueAt >= dueAt || !(isUpToDate || hasRunEarlier(stored, scheduled))) {
      return stored;
    }
    JobRecord record = stored.copy();
    record.dueAt = dueAt;
    record.overdueAt = overdueAt(scheduled);
    return record;
  }

  /** Returns whether a host with other zone data has just completed the same local time. */
  private boolean hasRunEarlier(JobRecord record, long scheduled) {
    Attempt last = record.attempt;
    if (last == null || !last.result().equals("succeeded") || last.period() >= scheduled) {
      return false;
    }
    if (last.localTime() == 0 || last.localTime() != localTime(scheduled)) {
      return false;
    }
    // Any other schedule repeats a local time, unless the hosts' times would alternate.
    return schedule.isFixed() || latest(scheduled - 1) < last.period();
  }

  private long localTime(long time) {
    return schedule.localTime(Math.floorDiv(time, SECOND)) * SECOND;
  }

  /** Returns when this process may start an attempt, or NEVER if no attempt is left. */
  private long startAt(JobRecord record, long scheduled) {
    Attempt attempt = record.attempt;
    if (attempt == null || attempt.period() != scheduled) {
      return scheduled;
    }
    if (attempt.number() == 0) { // an operator has requested a retry
      return scheduled;
    }
    if (attempt.number() >= attempts) {
      return NEVER;
    }
    // A running attempt is retried too, because only the lease shows whether it is alive.
    long retryAt = backoffEnd(attempt);
    // Other hosts go first.
    return retryAt + (attempt.host().equals(host) ? 2 * pauseAfter(retryAt - scheduled) : 0);
  }

  private long deadline(long scheduled) {
    return scheduled + clamp((next(scheduled) - scheduled) / 2, MIN_LATENESS, MAX_LATENESS);
  }

  /** Returns when the first run after the time is overdue. */
  private long dueAt(long time, Attempt last) {
    return deadline(next(time)) + (last == null ? 0 : last.durationMillis());
  }

  private long overdueAt(long time) {
    return overdueAfter == 0 ? 0 : next(time) + overdueAfter;
  }

  /** Returns the time between two tries of something that has been due for this long. */
  static long pauseAfter(long elapsed) {
    return clamp(elapsed / 10, SECOND, MAX_PAUSE);
  }

  /** Drops what a host with a wrong clock has recorded. It would stop the job until that time. */
  private static JobRecord withoutFuture(JobRecord record, long now) {
    JobRecord trusted = record.copy();
    if (record.success != null && record.success.invokedAt() > now + MAX_CLOCK_AHEAD) {
      trusted.success = null;
    }
    if (record.attempt != null && record.attempt.period() > now + MAX_CLOCK_AHEAD) {
      trusted.attempt = null;
    }
    return trusted;
  }

  private static boolean isFinished(JobRecord record, long scheduled) {
    Attempt attempt = record.attempt;
    if (record.success != null && record.success.invokedAt() >= scheduled) {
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
