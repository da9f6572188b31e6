package electionagent.client;

import electionagent.client.Clocks.Stopwatch;
import electionagent.client.JobRecord.Attempt;
import java.time.InstantSource;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.function.LongSupplier;

/**
 * One call of trigger, which requests a run by the rules of {@code electctl jobs run}. It has a
 * lease of its own, whose end wakes the replicas.
 */
final class JobTrigger {
  private static final long SECOND = 1_000;
  private static final long MAX_WAIT_MILLIS = 1_000; // in the agent's queue
  private static final long POLL_INTERVAL_MILLIS = 100;
  private static final long RETRY_INTERVAL_MILLIS = 500;
  // In this time, a runner that can reach the store takes its lease back.
  private static final long RECLAIM_MILLIS = 5_000;
  private static final String UNATTENDED =
      "its last run has lost its lease, but may still be running";

  private final String name;
  private final Client client;
  private final Session session;
  private final InstantSource clock;
  private final boolean isOwn; // this process runs the job, and so registers it
  private final Map<Long, Stopwatch> unattended = new HashMap<>(); // by the attempt's start
  private boolean isWriting;

  JobTrigger(String name, Client client, InstantSource clock, boolean isOwn) {
    this.name = name;
    this.client = client;
    this.clock = clock;
    this.isOwn = isOwn;
    session = new Session(client.config, client, new Monitor(client.config, false));
    session.forJob = true;
  }

  /**
   * Returns the record with a request, unless it already has one.
   *
   * @throws IllegalStateException if the job cannot be triggered
   */
  static Optional<JobRecord> requested(String name, JobRecord stored, long now) {
    if (!stored.runner.equals(JobRecord.RUNNER)) {
      throw refusal(name, "it is not the job of a service");
    } else if (now < stored.pausedUntil) {
      throw refusal(name, "it is paused until " + JobRecord.formatTime(stored.pausedUntil));
    }
    Attempt last = stored.attempt;
    long at = stored.requestedAt;
    long period = last == null ? 0 : last.period();
    long succeeded = stored.success == null ? 0 : stored.success.invokedAt();
    if (at > succeeded && (at > period || (last != null && at == period && last.number() == 0))) {
      return Optional.empty();
    }
    JobRecord record = stored.copy();
    if (last != null && !last.result().equals("succeeded") && !stored.forgotten) {
      record.attempt = last.withoutNumber();
      record.requestedAt = period;
      record.clearRetry();
    } else { // a time that is not later than the last run would count as finished
      record.requestedAt = Math.max(now, Math.max(period, succeeded) + SECOND) / SECOND * SECOND;
    }
    return Optional.of(record);
  }

  @SuppressWarnings("try") // the resources only keep the connections between the requests
  void send(long timeoutMillis) throws InterruptedException {
    Stopwatch began = client.config.clocks.start();
    LongSupplier millisLeft = () -> Math.max(0, timeoutMillis - began.elapsedMillis());
    try (var resources = Resources.acquire()) {
      while (true) {
        try {
          Optional<String> obstacle = tryOnce(millisLeft);
          if (obstacle.isEmpty()) {
            return;
          } else if (millisLeft.getAsLong() == 0) {
            throw refusal(name, obstacle.get());
          }
          Thread.sleep(POLL_INTERVAL_MILLIS);
        } catch (UnavailableException e) {
          if (isWriting || millisLeft.getAsLong() == 0) { // it may be stored, and even served
            throw e;
          }
          Thread.sleep(RETRY_INTERVAL_MILLIS);
        }
      }
    } catch (JobRecord.InvalidException e) {
      throw refusal(name, e.getMessage());
    } catch (NotLeaderException e) { // the name belongs to another type of election
      throw new ConfigException(e.getMessage());
    }
  }

  /** Returns why the request has to wait, unless the job has one. */
  private Optional<String> tryOnce(LongSupplier millisLeft) throws InterruptedException {
    JobRecord first = read();
    if (first == JobRecord.NONE) {
      return Optional.of("it is not registered yet");
    } else if (requested(name, first, clock.millis()).isEmpty()) {
      return Optional.empty();
    } else if (awaitsRunner(first)) {
      return Optional.of(UNATTENDED);
    }
    long waitMillis = Math.min(millisLeft.getAsLong(), MAX_WAIT_MILLIS);
    session.followCheckpoint();
    Lease lease = session.campaignOnce(waitMillis).orElse(null);
    if (lease != null) {
      try {
        return store(lease, first, millisLeft);
      } finally {
        Release.resignation(client, lease).send(); // an outage must not keep the caller waiting
      }
    } else if (session.rival.isEmpty()) {
      throw new UnavailableException("cannot take the lease; the agent may be in standby");
    }
    return Optional.of("its lease is held by " + Json.quote(session.rival));
  }

  private Optional<String> store(Lease lease, JobRecord first, LongSupplier millisLeft)
      throws InterruptedException {
    JobRecord current = read();
    JobRecord stored = current == JobRecord.NONE ? first : current;
    if (isRunning(stored)) {
      unattended.putIfAbsent(stored.attempt.startedAt(), client.config.clocks.start());
    }
    if (awaitsRunner(stored)) {
      return Optional.of(UNATTENDED);
    }
    Optional<JobRecord> record = requested(name, stored, clock.millis());
    if (record.isPresent()) {
      isWriting = true;
      try { // the fencing token protects the write, so the lease needs no renewal
        lease.checkpoint.write(lease.fencingToken(), record.get().format(), millisLeft);
      } catch (LeaseLostException e) {
        throw new UnavailableException("the lease ended before the request was stored");
      }
    }
    return Optional.empty();
  }

  private JobRecord read() throws InterruptedException {
    JobRecord record = JobRecord.read(session, () -> 0);
    if (!isOwn && (record == JobRecord.NONE || record.forgotten)) {
      throw new ConfigException("name: there is no job \"" + name + "\"");
    }
    return record;
  }

  private boolean awaitsRunner(JobRecord record) {
    Stopwatch since = isRunning(record) ? unattended.get(record.attempt.startedAt()) : null;
    return since != null && since.elapsedMillis() < RECLAIM_MILLIS;
  }

  private static boolean isRunning(JobRecord record) {
    return record.attempt != null && record.attempt.result().equals("running");
  }

  private static IllegalStateException refusal(String name, String reason) {
    return new IllegalStateException("cannot trigger job \"" + name + "\": " + reason);
  }
}
