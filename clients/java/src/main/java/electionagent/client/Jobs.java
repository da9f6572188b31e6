package electionagent.client;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import electionagent.client.Clocks.Stopwatch;
import java.lang.System.Logger;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.InstantSource;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;
import javax.net.ssl.SSLContext;

/**
 * Completes each job once per scheduled time, across all processes that add it. Each job has an
 * election of its own, and each run has a thread of its own. This class is thread-safe.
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
  private static final long MAX_SLEEP_MILLIS = 10_000; // the wall clock can be set at any time
  private static final long SLOW_CLOSE_MILLIS = 5_000;

  private final Config config;
  private final Client client;
  private final Monitor monitor;
  private final String kind;
  private final AfterRun afterRun;
  private final InstantSource clock;
  private final JobRunner.Shared shared;
  private final JobCommands commands;
  private final Map<String, JobRunner> jobs = new ConcurrentHashMap<>();
  private final List<BooleanSupplier> closeTimeouts = new CopyOnWriteArrayList<>(); // true if over
  private final Semaphore wakeUps = new Semaphore(0); // for the timer
  private final CountDownLatch finished = new CountDownLatch(1);
  private volatile Thread timer;

  private Jobs(Builder builder) {
    config = new Config(builder.options);
    client = new Client(config, "lease");
    monitor = new Monitor(config, false);
    kind = builder.options.kind;
    afterRun = builder.afterRun;
    clock = builder.clock;
    var slots = new Semaphore(builder.maxRuns, true);
    shared =
        new JobRunner.Shared(clock, slots, builder.errorMessages, this::isClosed, this::disrupted);
    commands = new JobCommands(config, this::commandEnded, wakeUps::release);
  }

  /** Returns a builder for the options that all jobs share. */
  public static Builder builder() {
    return new Builder();
  }

  /** Returns the default options of one job. */
  public static Options options() {
    return new Options(null, 7, null);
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
   * @throws IllegalStateException if the jobs are already running
   */
  public void add(String name, String schedule, Task task, Options options) {
    addJob(name, schedule, task, true, options);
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
    requireNonNull(task, "task");
    addJob(name, schedule, (lease, at) -> task.run(at, lease.lastSuccess()), false, options);
  }

  private synchronized void addJob(
      String name, String schedule, Task task, boolean cancelable, Options options) {
    requireNonNull(task, "task");
    if (timer != null) {
      throw new IllegalStateException("the jobs are already running; add every job before that");
    }
    Config.require(!name.isEmpty(), "name: must not be empty");
    Config.require(!jobs.containsKey(name), "name: job \"" + name + "\" has already been added");
    JobSchedule times;
    JobPlan plan;
    try {
      times = new JobSchedule(requireNonNull(schedule, "schedule"), options.zone);
      plan = new JobPlan(times, config.name, options.attempts, clock.millis());
      plan.decide(JobRecord.NONE, clock.millis()); // fails if no time matches in this zone
    } catch (ConfigException e) {
      throw new ConfigException("invalid schedule for job \"" + name + "\": " + e.getMessage());
    }
    var election = new Config(config, "/election/", kind, name, config.name);
    new Limits(election).check(kind, name, false);
    String rule = times.mustMatch();
    if (rule != null) {
      String fields = " must_match=" + rule + " next=" + times.nextTimes(clock.millis() / 1000);
      election.logFields(Logger.Level.WARNING, JobSchedule.DAY_FIELDS_WARNING, fields, null);
    }
    var code = new JobCall.Code(task, cancelable, options.timeout, afterRun);
    jobs.put(name, new JobRunner(election, new Client(election, client), plan, code, shared));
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
      Thread thread = Threads.daemon("election-jobs", this::serve);
      thread.start();
      timer = thread;
    } else {
      monitor.startedAfterClose();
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
    jobs.forEach((name, job) -> each.put(name, job.status()));
    boolean reached = jobs.values().stream().anyMatch(JobRunner::hasReachedStore);
    return new Status(isRunning(), reached, Collections.unmodifiableMap(each));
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
      closeTimeouts.add(after(MILLISECONDS.convert(timeout)));
      jobs.values().forEach(JobRunner::close);
    }
    wakeUps.release();
    Thread current = Thread.currentThread();
    if (timer != null && jobs.values().stream().noneMatch(job -> job.dependsOn(current))) {
      Threads.join(timer, Long.MAX_VALUE);
    }
  }

  private boolean isRunning() {
    return timer != null && finished.getCount() > 0;
  }

  private boolean isClosed() {
    return !closeTimeouts.isEmpty();
  }

  private boolean closeTimedOut() {
    return closeTimeouts.stream().anyMatch(BooleanSupplier::getAsBoolean);
  }

  /** An outage concerns every job, because one that waits for a slot sends no request. */
  private void disrupted() {
    jobs.values().forEach(JobRunner::disrupted);
  }

  private void commandEnded(String name) {
    Optional.ofNullable(jobs.get(name)).ifPresent(JobRunner::markStale);
  }

  private void serve() {
    Resources resources = Resources.acquire(); // keeps the connections between checks
    try {
      checkUntilClosed();
      reportSlowClose();
      if (!awaitChecks(this::closeTimedOut)) {
        jobs.values().forEach(JobRunner::cancel);
        if (!awaitChecks(after(config.closeMillis()))) {
          config.log(Logger.Level.WARNING, Election.CLOSE_TIMED_OUT);
        }
      }
    } finally {
      resources.close();
      finished.countDown();
    }
  }

  private void checkUntilClosed() {
    disrupted(); // an outage may have ended just before the start
    if (!config.local && !jobs.isEmpty()) {
      commands.start();
    }
    try {
      while (!isClosed()) {
        try {
          sleep(startChecks());
        } catch (RuntimeException | Error e) {
          monitor.shortage.survive(e);
        }
      }
    } finally {
      commands.stop();
    }
  }

  /** Returns the milliseconds until the next check is due. */
  private long startChecks() {
    if (commands.takeRecheck()) {
      jobs.values().forEach(JobRunner::markStale);
    }
    long sleepMillis = MAX_SLEEP_MILLIS;
    for (JobRunner job : jobs.values()) {
      sleepMillis = Math.min(sleepMillis, job.poll(wakeUps::release));
    }
    return sleepMillis;
  }

  private void reportSlowClose() {
    BooleanSupplier slow = after(SLOW_CLOSE_MILLIS);
    awaitChecks(() -> slow.getAsBoolean() || closeTimedOut());
    var names = jobs.keySet().stream().filter(name -> jobs.get(name).isRunning()).sorted().toList();
    if (!names.isEmpty() && !closeTimedOut()) {
      String running = Json.quote(String.join(", ", names));
      config.log(Logger.Level.WARNING, "close is waiting for jobs", "jobs", running);
    }
  }

  /** Returns whether all checks and their runs have ended in time. */
  private boolean awaitChecks(BooleanSupplier timedOut) {
    while (jobs.values().stream().anyMatch(JobRunner::isChecking)) {
      if (timedOut.getAsBoolean()) {
        return false;
      }
      jobs.values().forEach(JobRunner::abandonIfExiting);
      sleep(Lease.TICK_MILLIS);
    }
    return true;
  }

  private BooleanSupplier after(long millis) {
    Stopwatch since = config.clocks.start();
    return () -> since.elapsedMillis() >= millis;
  }

  private void sleep(long millis) {
    try {
      if (wakeUps.tryAcquire(millis, MILLISECONDS)) {
        wakeUps.drainPermits();
      }
    } catch (InterruptedException ignored) {
      // Only close() ends the timer.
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

    private Options(String zone, int attempts, Duration timeout) {
      this.zone = zone;
      this.attempts = attempts;
      this.timeout = timeout;
    }

    /** Sets the time zone of a cron expression, such as Europe/Berlin. Default: UTC. */
    public Options zone(ZoneId zone) {
      return new Options(zone.equals(ZoneOffset.UTC) ? "UTC" : zone.getId(), attempts, timeout);
    }

    /** Sets the maximum number of starts for one scheduled time. Default: 7. */
    public Options attempts(int attempts) {
      Config.require(attempts >= 1, "attempts: must be at least 1, got " + attempts);
      return new Options(zone, attempts, timeout);
    }

    /**
     * Can end the process: runs the task under {@link Lease#watchdog} with this limit.
     */
    public Options timeout(Duration timeout) {
      return new Options(zone, attempts, WatchdogTimer.checkLimit("timeout", timeout));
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
