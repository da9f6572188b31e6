import static java.lang.Long.parseLong;

import electionagent.client.AuthException;
import electionagent.client.ConfigException;
import electionagent.client.Election;
import electionagent.client.Jobs;
import electionagent.client.Lease;
import electionagent.client.UnavailableException;
import java.io.BufferedOutputStream;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.ValueLayout;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.time.Duration;
import java.time.Instant;
import java.time.ZonedDateTime;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.ResourceBundle;
import java.util.StringJoiner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * A service with jobs, in Java. job_programs.py has the protocol. There are two more actions:
 * "exit" calls System.exit, and "write" in a step hangs in a way that also blocks Thread.interrupt.
 */
final class Replica {
  private static final Map<String, String> options = new HashMap<>();
  private static final BlockingQueue<String[]> steps = new LinkedBlockingQueue<>();
  private static final Map<String, String> endings = new ConcurrentHashMap<>(); // by job
  private static final Log log = new Log();
  private static volatile boolean opened;
  private static volatile long skew;
  private static Duration overdueAfter = Duration.ZERO;
  private static Jobs jobs;
  private static Election election;

  public static void main(String[] args) throws Exception {
    for (String argument : args) {
      options.put(argument.split("=", 2)[0], argument.split("=", 2)[1]);
    }
    skew = parseLong(options.getOrDefault("skew", "0"));
    String name = options.get("name");
    Duration term = millis(options.get("term"));
    boolean exact = options.containsKey("exact_name");
    var shared =
        Jobs.builder()
            .name(name)
            .exactName(exact)
            .term(term)
            .logger(log)
            .clock(() -> Instant.now().plusMillis(skew))
            .afterRun(Replica::afterRun)
            .errorMessages(options.containsKey("error_messages"));
    if (options.containsKey("max_runs")) {
      shared.maxRuns(Integer.parseInt(options.get("max_runs")));
    }
    jobs = shared.build();
    var builder = Election.builder("work").name(name).exactName(exact).term(term).logger(log);
    if (options.containsKey("grace")) {
      builder.grace(millis(options.get("grace")));
    }
    election = builder.build();
    Runtime.getRuntime().addShutdownHook(new Thread(jobs::close));
    Runtime.getRuntime().addShutdownHook(new Thread(election::close));
    emit("ready", "");
    var in = new BufferedReader(new InputStreamReader(System.in));
    in.lines().forEach(line -> obey(line.split(" ")));
    Thread.currentThread().join();
  }

  private static void obey(String[] words) {
    switch (words[0]) {
      case "add", "put" -> define(words);
      case "overdue" -> overdueAfter = millis(words[1]);
      case "remove" -> {
        jobs.remove(words[1]);
        emit("removed", "");
      }
      case "trigger" -> report("triggered", () -> trigger(words[1], millis(words[2])));
      case "try" -> report("tried", () -> tryRun(words[1], parseLong(words[2])));
      case "close_election" -> inBackground(Replica::closeElection);
      case "supervise" -> {
        jobs.supervise();
        emit("supervising", "");
      }
      case "status" -> status();
      case "close" -> inBackground(() -> close(words));
      case "lead" -> election.supervise(Replica::work);
      case "step" -> steps.add(words);
      case "failures" -> emit("failures", ",\"count\":" + election.status().consecutiveFailures());
      case "constructed" -> inBackground(() -> step(new Lease(1), words));
      case "stall" -> stall(Integer.parseInt(words[1]));
      case "open" -> opened = true;
      case "end" -> endings.put(words[1], words[2]);
      case "skew" -> skew = parseLong(words[1]);
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  private static void define(String[] words) {
    String name = words[1];
    String action = words[2];
    try {
      Jobs.Options job = Jobs.options();
      job = words[3].equals("0") ? job : job.attempts(Integer.parseInt(words[3]));
      job = words[4].equals("0") ? job : job.timeout(millis(words[4]));
      job = overdueAfter.isZero() ? job : job.overdueAfter(overdueAfter);
      String schedule = String.join(" ", Arrays.copyOfRange(words, 5, words.length));
      boolean isPlain = action.equals("unaware") || action.equals("ignores");
      if (words[0].equals("put") && isPlain) {
        jobs.putPlain(name, schedule, plainTask(name, action), job);
      } else if (words[0].equals("put")) {
        jobs.put(name, schedule, task(name, action), job);
      } else if (isPlain) {
        jobs.addPlain(name, schedule, plainTask(name, action), job);
      } else {
        jobs.add(name, schedule, task(name, action), job);
      }
      emit("added", "");
    } catch (ConfigException e) {
      emit("error", ",\"message\":" + quote(e.getMessage()));
    }
  }

  private static Jobs.Task task(String job, String action) {
    return (lease, at) -> {
      String fields = started(job, action, at, lease, lease.lastSuccess());
      if (action.equals("obeys")) {
        awaitEnd(job, fields);
        return;
      }
      perform(action, lease);
      if (action.equals("fenced") || lease.isValid()) {
        emit("completed", fields);
      }
    };
  }

  private static Jobs.PlainTask plainTask(String job, String action) {
    return (at, lastSuccess) -> {
      String fields = started(job, action, at, null, lastSuccess);
      if (action.equals("ignores")) {
        awaitEnd(job, fields);
        return;
      }
      awaitOpen();
      emit("completed", fields);
    };
  }

  /** Returns the fields that identify the run. The lease can be null. */
  private static String started(
      String job, String action, ZonedDateTime at, Lease lease, Optional<ZonedDateTime> success) {
    String fields = ",\"job\":" + quote(job) + ",\"at\":" + at.toEpochSecond();
    Long last = success.map(ZonedDateTime::toEpochSecond).orElse(null);
    String token =
        lease == null ? "null" : lease.fencingToken() + ",\"attempt\":" + lease.attempt();
    String details = ",\"action\":" + quote(action) + ",\"last_success\":" + last;
    emit("started", fields + details + ",\"token\":" + token);
    return fields;
  }

  private static boolean trigger(String job, Duration timeout) throws InterruptedException {
    if (timeout.isZero()) {
      jobs.trigger(job);
    } else {
      jobs.trigger(job, timeout);
    }
    return true;
  }

  private static boolean tryRun(String action, long timeoutMillis) throws Exception {
    if (timeoutMillis != 0) {
      Thread caller = Thread.currentThread();
      CompletableFuture.delayedExecutor(timeoutMillis, TimeUnit.MILLISECONDS)
          .execute(caller::interrupt);
    }
    return election.tryRun(
        lease -> {
          emit("trying", ",\"token\":" + lease.fencingToken());
          if (action.equals("write")) {
            lease.writeCheckpoint("mine");
          } else {
            perform(action, lease);
          }
        });
  }

  /** Makes the call in the background, and prints its result. */
  private static void report(String event, Callable<Boolean> call) {
    inBackground(
        () -> {
          try {
            emit(event, ",\"error\":null,\"ran\":" + call.call());
          } catch (Throwable e) {
            emit(event, ",\"error\":" + quote(kindOf(e)) + ",\"message\":" + quote(e.toString()));
          }
          return null;
        });
  }

  private static String kindOf(Throwable error) {
    if (error instanceof ConfigException) {
      return "config";
    } else if (error instanceof AuthException) {
      return "auth";
    }
    return error instanceof UnavailableException ? "unavailable" : "other";
  }

  private static Void closeElection() {
    election.close();
    emit("election_closed", "");
    return null;
  }

  private static void awaitOpen() throws InterruptedException {
    while (!opened) {
      Thread.sleep(20);
    }
  }

  private static void awaitEnd(String job, String fields) throws IOException {
    while (!endings.containsKey(job) && !Thread.currentThread().isInterrupted()) {
      LockSupport.parkNanos(50_000_000);
    }
    String ending = endings.remove(job);
    emit("return".equals(ending) ? "completed" : "stopped", fields);
    if (ending != null && !ending.equals("return")) {
      throw new IOException("out of paper");
    }
  }

  private static void status() {
    Jobs.Status status = jobs.status();
    var each = new StringJoiner(",", ",\"jobs\":{", "}");
    for (var job : status.jobs().entrySet()) {
      long next = job.getValue().nextTime().getEpochSecond();
      String error = job.getValue().lastError().map(e -> quote(e.toString())).orElse("null");
      each.add(quote(job.getKey()) + ":{\"next_time\":" + next + ",\"last_error\":" + error + "}");
    }
    String flags = ",\"running\":" + status.running() + ",\"store_reached\":";
    emit("status", flags + status.storeReached() + each);
  }

  /** A garbage collection stops all other threads, and then waits for a critical native call. */
  @SuppressWarnings("restricted")
  private static void stall(int milliseconds) {
    Linker linker = Linker.nativeLinker();
    var usleep =
        linker.downcallHandle(
            linker.defaultLookup().findOrThrow("usleep"),
            FunctionDescriptor.ofVoid(ValueLayout.JAVA_INT),
            Linker.Option.critical(false));
    var collector =
        new Thread(
            () -> {
              while (!Thread.currentThread().isInterrupted()) {
                System.gc();
                LockSupport.parkNanos(50_000_000);
              }
            });
    collector.start();
    try {
      usleep.invokeExact(milliseconds * 1000);
    } catch (Throwable e) {
      throw new AssertionError(e);
    }
    collector.interrupt();
    emit("resumed", "");
  }

  private static Void close(String[] words) {
    if (words.length > 1) {
      jobs.closeWithin(millis(words[1]));
    } else {
      jobs.close();
    }
    emit("closed", "");
    return null;
  }

  private static void afterRun() throws IOException, InterruptedException {
    emit("after_run", "");
    if ("fail".equals(options.get("after_run"))) {
      throw new IOException("cannot clean up");
    } else if ("hang".equals(options.get("after_run"))) {
      awaitOpen();
    }
  }

  private static void work(Lease lease) throws Exception {
    emit("leading", ",\"token\":" + lease.fencingToken());
    while (lease.isValid()) {
      step(lease, steps.take());
    }
  }

  @SuppressWarnings("try")
  private static Void step(Lease lease, String[] words) throws Exception {
    try (var watchdog = lease.watchdog(millis(words[1]))) {
      emit("stepping", "");
      perform(words[2], lease);
    }
    emit("stepped", ",\"valid\":" + lease.isValid());
    return null;
  }

  private static void perform(String action, Lease lease) throws Exception {
    switch (action) {
      case "return" -> { }
      case "fail" -> throw new IOException("out of paper");
      case "panic" -> throw new StackOverflowError("out of paper");
      case "close" -> jobs.close();
      case "leave" -> {
        jobs.remove("report");
        jobs.add("successor", "@every 1s", task("successor", "return"));
      }
      case "exit" -> System.exit(3);
      case "gate" -> {
        // Only the interrupt reports the cancellation here, and it stays set.
        while (!opened && !Thread.currentThread().isInterrupted()) {
          LockSupport.parkNanos(20_000_000);
        }
      }
      case "deaf", "fenced" -> {
        for (boolean reported = false; !opened; LockSupport.parkNanos(20_000_000)) {
          if (action.equals("deaf") && !reported && !lease.isValid()) {
            reported = true;
            emit("canceled", "");
          }
          Thread.interrupted();
        }
      }
      case "block_log" -> {
        synchronized (log) {
          perform("read", lease);
        }
      }
      case "read", "write" -> hang(action);
      case "checkpoint" -> {
        try {
          lease.writeCheckpoint("mine");
        } catch (ConfigException expected) {
          return;
        }
        throw new AssertionError("the checkpoint was accepted");
      }
      default -> throw new IllegalArgumentException(action);
    }
  }

  private static void hang(String action) throws IOException {
    try (var server = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
        var socket = new Socket(server.getInetAddress(), server.getLocalPort())) {
      // Reports the write only while it holds the buffer's lock, which an interrupt then waits for.
      var stalled =
          new OutputStream() {
            @Override
            public void write(int value) throws IOException {
              emit("writing", "");
              socket.getInputStream().read();
            }
          };
      if (action.equals("write")) {
        Channels.newChannel(new BufferedOutputStream(stalled)).write(ByteBuffer.allocate(1 << 16));
      }
      Runtime.getRuntime().addShutdownHook(new Thread(() -> Runtime.getRuntime().halt(1)));
      socket.getInputStream().read();
    }
  }

  private static void inBackground(Callable<?> task) {
    new Thread(new FutureTask<>(task)).start();
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(parseLong(text));
  }

  private static String quote(String text) {
    return '"' + text.replaceAll("[\"\\\\]", "\\\\$0").replaceAll("\\p{Cntrl}", " ") + '"';
  }

  private static void emit(String event, String fields) {
    print("{\"event\":\"" + event + "\"" + fields + "}");
  }

  private static void print(String line) {
    System.out.print(line + "\n");
  }

  private static final class Log implements System.Logger {
    @Override
    public String getName() {
      return "replica";
    }

    @Override
    public boolean isLoggable(Level level) {
      return level.compareTo(Level.DEBUG) > 0;
    }

    @Override
    public synchronized void log(Level level, ResourceBundle bundle, String text, Throwable error) {
      print(level + " " + text);
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String text, Object... arguments) {
      log(level, bundle, text, (Throwable) null);
    }
  }
}
