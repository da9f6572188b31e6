package electionagent.client;

import java.util.Arrays;
import java.util.concurrent.locks.LockSupport;

/**
 * One thread that enforces the deadlines of all leases, because a request or a log handler can
 * block a renewer, and a suspend stops its sleep. Unlike an executor, it works while the heap is
 * full. This class is thread-safe.
 */
final class Deadlines {
  private static final String CANCELER = "election-cancel"; // a literal is allocated on first use

  private volatile Leadership[] watched = {};
  private volatile boolean closed;
  private volatile Thread thread;

  synchronized void add(Leadership leadership) {
    if (thread == null) {
      Thread started = Threads.daemon("election-deadlines", this::run);
      started.start();
      thread = started;
    }
    var more = Arrays.copyOf(watched, watched.length + 1);
    more[watched.length] = leadership;
    watched = more;
    LockSupport.unpark(thread);
  }

  synchronized void remove(Leadership leadership) {
    watched = Arrays.stream(watched).filter(one -> one != leadership).toArray(Leadership[]::new);
  }

  void close() {
    closed = true;
    if (thread != null) {
      LockSupport.unpark(thread);
      Threads.join(thread, Lease.TICK_MILLIS);
    }
  }

  private void run() {
    while (!closed) {
      try {
        LockSupport.parkNanos(checkAll() * 1_000_000);
      } catch (OutOfMemoryError e) {
        Shortage.pause();
      }
      Thread.interrupted(); // only close() ends the thread
    }
  }

  /** Returns the milliseconds until the next check. */
  private long checkAll() {
    long waitMillis = Integer.MAX_VALUE;
    boolean hasThreads = true; // each failed allocation costs a garbage collection
    for (Leadership one : watched) {
      if (one.expired) {
        continue;
      }
      long leftMillis = one.lease.untilGrace();
      if (leftMillis > 0) {
        one.wakeIfDue();
        waitMillis = Math.min(waitMillis, Math.min(leftMillis, Lease.TICK_MILLIS));
        continue;
      }
      // An interrupt can block, because it closes the channel that the work is using.
      hasThreads = hasThreads && Threads.tryStart(CANCELER, one.expire) != null;
      if (!hasThreads) {
        one.expire.run();
      }
      one.expired = true;
    }
    return waitMillis;
  }
}
