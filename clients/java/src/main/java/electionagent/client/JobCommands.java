package electionagent.client;

import static java.lang.System.Logger.Level.DEBUG;
import static java.nio.charset.StandardCharsets.UTF_8;

import electionagent.client.Clocks.Stopwatch;
import java.io.ByteArrayOutputStream;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * Notices when {@code electctl jobs} or a trigger has changed a record, by observing the kind.
 * Failures are not warnings, because the periodic checks also find every command.
 */
final class JobCommands {
  // Follows the process's own name, which a token rule may require.
  static final String TRIGGER_SUFFIX = ".trigger";
  private static final Pattern COMMAND_NAME =
      Pattern.compile("^electctl/jobs\\.|" + Pattern.quote(TRIGGER_SUFFIX) + "\\.[0-9a-f]{12}$");
  private static final Set<String> LEASE_ENDED = Set.of("resigned", "expired", "stepped_down");
  private static final long MAX_SILENCE_MILLIS = 60_000; // an agent sends a keepalive every 15 s
  private static final long MIN_BACKOFF_MILLIS = 250;
  private static final long MAX_BACKOFF_MILLIS = 5_000;
  private static final long DENIED_BACKOFF_MILLIS = 300_000;
  private static final long MIN_RECHECK_INTERVAL_MILLIS = 60_000;
  private static final long JOIN_MILLIS = 1_000;
  private static final int MAX_LINE_BYTES = 64 * 1024;

  private final Config config;
  private final Client client;
  private final Shortage shortage;
  private final Consumer<String> onCommand;
  private final Runnable wakeUp;
  private final Thread thread = Threads.daemon("election-commands", this::run);
  private volatile Stopwatch silence;
  private volatile boolean stopped;
  private boolean hasSnapshot; // since the last check of all jobs
  private boolean hasObserved;
  private Stopwatch rechecked; // since a reconnection caused a check of all jobs

  /** The callbacks must not block. wakeUp follows each command and each snapshot. */
  JobCommands(Config config, Consumer<String> onCommand, Runnable wakeUp) {
    this.config = config;
    this.onCommand = onCommand;
    this.wakeUp = wakeUp;
    client = new Client(config.forKind(), "events");
    shortage = new Monitor(config, false).shortage;
  }

  void start() {
    try {
      thread.start();
    } catch (OutOfMemoryError ignored) {
      // The checks report that no thread is available.
    }
  }

  void stop() {
    stopped = true;
    thread.interrupt();
    Threads.join(thread, JOIN_MILLIS);
  }

  /** Returns whether to check all jobs now, because a command before a snapshot may be missing. */
  synchronized boolean takeRecheck() {
    boolean recent = rechecked != null && rechecked.elapsedMillis() < MIN_RECHECK_INTERVAL_MILLIS;
    if (!hasSnapshot || recent) {
      return false;
    }
    rechecked = hasObserved ? config.clocks.start() : null;
    hasObserved = true;
    hasSnapshot = false;
    return true;
  }

  /** Returns whether a stream has ever had a snapshot. */
  synchronized boolean hasObserved() {
    return hasObserved || hasSnapshot;
  }

  /** Returns a reader for the chunks of one stream. */
  Consumer<byte[]> reader() {
    var line = new ByteArrayOutputStream();
    return chunk -> {
      silence = config.clocks.start();
      for (byte value : chunk) {
        if (value == '\n') {
          dispatch(line.toString(UTF_8));
          line.reset();
        } else if (line.size() < MAX_LINE_BYTES) {
          line.write(value);
        }
      }
    };
  }

  private synchronized void dispatch(String line) {
    String data = line.startsWith("data:") ? line.substring("data:".length()) : "{}";
    var event = new Reply(Reply.parse(data).orElse(Map.of()));
    String action = event.string("action");
    if (action.equals("complete")) {
      hasSnapshot = true;
      wakeUp.run();
    } else if (LEASE_ENDED.contains(action) && isCommand(event.string("leader"))) {
      onCommand.accept(event.string("election"));
      wakeUp.run();
    }
  }

  private static boolean isCommand(String leader) {
    return COMMAND_NAME.matcher(leader).find();
  }

  private void run() {
    try (var resources = Resources.acquire()) {
      while (!stopped) {
        try {
          followEachEndpoint(resources);
        } catch (RuntimeException | Error e) {
          shortage.survive(e);
        }
      }
    } catch (InterruptedException expected) {
      // From stop().
    }
  }

  private void followEachEndpoint(Resources resources) throws InterruptedException {
    long backoff = MIN_BACKOFF_MILLIS;
    for (int index = 0; ; index++) {
      Stopwatch opened = config.clocks.start();
      boolean denied = follow(resources, client.endpoint(index)) == 403;
      boolean lasted = opened.elapsedMillis() > MAX_BACKOFF_MILLIS;
      backoff = lasted ? MIN_BACKOFF_MILLIS : Math.min(2 * backoff, MAX_BACKOFF_MILLIS);
      long delay = ThreadLocalRandom.current().nextLong(backoff / 2, backoff);
      Thread.sleep(denied ? DENIED_BACKOFF_MILLIS : delay);
    }
  }

  /** Returns the HTTP status once the stream has ended, or 0 if it has failed. */
  private int follow(Resources resources, Endpoint endpoint) throws InterruptedException {
    silence = config.clocks.start();
    try {
      client.reloadBearer();
    } catch (ElectionException ignored) {
      // The previous token may still be valid. Otherwise the checks report the file.
    }
    try (Exchange stream = client.listen(resources, endpoint, reader())) {
      while (!Threads.await(stream.status, MAX_SILENCE_MILLIS - silence.elapsedMillis())) {
        if (silence.elapsedMillis() >= MAX_SILENCE_MILLIS) {
          throw new UnavailableException("no data for " + MAX_SILENCE_MILLIS + " ms");
        }
      }
      int status = stream.result(endpoint);
      config.log(DEBUG, "event stream ended", "status", status);
      return status;
    } catch (ElectionException e) {
      config.log(DEBUG, "event stream ended", "error", e.getMessage());
      return 0;
    }
  }
}
