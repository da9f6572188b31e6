package electionagent.client;

import static java.lang.System.Logger.Level.WARNING;
import static java.nio.charset.StandardCharsets.US_ASCII;

import electionagent.client.Clocks.Stopwatch;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Lets a private agent keep a job's lease while this process is too busy to renew it. The agent
 * does so while the file is open, and writes the lease's deadline to it. The format is described in
 * src/api/service/run_file.h. This class is thread-safe.
 */
final class RunFile {
  // A longer one is no limit, and could exceed the agent's range.
  private static final Duration MAX_TIMEOUT = Duration.ofSeconds(1_000_000_000);
  private static volatile boolean warned;

  final String reference;
  final long timeoutMillis;
  private final RandomAccessFile file; // an interrupt would close a channel
  private final ByteBuffer header = ByteBuffer.allocate(Long.BYTES);
  private final Stopwatch created;
  // In the queue of a monitor, the renewal could wait for a virtual thread that is never scheduled.
  private final AtomicInteger users = new AtomicInteger();

  private RunFile(Path directory, Config config, Duration timeout) throws IOException {
    boolean isLimited = timeout != null && timeout.compareTo(MAX_TIMEOUT) < 0;
    timeoutMillis = isLimited ? Math.ceilDiv(timeout.toNanos(), 1_000_000) : 0;
    created = config.clocks.start();
    String id = UUID.randomUUID().toString();
    Path path = Files.createTempFile(directory, "election-run-" + id, ""); // only for this user
    try {
      file = new RandomAccessFile(path.toFile(), "rw");
    } finally {
      Files.delete(path);
    }
    try {
      reference = ProcessHandle.current().pid() + ":" + descriptorOf(id) + ":" + id;
      file.write(header.array());
      file.write(reference.getBytes(US_ASCII));
    } catch (IOException | RuntimeException | Error e) {
      close();
      throw e;
    }
    remainingMillis(); // links its code, because checking a lease must work on a full heap
  }

  /** Returns null if each directory is missing, full or read-only. The timeout can be null. */
  static RunFile create(Config config, Duration timeout, String... directories) {
    var errors = new ArrayList<String>();
    for (String directory : directories) {
      try {
        return new RunFile(Path.of(directory), config, timeout);
      } catch (IOException | DirectoryIteratorException e) {
        errors.add(e.toString());
      }
    }
    if (!warned) {
      warned = true;
      String message = "cannot create a run file; a job whose process stalls may be repeated";
      config.log(WARNING, message, "error", String.join("; ", errors));
    }
    return null;
  }

  /** Returns for how long the run's first lease lasts, or 0. */
  long remainingMillis() {
    long elapsed = created.elapsedMillis(); // first, so that a pause cannot make the deadline stale
    lock();
    try {
      file.seek(0);
      file.readFully(header.array());
      return Math.max(0, header.getLong(0) - elapsed);
    } catch (IOException e) {
      return 0;
    } finally {
      users.set(0);
    }
  }

  void close() {
    lock();
    try {
      file.close();
    } catch (IOException expected) {
      // The descriptor is closed nevertheless.
    } finally {
      users.set(0);
    }
  }

  private void lock() {
    while (!users.compareAndSet(0, 1)) {
      Thread.yield();
    }
  }

  /** Java has no API for the number of a descriptor. */
  private static String descriptorOf(String id) throws IOException {
    try (var links = Files.newDirectoryStream(Path.of("/proc/self/fd"))) {
      for (Path link : links) {
        try {
          if (Files.readSymbolicLink(link).toString().contains(id)) {
            return link.getFileName().toString();
          }
        } catch (IOException expected) {
          // Another thread has closed it.
        }
      }
    }
    throw new IOException("the file is not in /proc/self/fd");
  }
}
