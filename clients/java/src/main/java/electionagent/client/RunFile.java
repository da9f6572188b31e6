package electionagent.client;

import static java.nio.charset.StandardCharsets.US_ASCII;

import electionagent.client.Clocks.Stopwatch;
import java.io.File;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.UUID;

/**
 * Lets a private agent keep a job's lease while this process is too busy to renew it. The agent
 * does so while the file is open, and writes the lease's deadline to it.
 */
final class RunFile {
  final String reference;
  final long timeoutMillis;
  private final RandomAccessFile file; // an interrupt would close a channel
  private final ByteBuffer header = ByteBuffer.allocate(Long.BYTES);
  private final Stopwatch created;

  private RunFile(String directory, Config config, Duration timeout) throws IOException {
    String id = UUID.randomUUID().toString();
    Path path = Path.of(directory, "election-run-" + id);
    created = config.clocks.start();
    timeoutMillis = timeout == null || timeout.toDays() > 10_000 ? 0 : timeout.toMillis();
    file = new RandomAccessFile(path.toFile(), "rw");
    try {
      Files.delete(path);
      reference = ProcessHandle.current().pid() + ":" + descriptorOf(id) + ":" + id;
      file.write(header.array());
      file.write(reference.getBytes(US_ASCII));
    } catch (IOException e) {
      close();
      throw e;
    }
  }

  /** Returns null if no directory is writable. */
  static RunFile create(Config config, Duration timeout) {
    for (String directory : List.of("/dev/shm", System.getProperty("java.io.tmpdir"))) {
      try {
        return new RunFile(directory, config, timeout);
      } catch (IOException expected) {
        // It is missing, full or read-only.
      }
    }
    return null;
  }

  /** Returns for how long the run's first lease lasts, or 0. */
  synchronized long remainingMillis() {
    long elapsed = created.elapsedMillis(); // first, so that a pause cannot make the deadline stale
    try {
      file.seek(0);
      file.readFully(header.array());
      return Math.max(0, header.getLong(0) - elapsed);
    } catch (IOException e) {
      return 0;
    }
  }

  synchronized void close() {
    try {
      file.close();
    } catch (IOException expected) {
      // The descriptor is closed nevertheless.
    }
  }

  private static String descriptorOf(String id) throws IOException {
    String[] numbers = new File("/proc/self/fd").list();
    for (String number : numbers == null ? new String[0] : numbers) {
      try {
        if (Files.readSymbolicLink(Path.of("/proc/self/fd", number)).toString().contains(id)) {
          return number;
        }
      } catch (IOException expected) {
        // Another thread has closed it.
      }
    }
    throw new IOException("the file is not in /proc/self/fd");
  }
}
