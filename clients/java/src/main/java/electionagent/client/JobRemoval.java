package electionagent.client;

import java.lang.System.Logger;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;

/** One call of remove, which retires the record. The checks of its job advance it. */
final class JobRemoval {
  // A replica that removes the job later can list it again with a run, and then crash.
  private static final long LAST_CHECK_AFTER_MILLIS = 5 * 60_000;

  private long removedAt;
  private volatile boolean pending = true;
  private volatile boolean isFinal;

  JobRemoval(long now) {
    removedAt = now;
  }

  /**
   * Returns the record to write, unless there is nothing to retire. The attempt stays, or a replica
   * that still has the job would get new attempts.
   */
  static Optional<JobRecord> retired(JobRecord stored) {
    if (stored == JobRecord.NONE || stored.forgotten) {
      return Optional.empty();
    }
    JobRecord record = stored.copy();
    record.forgotten = true;
    record.requestedAt = 0;
    return Optional.of(record);
  }

  /** Returns whether close must try to store the retirement. */
  boolean isPending() {
    return pending;
  }

  /** Returns whether the job needs no further check. */
  boolean isFinal() {
    return isFinal;
  }

  /** Returns the time to wait after a lost campaign or an error. */
  long pause(long now) {
    return JobPlan.pauseAfter(now - removedAt);
  }

  /**
   * Tries to retire the record, and returns the time of the next check.
   *
   * @param applies whether the job has not been added again
   */
  long advance(Session session, JobRunner.Shared shared, BooleanSupplier applies)
      throws InterruptedException {
    long began = shared.clock().millis();
    boolean isLastTry = shared.closed().getAsBoolean();
    pending = pending && !isLastTry;
    try {
      if (!retire(session, shared, applies)) {
        long now = shared.clock().millis();
        return now + pause(now);
      }
      session.succeeded();
    } catch (ElectionException | JobRecord.InvalidException e) {
      if (!isLastTry && e instanceof ElectionException && !(e instanceof ConfigException)) {
        throw e;
      }
      String message = "cannot retire the job; if it is listed, run electctl jobs forget";
      session.config.log(Logger.Level.WARNING, message, "error", e.getMessage());
    }
    removedAt = Math.min(removedAt, began); // the clock may have been set back
    pending = false;
    isFinal = began >= removedAt + LAST_CHECK_AFTER_MILLIS;
    return removedAt + LAST_CHECK_AFTER_MILLIS;
  }

  /** Returns false if another process has the lease, or the job has been added again. */
  private static boolean retire(Session session, JobRunner.Shared shared, BooleanSupplier applies)
      throws InterruptedException {
    JobRecord first = JobRecord.read(session, () -> 0);
    shared.lastRead().set(session.config.clocks.start());
    if (retired(first).isEmpty()) {
      return true;
    }
    session.followCheckpoint();
    Lease lease = session.campaignOnce().orElse(null);
    if (lease == null) {
      return false;
    }
    try {
      if (!session.confirm(lease)) {
        return false;
      }
      LongSupplier millisLeft = () -> shared.closed().getAsBoolean() ? 0 : lease.untilGrace();
      Optional<JobRecord> record = retired(JobRecord.read(session, millisLeft));
      if (!applies.getAsBoolean()) {
        return false;
      }
      if (record.isPresent()) {
        lease.checkpoint.write(lease.fencingToken(), record.get().format(), () -> 0);
      }
      return true;
    } finally {
      session.resign(lease, 0, shared.closed());
    }
  }
}
