package electionagent.client;

import java.io.FileInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.function.LongSupplier;

/** Two clocks in milliseconds: one can stop during suspend, and the other can be set back. */
record Clocks(LongSupplier monotonic, LongSupplier boot) {
  private static final long UNREADABLE = -1;

  static final Clocks SYSTEM =
      new Clocks(
          () -> System.nanoTime() / 1_000_000,
          uptime() == UNREADABLE ? System::currentTimeMillis : Clocks::uptime);

  interface Stopwatch {
    long elapsedMillis();
  }

  Stopwatch start() {
    long monotonicStart = monotonic.getAsLong();
    long bootStart = boot.getAsLong();
    return () -> {
      long elapsed = monotonic.getAsLong() - monotonicStart;
      return bootStart == UNREADABLE ? elapsed : Math.max(elapsed, boot.getAsLong() - bootStart);
    };
  }

  private static long uptime() {
    // Unlike a channel, a FileInputStream is readable on an interrupted thread.
    try (var in = new FileInputStream("/proc/uptime")) {
      String text = new String(in.readNBytes(64), StandardCharsets.US_ASCII);
      return Math.round(Double.parseDouble(text.split(" ")[0]) * 1000);
    } catch (IOException | NumberFormatException e) {
      return UNREADABLE;
    }
  }
}
