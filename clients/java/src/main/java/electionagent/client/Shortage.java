package electionagent.client;

/** Lets a loop outlast a lack of memory or threads, both of which cause an OutOfMemoryError. */
final class Shortage {
  private static final int MAX_CAUSES = 8;
  private static final long REPEAT_MILLIS = 60_000;

  private final Monitor monitor;
  private long nextReport = Long.MIN_VALUE;

  /** Create this in advance, because a class cannot be loaded while the heap is full. */
  Shortage(Monitor monitor) {
    this.monitor = monitor;
  }

  /** The JDK wraps the error if it occurs on another thread, or while a lambda is linked. */
  static boolean isCauseOf(Throwable error) {
    for (int depth = 0; error != null && depth < MAX_CAUSES; depth++, error = error.getCause()) {
      if (error instanceof OutOfMemoryError) {
        return true;
      }
    }
    return false;
  }

  /** Sleeps for one tick. An interrupt ends the sleep, and remains set. */
  static void pause() {
    try {
      Thread.sleep(Lease.TICK_MILLIS);
    } catch (InterruptedException | OutOfMemoryError e) { // the exception needs memory too
      Thread.currentThread().interrupt();
    }
  }

  /** Pauses and reports a shortage, so that the caller can retry. Throws any other error. */
  void survive(Throwable error) {
    if (!isCauseOf(error)) {
      if (error instanceof RuntimeException unchecked) {
        throw unchecked;
      }
      throw (Error) error;
    }
    pause();
    try {
      if (Clocks.now() >= nextReport) {
        monitor.failed(System.Logger.Level.ERROR, "out of memory or threads; retrying", error);
        nextReport = Clocks.now() + REPEAT_MILLIS;
      }
    } catch (RuntimeException | Error ignored) {
      // The next attempt reports it.
    }
  }
}
