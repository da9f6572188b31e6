package electionagent.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import electionagent.client.Clocks.Stopwatch;
import java.lang.System.Logger;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.SequencedMap;
import java.util.SequencedSet;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;

/**
 * Starts the check of each job when it is due, and waits for the checks after close. A pass visits
 * only the jobs that are due or have changed, so its cost does not depend on the number of jobs.
 * One thread calls {@link #run}, and any thread can call the other methods.
 */
final class JobTimer {
  private static final long MAX_SLEEP_MILLIS = 10_000; // the wall clock can be set at any time
  private static final long SLOW_CLOSE_MILLIS = 5_000;
  // Thousands of simultaneous checks would time out, because one thread handles their responses.
  private static final int MAX_BUSY = 512;
  // A silent store must not keep the other jobs waiting. While it responds, a slow check probably
  // lacks CPU time, and further checks would make that worse.
  private static final long MAX_SILENT_MILLIS = 1_000;
  private static final long MAX_BUSY_MILLIS = 5_000;
  // After this time, a rare job no longer yields to frequent ones.
  private static final long MAX_PATIENCE_MILLIS = 5 * 60_000;

  private record Alarm(long time, JobRunner job) {
    static final Comparator<Alarm> ORDER =
        Comparator.comparingLong(Alarm::time).thenComparing(alarm -> alarm.job.name);
  }

  private final Config config;
  private final JobRunner.Shared shared;
  private final JobTable table;
  private final Shortage shortage;
  private final JobCommands commands;
  private final List<BooleanSupplier> closeTimeouts = new CopyOnWriteArrayList<>(); // true if over
  private final Semaphore wakeUps = new Semaphore(0);
  private final SequencedSet<JobRunner> woken = new LinkedHashSet<>(); // guarded by itself

  // Only the timer's thread uses these.
  private final TreeSet<Alarm> alarms = new TreeSet<>(Alarm.ORDER);
  private final Map<JobRunner, Alarm> alarmOf = new HashMap<>();
  private final Set<JobRunner> due = new HashSet<>();
  private final TreeSet<Alarm> turns = new TreeSet<>(Alarm.ORDER); // of the due jobs
  private final Set<JobRunner> checking = new HashSet<>();
  private final SequencedMap<JobRunner, Stopwatch> busy = new LinkedHashMap<>(); // for the limit
  private boolean mustVisitAll = true;
  private long lastNow;

  JobTimer(Config config, JobRunner.Shared shared, JobTable table) {
    this.config = config;
    this.shared = shared;
    this.table = table;
    shortage = new Monitor(config, false).shortage;
    commands = new JobCommands(config, this::markStale, wakeUps::release);
  }

  /** Makes the timer look at a job whose state has changed. */
  void wake(JobRunner job) {
    synchronized (woken) {
      if (!woken.add(job)) {
        return;
      }
    }
    wakeUps.release();
  }

  /** Causes a check of the job, if this process has it. */
  void markStale(String name) {
    JobRunner job = table.get(name);
    if (job != null) {
      job.markStale();
    }
  }

  /** Returns whether the event stream has had a snapshot. */
  boolean hasObserved() {
    return commands.hasObserved();
  }

  /** Starts no new run, and cancels the current runs after the given time. */
  void close(long timeoutMillis) {
    closeTimeouts.add(after(timeoutMillis));
    table.all().forEach(JobRunner::close);
    wakeUps.release();
  }

  boolean isClosed() {
    return !closeTimeouts.isEmpty();
  }

  /** Returns after close(). */
  void run() {
    checkUntilClosed();
    table.all().forEach(this::wake);
    reportSlowClose();
    if (!awaitChecks(this::closeTimedOut)) {
      checking.forEach(JobRunner::cancel);
      if (!awaitChecks(after(config.closeMillis()))) {
        config.log(Logger.Level.WARNING, Election.CLOSE_TIMED_OUT);
      }
    }
  }

  private void checkUntilClosed() {
    if (!config.local) {
      commands.start();
    }
    try {
      while (!isClosed()) {
        try {
          sleep(pass());
        } catch (RuntimeException | Error e) {
          mustVisitAll = true; // the pass may have lost a job
          shortage.survive(e);
        }
      }
    } finally {
      commands.stop();
    }
  }

  /** Returns the milliseconds until the next pass. */
  private long pass() {
    if (commands.takeRecheck()) {
      table.all().forEach(JobRunner::markStale);
    }
    long now = now();
    if (mustVisitAll) {
      mustVisitAll = false;
      table.all().forEach(this::wake);
    }
    while (!alarms.isEmpty() && alarms.first().time <= now) {
      wake(alarms.removeFirst().job);
    }
    takeWoken().forEach(this::visit);
    long millis = startDueChecks();
    millis = alarms.isEmpty() ? millis : Math.min(millis, alarms.first().time - now());
    return mustVisitAll ? 0 : millis;
  }

  private long now() {
    long now = shared.clock().millis();
    mustVisitAll |= now < lastNow; // the times of the alarms no longer apply
    lastNow = now;
    return now;
  }

  private List<JobRunner> takeWoken() {
    synchronized (woken) {
      var jobs = List.copyOf(woken);
      jobs.forEach(woken::remove); // the cost of clear() is that of the largest size so far
      return jobs;
    }
  }

  private void visit(JobRunner job) {
    if (!job.isBusy()) {
      busy.remove(job);
    }
    if (job.isChecking() || due.contains(job)) {
      return;
    }
    checking.remove(job);
    Alarm old = alarmOf.remove(job);
    if (old != null) {
      alarms.remove(old);
    }
    if (table.dropIfRetired(job)) {
      return;
    }
    long now = now(); // a time before the job's last check looks like a clock that was set back
    long time = job.nextCheck(now);
    if (time <= now) {
      addDue(job, now);
    } else {
      alarmOf.put(job, new Alarm(time, job));
      alarms.add(alarmOf.get(job));
    }
  }

  private void addDue(JobRunner job, long now) {
    JobDefinition definition = job.changes.latest();
    turns.add(new Alarm(turnOf(definition == null ? null : definition.schedule(), now), job));
    due.add(job);
  }

  /**
   * The job with the nearest next time goes first, because that time would replace its run. The
   * schedule of a removed job is null.
   */
  static long turnOf(JobSchedule schedule, long now) {
    long next = schedule == null ? Long.MAX_VALUE : schedule.next(now / 1000) * 1000;
    return Math.min(next, now + MAX_PATIENCE_MILLIS);
  }

  /** Returns the milliseconds after which another check can start at the latest. */
  private long startDueChecks() {
    while (!turns.isEmpty()) {
      JobRunner job = turns.first().job;
      JobRemoval removal = job.changes.removal();
      if (job.isChecking() || isClosed() && (removal == null || !removal.isPending())) {
        due.remove(turns.removeFirst().job);
        continue;
      }
      if (busy.size() >= MAX_BUSY) {
        long age = busy.firstEntry().getValue().elapsedMillis();
        Stopwatch silence = shared.lastRead().get();
        long silentMillis = silence == null ? age : Math.min(age, silence.elapsedMillis());
        long leftMillis = Math.min(MAX_SILENT_MILLIS - silentMillis, MAX_BUSY_MILLIS - age);
        if (leftMillis > 0) {
          return leftMillis;
        }
        busy.pollFirstEntry();
      }
      busy.putLast(job, config.clocks.start());
      if (!startCheck(job) && !isClosed()) { // close waits for no thread
        break;
      }
      due.remove(turns.removeFirst().job);
    }
    return MAX_SLEEP_MILLIS;
  }

  private boolean startCheck(JobRunner job) {
    checking.add(job); // first, so that a full heap cannot hide a check from close
    if (job.startCheck()) {
      return true;
    }
    checking.remove(job);
    return false;
  }

  private void reportSlowClose() {
    BooleanSupplier slow = after(SLOW_CLOSE_MILLIS);
    awaitChecks(() -> slow.getAsBoolean() || closeTimedOut());
    var names = checking.stream().filter(JobRunner::isRunning).map(job -> job.name).toList();
    if (!names.isEmpty() && !closeTimedOut()) {
      String running = Json.quote(String.join(", ", new TreeSet<>(names)));
      config.log(Logger.Level.WARNING, "close is waiting for jobs", "jobs", running);
    }
  }

  /**
   * Returns whether all checks and their runs have ended in time. Each removal that is not stored
   * gets one more check.
   */
  private boolean awaitChecks(BooleanSupplier timedOut) {
    while (true) {
      for (JobRunner job : takeWoken()) {
        if (!job.isBusy()) {
          busy.remove(job);
        }
        if (!job.isChecking() && !due.contains(job)) {
          checking.remove(job);
          addDue(job, now());
        }
      }
      startDueChecks();
      if (checking.isEmpty() || timedOut.getAsBoolean()) {
        return checking.isEmpty();
      }
      checking.forEach(JobRunner::abandonIfExiting);
      sleep(Lease.TICK_MILLIS);
    }
  }

  private boolean closeTimedOut() {
    return closeTimeouts.stream().anyMatch(BooleanSupplier::getAsBoolean);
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
}
