package electionagent.client;

import static java.lang.System.Logger.Level.DEBUG;
import static java.lang.System.Logger.Level.ERROR;
import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;

import electionagent.client.Clocks.Stopwatch;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/**
 * Everything that runs under one lease: the work and onStop on a thread of their own, jobs on their
 * callers' threads, and the renewals on the candidate's thread.
 */
final class Leadership {
  final Lease lease;
  private final Config config;
  private final Monitor monitor;
  private final Candidate.Task task;
  private final Thread renewer = Thread.currentThread();
  private final List<Thread> busy = new ArrayList<>(); // the lease is held until this is empty
  private final Semaphore wakeUps = new Semaphore(0); // for the renewer
  private final long intervalMillis;
  private volatile boolean cleanupDue;
  private Future<?> deadlineCheck;
  private boolean waiting; // the renewer may be interrupted
  private volatile Thread worker;

  /** Whether the work returned while the lease was valid. */
  volatile boolean returned;

  /** What the work threw while the lease was valid, a watchdog's error, or what onStop threw. */
  volatile Throwable failure;

  /** The time to wait before the next campaign, after supervised work has failed. */
  long pauseMillis;

  Leadership(Config config, Monitor monitor, Candidate.Task task, Lease lease) {
    this.config = config;
    this.monitor = monitor;
    this.task = task;
    this.lease = lease;
    // Leases that began together drift apart, so that a few connections serve them all.
    double share = ThreadLocalRandom.current().nextDouble(0.3, 1.0 / 3);
    intervalMillis = (long) (config.termMillis * share);
  }

  /** Starts the work, and renews until the lease is canceled and nothing runs under it. */
  void run(Session session, Resources resources) {
    monitor.work.began(config.label);
    try {
      lease.onCancel(wakeUps::release);
      checkDeadline(resources);
      spawn(this::perform);
      while (lease.isValid()) {
        maintain(session, Long.MAX_VALUE);
      }
      awaitStop(session);
    } finally {
      pauseMillis = monitor.work.ended(config.label, task.supervised() && failure != null);
      lease.cancel();
      synchronized (this) {
        if (deadlineCheck != null) {
          deadlineCheck.cancel(false);
        }
      }
    }
    if (!Threads.isExiting(worker)) {
      Threads.join(worker, Lease.TICK_MILLIS);
    }
  }

  /** Runs the job if the lease is valid, and returns whether it did. */
  <E extends Exception> boolean runJob(Election.Job<E> job) throws E {
    synchronized (this) {
      if (!lease.isValid()) {
        return false;
      }
      busy.add(Thread.currentThread());
    }
    try {
      job.run(lease);
    } catch (LeaseLostException e) {
      if (lease.isValid()) {
        throw e;
      }
    } finally {
      leave(Thread.currentThread());
    }
    return true;
  }

  synchronized boolean dependsOn(Thread thread) {
    return busy.contains(thread);
  }

  private void awaitStop(Session session) {
    CancelReason reason = lease.awaitCancellation();
    boolean planned = reason == CancelReason.CLOSED || reason == CancelReason.PREEMPTED;
    var plannedLevel = session.forJob ? DEBUG : INFO;
    config.log(planned ? plannedLevel : WARNING, "stepping down", "reason", reason);
    Stopwatch stopping = config.clocks.start();
    boolean reported = false;
    while (isBusy()) {
      if (!reported && stopping.elapsedMillis() >= config.termMillis) {
        reported = true;
        String consequence =
            lease.remaining().isZero()
                ? "it may overlap with the next leader"
                : "no other candidate can lead until it returns";
        config.log(ERROR, "work did not stop within one term; " + consequence);
      }
      maintain(session, Lease.TICK_MILLIS);
    }
  }

  /**
   * Renews if that is due, and otherwise waits. Returns early when the last thread leaves.
   */
  private void maintain(Session session, long maxWaitMillis) {
    try {
      if (setWaiting(true)) {
        long dueMillis = lease.remaining().isZero() ? Lease.TICK_MILLIS : dueMillis();
        if (dueMillis <= 0) {
          Thread.sleep(session.maintain(lease));
        } else if (wakeUps.tryAcquire(Math.min(dueMillis, maxWaitMillis), TimeUnit.MILLISECONDS)) {
          wakeUps.drainPermits();
        }
      }
    } catch (InterruptedException expected) {
      // From leave().
    } finally {
      setWaiting(false);
    }
  }

  private long dueMillis() {
    return intervalMillis - lease.ageMillis();
  }

  /** Returns whether a thread is still busy. */
  private synchronized boolean setWaiting(boolean value) {
    waiting = value;
    Thread.interrupted();
    return !busy.isEmpty();
  }

  /**
   * Runs on the timer, because a request can block the renewer beyond the deadline, and a suspend
   * stops its sleep. All leases use the same ticks, so that the timer's thread rarely wakes up.
   */
  private synchronized void checkDeadline(Resources resources) {
    if (lease.isValid()) {
      if (dueMillis() <= 0) {
        wakeUps.release();
      }
      long leftMillis = lease.remaining().toMillis() - config.graceMillis;
      long tickMillis = Lease.TICK_MILLIS - Math.floorMod(Clocks.now(), Lease.TICK_MILLIS);
      deadlineCheck =
          resources.schedule(() -> checkDeadline(resources), Math.min(leftMillis, tickMillis));
    }
  }

  /** Does not count threads in System.exit, which wait for the shutdown hook that waits for us. */
  private synchronized boolean isBusy() {
    if (busy.removeIf(Threads::isExiting) && !busy.contains(worker) && cleanupDue) {
      spawn(this::cleanUp);
    }
    return !busy.isEmpty();
  }

  private synchronized void spawn(Runnable body) {
    worker =
        Threads.daemon(
            "election-work",
            () -> {
              try {
                body.run();
              } finally {
                leave(Thread.currentThread());
              }
            });
    worker.start();
    busy.add(worker);
  }

  private synchronized void leave(Thread thread) {
    busy.remove(thread);
    if (busy.isEmpty() && waiting) {
      renewer.interrupt();
    }
  }

  private void perform() {
    lease.interruptOnCancel(Thread.currentThread());
    if (!lease.isValid()) {
      return;
    }
    cleanupDue = true;
    try {
      task.work().run(lease);
      returned = lease.isValid();
      if (task.supervised()) {
        lease.awaitCancellation();
      }
    } catch (Throwable e) {
      workFailed(e);
    }
    if (failure == null && lease.timeout() != null) { // the watchdog has logged it
      failure = lease.timeout();
      monitor.remember(failure);
    }
    lease.cancel();
    Thread.interrupted(); // a lease interrupts only once, so onStop runs undisturbed
    cleanUp();
  }

  private void workFailed(Throwable e) {
    // An Error ends run() even after a cancellation.
    if (lease.isValid() || (e instanceof Error && !task.supervised())) {
      failure = e;
      lease.interruptOnCancel(null); // an interrupt can close the channel of a log handler
      lease.cancel();
      if (task.supervised()) {
        monitor.failed(ERROR, "work failed; resigning and campaigning again", e);
      }
    } else if (!(e instanceof InterruptedException || e instanceof LeaseLostException)) {
      Thread.interrupted();
      monitor.failed(WARNING, "work failed after cancellation", e);
    }
  }

  private void cleanUp() {
    cleanupDue = false;
    try {
      task.onStop().run();
    } catch (Throwable e) {
      failure = e;
      monitor.failed(ERROR, "on_stop failed", e);
    }
  }
}
