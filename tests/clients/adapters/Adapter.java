import electionagent.client.Election;
import electionagent.client.ElectionException;
import electionagent.client.Leader;
import electionagent.client.Lease;
import java.io.BufferedReader;
import java.io.File;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Conformance adapter for Java. harness/sdk.py describes the protocol. */
public class Adapter {
  static final Map<String, String> args = new HashMap<>();
  static final Logger logger = Logger.getLogger("electionagent.client");
  static final Semaphore released = new Semaphore(0);
  static final List<Election> many = new ArrayList<>();
  static final AtomicInteger calls = new AtomicInteger();
  static final List<Election> created = new ArrayList<>();
  static Thread runner;
  static int ownThreads;
  static volatile boolean ending;
  static FileOutputStream journal;
  static Election election;
  static volatile Lease current;
  static volatile String order;
  static volatile long stopDelay;
  static volatile long[] offsets = {0, 0};

  static void emit(String event, Object... pairs) {
    var line = new StringBuilder("{\"event\":\"" + event + "\"");
    for (int i = 0; i < pairs.length; i += 2) {
      line.append(",\"").append(pairs[i]).append("\":");
      if (pairs[i + 1] instanceof String text) {
        String escaped = text.replace("\\", "\\\\").replace("\"", "\\\"").replace("\n", "\\n");
        line.append('"').append(escaped).append('"');
      } else {
        line.append(pairs[i + 1]);
      }
    }
    System.out.print(line.append("}\n"));
  }

  static void report(Throwable e) {
    String type = e.getClass().getSimpleName().replace("Exception", "").toLowerCase();
    type = type.replace("leaselost", "lost");
    boolean typed = e instanceof ElectionException;
    emit("error", "type", typed ? type : "other", "message", e.getMessage());
  }

  static long now() {
    return System.nanoTime() / 1_000_000;
  }

  static Duration ms(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }

  static SSLContext mutualTls(String identity, String caFile) throws Exception {
    char[] password = "test".toCharArray();
    var store = KeyStore.getInstance(new File(identity + ".p12"), password);
    try (var in = new FileInputStream(caFile)) {
      var authority = CertificateFactory.getInstance("X.509").generateCertificate(in);
      store.setCertificateEntry("ca", authority);
    }
    var keys = KeyManagerFactory.getInstance("PKIX");
    keys.init(store, password);
    var trust = TrustManagerFactory.getInstance("PKIX");
    trust.init(store);
    var context = SSLContext.getInstance("TLS");
    context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
    return context;
  }

  static Election build(String name) throws Exception {
    var builder = Election.builder(name);
    if (args.containsKey("identity")) {
      builder.sslContext(mutualTls(args.get("identity"), args.get("ca_file")));
    }
    args.forEach((key, value) -> {
      switch (key) {
        case "endpoints" -> builder.endpoints(value.split(","));
        case "kind" -> builder.kind(value);
        case "name" -> builder.name(value);
        case "exact_name" -> builder.exactName(true);
        case "term" -> builder.term(ms(value));
        case "grace" -> builder.grace(ms(value));
        case "priority" -> builder.priority(Integer.parseInt(value));
        case "metadata" -> builder.metadata(value);
        case "fail_back_delay" -> builder.failBackDelay(ms(value));
        case "min_tenure" -> builder.minTenure(ms(value));
        case "lock_delay" -> builder.lockDelay(ms(value));
        case "bearer" -> builder.bearer(value);
        case "bearer_file" -> builder.bearerFile(Path.of(value));
        case "ca_file" -> {
          if (!args.containsKey("identity")) {
            builder.caFile(Path.of(value));
          }
        }
        case "fake_clock" -> builder.clocks(() -> now() + offsets[0], () -> now() + offsets[1]);
        default -> { }
      }
    });
    created.add(builder.build());
    return created.get(created.size() - 1);
  }

  static void work(Lease lease) throws Exception {
    current = lease;
    byte[] entry = (lease.fencingToken() + "\n").getBytes();
    emit("started", "token", lease.fencingToken());
    try {
      for (; order == null; Thread.sleep(20)) {
        if (args.containsKey("signal_only") || lease.isValid()) {
          journal.write(entry);
        }
      }
      if (order.equals("fail")) {
        throw new Exception("work failed");
      }
    } catch (InterruptedException e) {
      emit("canceled", "reason", lease.reason().orElseThrow().name().toLowerCase());
      long end = now() + stopDelay;
      for (; now() < end && order == null && !ending; Thread.sleep(20)) {
        if (!lease.remaining().isZero()) {
          journal.write(entry);
        }
      }
      throw e;
    } finally {
      order = null;
      emit("stopped");
    }
  }

  static void runToEnd(Election built) {
    try {
      built.run(Adapter::work);
      emit("finished");
    } catch (InterruptedException e) {
      emit("finished");
    } catch (java.util.concurrent.ExecutionException e) {
      report(e.getCause());
    } catch (RuntimeException e) {
      report(e);
    }
  }

  static void writeUntilReleased(Lease lease) throws Exception {
    do {
      if (!lease.remaining().isZero()) {
        journal.write((lease.fencingToken() + "\n").getBytes());
      }
    } while (!ending && !released.tryAcquire(20, TimeUnit.MILLISECONDS));
  }

  static void onStop() throws Exception {
    emit("on_stop");
    switch (args.getOrDefault("on_stop", "")) {
      case "wait" -> writeUntilReleased(current);
      case "fail" -> throw new Exception("cleanup failed");
      default -> { }
    }
  }

  static void job(String end) {
    try {
      emit("job_done", "ran", election.ifLeader(lease -> {
        emit("job_started", "token", lease.fencingToken());
        if (end.equals("fail")) {
          throw new Exception("job failed");
        }
        if (!end.equals("return")) {
          writeUntilReleased(lease);
        }
        if (end.equals("write")) {
          lease.writeCheckpoint("job");
        }
      }));
    } catch (Exception e) {
      report(e);
    }
  }

  static void emitLeader(String event, Optional<Leader> leader) {
    leader.ifPresentOrElse(
        l -> emit(event, "name", l.name(), "fencing_token", l.fencingToken(),
            "metadata", l.metadata()),
        () -> emit(event));
  }

  static void census() {
    long leading = many.stream().filter(Election::isLeader).count();
    emit("census", "leading", leading, "calls", calls.get(), "threads", Thread.activeCount());
  }

  /** A listener has no end signal, so the end of the watch is the end of its thread. */
  static void watch() {
    var first = new boolean[] {true};
    election.watch(leader -> {
      emitLeader("watched", leader);
      if (first[0]) {
        first[0] = false;
        Thread watcher = Thread.currentThread();
        new Thread(() -> {
          try {
            watcher.join();
            emit("watch_ended");
          } catch (InterruptedException e) {
            report(e);
          }
        }).start();
      }
    });
  }

  static void execute(String... words) throws Exception {
    switch (words[0]) {
      case "run" -> {
        Election built = election = build(args.get("election"));
        switch (args.getOrDefault("mode", "run")) {
          case "supervise" -> built.supervise(Adapter::work, Adapter::onStop);
          case "idle" -> built.supervise();
          case "none" -> { }
          default -> {
            runner = new Thread(() -> runToEnd(built));
            runner.setDaemon(true);
            runner.start();
          }
        }
      }
      case "configure" ->
          configure(
              Arrays.stream(words, 1, words.length)
                  .map(word -> URLDecoder.decode(word, StandardCharsets.UTF_8))
                  .toArray(String[]::new));
      case "reset" -> reset();
      case "cancel" -> runner.interrupt();
      case "close" -> {
        if (words.length > 1) {
          election.closeWithin(ms(words[1]));
        } else {
          election.close();
        }
        emit("closed");
      }
      case "return", "fail" -> order = words[0];
      case "leader" -> emitLeader("leader", election.leader());
      case "status" -> {
        var status = election.status();
        emit("status", "running", status.running(), "leading", status.leading(),
            "consecutive_failures", status.consecutiveFailures(),
            "last_contact", status.lastContact().map(Instant::toEpochMilli).orElse(null),
            "last_error", status.lastError().map(Throwable::getMessage).orElse(null),
            "last_error_time", status.lastErrorTime().map(Instant::toEpochMilli).orElse(null));
      }
      case "job" -> new Thread(() -> job(words[words.length - 1])).start();
      case "supervise" -> {
        election.supervise();
        job("return");
      }
      case "read_checkpoint" -> emit("checkpoint", "value", current.readCheckpoint().orElse(null));
      case "write_checkpoint" -> {
        current.writeCheckpoint(words[1]);
        emit("written");
      }
      case "release" -> released.release();
      case "watch" -> watch();
      case "many" -> {
        for (int i = Integer.parseInt(words[1]); i > 0; i--) {
          Election next = build(args.get("election") + "-" + many.size());
          many.add(next);
          next.supervise(lease -> {
            calls.incrementAndGet();
            Thread.sleep(Long.MAX_VALUE);
          });
        }
        census();
      }
      case "census" -> census();
      case "close_many" -> {
        many.forEach(Election::close);
        census();
      }
      default -> {
        if (words[0].equals("stop_delay")) {
          stopDelay = Long.parseLong(words[1]);
        } else if (words[0].equals("jump_clock")) {
          offsets = new long[] {Long.parseLong(words[1]), Long.parseLong(words[2])};
        }
        if (words.length > 3) {
          return;
        }
        boolean leading = election.isLeader();
        long remaining = current == null ? 0 : current.remaining().toMillis();
        emit("state", "leader", leading, "remaining", remaining);
      }
    }
  }

  /** Sets the options, and the state with which every scenario starts. */
  static void configure(String... arguments) throws Exception {
    args.clear();
    for (String argument : arguments) {
      String[] pair = argument.split("=", 2);
      args.put(pair[0], pair[1]);
    }
    journal = new FileOutputStream(args.get("journal"), true);
    created.clear();
    many.clear();
    calls.set(0);
    released.drainPermits();
    ending = false;
    current = null;
    order = null;
    stopDelay = 0;
    offsets = new long[] {0, 0};
  }

  static void reset() throws Exception {
    ending = true;
    created.forEach(Election::close);
    while (Thread.activeCount() > ownThreads) {
      Thread.sleep(2);
    }
    journal.close();
    emit("reset");
  }

  /** Executes the commands on standard input. */
  public static void main(String[] arguments) throws Exception {
    ownThreads = Thread.activeCount();
    configure(arguments);
    if (args.containsKey("resolve")) {
      Path hosts = Path.of(args.get("journal") + ".hosts." + ProcessHandle.current().pid());
      String entries = (args.get("resolve") + ",").replace(",", " agents.test agents.test.\n");
      Files.writeString(hosts, entries + "127.0.0.1 localhost\n");
      System.setProperty("jdk.net.hosts.file", hosts.toString());
    }
    logger.setFilter(entry -> {
      if (args.containsKey("slow_log") && entry.getMessage().startsWith("acquired leadership")) {
        long jump = Long.parseLong(args.get("slow_log"));
        offsets = new long[] {jump, jump};
      }
      return true;
    });
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      try {
        execute(line.split(" "));
      } catch (ElectionException e) {
        report(e);
      }
    }
    System.exit(0);
  }
}
