package electionagent.client;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.lang.System.Logger;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.InstantSource;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import javax.net.ssl.SSLContext;

/**
 * Completes each job once per scheduled time, across all processes that add it. Each job has an
 * election of its own, and each run has a thread of its own. This class is thread-safe, and
 * jobs can be added, replaced and removed at any time, also from a task.
 *
 * <pre>{@code
 * var jobs = Jobs.builder().build();
 * jobs.addPlain("report", "0 2 * * *", (at, lastSuccess) -> writeReport(at.toLocalDate()));
 * Runtime.getRuntime().addShutdownHook(new Thread(jobs::close));
 * jobs.supervise();
 * }</pre>
 */
public final class Jobs implements AutoCloseable {
  private static final Duration CLOSE_TIMEOUT = Duration.ofMinutes(30);
  private static final Duration TRIGGER_TIMEOUT = Duration.ofSeconds(10);
  private static final long MAX_OVERDUE_AFTER_MILLIS = Duration.ofDays(366).toMillis();

  private final Config config;
  private final AfterRun afterRun;
  private final JobRunner.Shared shared;
  private final JobTable table;
  private final JobTimer timer;
  private final CountDownLatch finished = new CountDownLatch(1);
  private volatile Thread thread; // of the timer
  private volatile boolean storeReached;

  private Jobs(Builder builder) {
    config = new Config(builder.options);
    afterRun = builder.afterRun;
    shared =
        new JobRunner.Shared(
            builder.clock,
            new Semaphore(builder.maxRuns, true),
            builder.errorMessages,
            this::isClosed,
            new AtomicLong(),
            new AtomicReference<>(),
            this::wakeTimer);
    table = new JobTable(config, builder.options.kind, shared);
    timer = new JobTimer(config, shared, table);
  }

  /** Returns a builder for the options that all jobs share. */
  public static Builder builder() {
    return new Builder();
  }

  /** Returns the default options of one job. */
  public static Options options() {
    return new Options(null, 7, null, 0);
  }

  /**
   * Like {@link #add(String, String, Task, Options)}, in UTC and without a timeout.
   */
  public void add(String name, String schedule, Task task) {
    add(name, schedule, task, options());
  }

  /**
   * Adds a job. It first runs at its next time, unless its record shows that a run was missed.
   *
   * @param name the name of the job, and of its election
   * @param schedule a cron expression with five fields, or a text such as "@daily" or "@every 30s"
   * @throws ConfigException if the schedule is invalid, or the name is empty or in use
   */
  public void add(String name, String schedule, Task task, Options options) {
    table.put(name, options.rules(schedule), code(task, true, options), false);
  }

  /**
   * Like {@link #addPlain(String, String, PlainTask, Options)}, in UTC and without a timeout.
   */
  public void addPlain(String name, String schedule, PlainTask task) {
    addPlain(name, schedule, task, options());
  }

  /**
   * Like {@link #add(String, String, Task, Options)}, for a task that has no lease and runs to its
   * end. An outage of the store therefore does not repeat it. Only its timeout interrupts it.
   */
  public void addPlain(String name, String schedule, PlainTask task, Options options) {
    table.put(name, options.rules(schedule), code(withLease(task), false, options), false);
  }

  /**
   * Like {@link #put(String, String, Task, Options)}, with the default options.
   */
  public void put(String name, String schedule, Task task) {
    put(name, schedule, task, options());
  }

  /**
   * Like {@link #add(String, String, Task, Options)}, but replaces a job of the same name. A
   * current run finishes with its old task, and a run that is already due is kept. If only the task
   * differs, no request is sent.
   */
  public void put(String name, String schedule, Task task, Options options) {
    table.put(name, options.rules(schedule), code(task, true, options), true);
  }

  /**
   * Like {@link #putPlain(String, String, PlainTask, Options)}, with the default options.
   */
  public void putPlain(String name, String schedule, PlainTask task) {
    putPlain(name, schedule, task, options());
  }

  /**
   * Like {@link #addPlain(String, String, PlainTask, Options)}, but replaces a job as put does.
   */
  public void putPlain(String name, String schedule, PlainTask task, Options options) {
    table.put(name, options.rules(schedule), code(withLease(task), false, options), true);
  }

  /**
   * Starts no further run of the job in this process, and lets a current run finish. The record is
   * retired in the background, even if this process has never had the job.
   */
  public void remove(String name) {
    table.remove(name);
  }

  /**
   * Like {@link #trigger(String, Duration)}, with a timeout of 10 seconds.
   */
  public void trigger(String name) throws InterruptedException {
    trigger(name, TRIGGER_TIMEOUT);
  }

  /**
   * Requests a run now, and returns when the request is stored. Any replica can run it. If the last
   * run has failed, it is retried with new attempts.
   *
   * @param timeout how long to wait for the end of a current run or of an outage
   * @throws ConfigException if there is no such job, or the timeout is negative
   * @throws UnavailableException if every endpoint fails; the request may have been stored
   * @throws AuthException if the credentials are rejected
   * @throws IllegalStateException if the job is paused or still running, so no run was requested
   */
  public void trigger(String name, Duration timeout) throws InterruptedException {
    Config.require(!timeout.isNegative(), "timeout: must not be negative, got " + timeout);
    Client client = table.newClient(name, config.exactName ? "" : JobCommands.TRIGGER_SUFFIX);
    JobRunner job = table.get(name);
    boolean isOwn = job != null && job.changes.latest() != null && isRunning();
    new JobTrigger(name, client, shared.clock(), isOwn).send(MILLISECONDS.convert(timeout));
    timer.markStale(name);
  }

  private JobCall.Code code(Task task, boolean cancelable, Options options) {
    return new JobCall.Code(requireNonNull(task, "task"), cancelable, options.timeout, afterRun);
  }

  private static Task withLease(PlainTask task) {
    requireNonNull(task, "task");
    return (lease, at) -> task.run(at, lease.lastSuccess());
  }

  /**
   * Runs the jobs on daemon threads until {@link #close}. Failures are logged and retried.
   *
   * @throws IllegalStateException if the jobs are already running
   */
  public synchronized void supervise() {
    if (isRunning()) {
      throw new IllegalStateException("the jobs are already running");
    } else if (!isClosed()) {
      Thread started = Threads.daemon("election-jobs", this::serve);
      started.start();
      thread = started;
    } else {
      new Monitor(config, false).startedAfterClose();
      finished.countDown();
    }
  }

  /**
   * Like {@link #supervise}, but returns only after {@link #close}.
   *
   * @throws InterruptedException if this thread is interrupted, which first closes the jobs
   */
  public void run() throws InterruptedException {
    supervise();
    try {
      finished.await();
    } finally {
      close();
    }
  }

  /** Returns the state of the jobs in this process, for health checks. Sends no request. */
  public Status status() {
    var each = new TreeMap<String, JobStatus>();
    table.all().forEach(job -> job.status().ifPresent(status -> each.put(job.name, status)));
    // A service without jobs reads no record, but must pass its startup probe.
    boolean isIdle = table.all().isEmpty() && (config.local ? thread != null : timer.hasObserved());
    if (isIdle || shared.lastRead().get() != null) {
      storeReached = true;
    }
    return new Status(isRunning(), storeReached, Collections.unmodifiableMap(each));
  }

  /**
   * Starts no new run, and waits for the current runs without canceling them. After 30 minutes it
   * cancels them, and waits about one more term. A call from a run does not wait.
   */
  @Override
  public void close() {
    closeWithin(CLOSE_TIMEOUT);
  }

  /**
   * Like {@link #close}, but cancels the current runs after the given time.
   *
   * @throws ConfigException if the timeout is negative
   */
  public void closeWithin(Duration timeout) {
    Config.require(!timeout.isNegative(), "timeout: must not be negative, got " + timeout);
    synchronized (this) {
      timer.close(MILLISECONDS.convert(timeout));
    }
    Thread current = Thread.currentThread();
    if (thread != null && table.all().stream().noneMatch(job -> job.dependsOn(current))) {
      Threads.join(thread, Long.MAX_VALUE);
    }
  }

  private boolean isRunning() {
    return thread != null && finished.getCount() > 0;
  }

  private boolean isClosed() {
    return timer.isClosed();
  }

  private void wakeTimer(JobRunner job) {
    timer.wake(job);
  }

  private void serve() {
    Resources resources = Resources.acquire(); // keeps the connections between checks
    try {
      shared.disrupted(); // an outage may have ended just before the start
      timer.run();
    } finally {
      resources.close();
      finished.countDown();
    }
  }

  /** The code of a job. */
  @FunctionalInterface
  public interface Task {
    /**
     * Succeeds by returning while the lease is valid. The thread is interrupted if the lease is
     * canceled. The scheduled time is in the job's zone.
     */
    void run(Lease lease, ZonedDateTime scheduledAt) throws Exception;
  }

  /** The code of a job that does not use its lease. */
  @FunctionalInterface
  public interface PlainTask {
    /**
     * Succeeds by returning. Both times are in the job's zone.
     *
     * @param lastSuccess the scheduled time of the job's last success
     */
    void run(ZonedDateTime scheduledAt, Optional<ZonedDateTime> lastSuccess) throws Exception;
  }

  /** Cleans up after each call of a task, on the task's thread. */
  @FunctionalInterface
  public interface AfterRun {
    /** A failure is logged, and does not affect the result of the run. */
    void run() throws Exception;
  }

  /**
   * The state of the jobs in this process.
   *
   * @param running whether run or supervise is active
   * @param storeReached whether the store has responded at least once, for a startup probe
   * @param jobs the state of each job, by name
   */
  public record Status(boolean running, boolean storeReached, Map<String, JobStatus> jobs) {}

  /**
   * The state of one job in this process.
   *
   * @param nextTime the next scheduled time
   * @param lastError the most recent failure of a request or a run; it is never cleared
   * @param lastErrorTime when that failure occurred
   */
  public record JobStatus(
      Instant nextTime, Optional<Throwable> lastError, Optional<Instant> lastErrorTime) {}

  /** The options of one job. Each method returns a changed copy. */
  public static final class Options {
    private final String zone;
    private final int attempts;
    private final Duration timeout;
    private final long overdueAfterMillis;

    private Options(String zone, int attempts, Duration timeout, long overdueAfterMillis) {
      this.zone = zone;
      this.attempts = attempts;
      this.timeout = timeout;
      this.overdueAfterMillis = overdueAfterMillis;
    }

    /** Sets the time zone of a cron expression, such as Europe/Berlin. Default: UTC. */
    public Options zone(ZoneId zone) {
      String name = zone.equals(ZoneOffset.UTC) ? "UTC" : zone.getId();
      return new Options(name, attempts, timeout, overdueAfterMillis);
    }

    /** Sets the maximum number of starts for one scheduled time. Default: 7. */
    public Options attempts(int attempts) {
      Config.require(attempts >= 1, "attempts: must be at least 1, got " + attempts);
      return new Options(zone, attempts, timeout, overdueAfterMillis);
    }

    /**
     * Can end the process: runs the task under {@link Lease#watchdog} with this limit.
     */
    public Options timeout(Duration timeout) {
      WatchdogTimer.checkLimit("timeout", timeout);
      return new Options(zone, attempts, timeout, overdueAfterMillis);
    }

    /** Makes the job overdue unless it has succeeded this long after its scheduled time. */
    public Options overdueAfter(Duration overdueAfter) {
      long millis = Config.millis("overdueAfter", overdueAfter, 1, MAX_OVERDUE_AFTER_MILLIS);
      return new Options(zone, attempts, timeout, millis);
    }

    private JobDefinition.Rules rules(String schedule) {
      requireNonNull(schedule, "schedule");
      return new JobDefinition.Rules(schedule, zone, attempts, timeout, overdueAfterMillis);
    }
  }

  /**
   * The options that all jobs share. Most are those of {@link Election.Builder}.
   */
  public static final class Builder {
    private final Election.Builder options =
        Election.builder("jobs").priority(Session.WORST_PRIORITY);
    private AfterRun afterRun = () -> {};
    private InstantSource clock = InstantSource.system();
    private int maxRuns = Integer.MAX_VALUE;
    private boolean errorMessages;

    private Builder() {}

    /** Sets the agent URLs. Default: $ELECTION_ENDPOINTS, or localhost:8080. */
    public Builder endpoints(String... endpoints) {
      options.endpoints(endpoints);
      return this;
    }

    /** Sets the namespace of the jobs. Default: "default". */
    public Builder kind(String kind) {
      options.kind(kind);
      return this;
    }

    /** Sets the host in the jobs' records, and the candidate name. Default: the host name. */
    public Builder name(String name) {
      options.name(name);
      return this;
    }

    /** Omits the candidate name's random suffix, for agents that bind names to credentials. */
    public Builder exactName(boolean exactName) {
      options.exactName(exactName);
      return this;
    }

    /** Sets the lease duration. Default: 15 seconds. */
    public Builder term(Duration term) {
      options.term(term);
      return this;
    }

    /** Sets a bearer token. Default: $ELECTION_BEARER. */
    public Builder bearer(String bearer) {
      options.bearer(bearer);
      return this;
    }

    /** Sets a token file, which is reread after a 401. Default: $ELECTION_BEARER_FILE. */
    public Builder bearerFile(Path bearerFile) {
      options.bearerFile(bearerFile);
      return this;
    }

    /** Sets a PEM file of CA certificates, reread after a failure. Default: $ELECTION_TLS_CA. */
    public Builder caFile(Path caFile) {
      options.caFile(caFile);
      return this;
    }

    /** Replaces the CA file, $ELECTION_TLS_CERT and $ELECTION_TLS_KEY. */
    public Builder sslContext(SSLContext sslContext) {
      options.sslContext(sslContext);
      return this;
    }

    /** Sets the logger. Default: the system logger "electionagent.client". */
    public Builder logger(Logger logger) {
      options.logger(logger);
      return this;
    }

    /** Sets code that cleans up after each call of a task. */
    public Builder afterRun(AfterRun afterRun) {
      this.afterRun = requireNonNull(afterRun, "afterRun");
      return this;
    }

    /** Limits the runs in progress. A job that waits holds no lease. Default: no limit. */
    public Builder maxRuns(int maxRuns) {
      Config.require(maxRuns >= 1, "maxRuns: must be at least 1, got " + maxRuns);
      this.maxRuns = maxRuns;
      return this;
    }

    /** Stores the first line of an error's message, which can hold secrets, beside its type. */
    public Builder errorMessages(boolean errorMessages) {
      this.errorMessages = errorMessages;
      return this;
    }

    /** Replaces the wall clock of the schedules, in tests. It does not affect leases. */
    public Builder clock(InstantSource clock) {
      this.clock = requireNonNull(clock, "clock");
      return this;
    }

    /**
     * Validates the options without contacting an agent.
     *
     * @throws ConfigException if an option is invalid
     */
    public Jobs build() {
      return new Jobs(this);
    }
  }
}
