import electionagent.client.AuthException;
import electionagent.client.ConfigException;
import electionagent.client.ElectionException;
import electionagent.client.Lease;
import electionagent.client.ShardWork;
import electionagent.client.Shards;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;

/** A member of a shard group. harness/shard_workers.py describes its commands and events. */
public final class ShardWorker {
  private static final Map<Integer, String> orders = new ConcurrentHashMap<>();
  private static Shards shards;

  /** Executes commands until the end of the input. */
  public static void main(String[] args) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      try {
        emit("reply", execute(line.split(" ")));
      } catch (ElectionException e) {
        emit("reply", describe(e));
      }
    }
  }

  private static Object[] execute(String[] words) throws InterruptedException {
    switch (words[0]) {
      case "start" -> start(words);
      case "close" -> shards.close();
      case "supervise" -> shards.supervise();
      case "failures" -> {
        return fields("count", shards.status().consecutiveFailures());
      }
      case "state" -> {
        var status = shards.status();
        return fields(
            "held", shards.held(), "running", status.running(), "leading", status.leading(),
            "contact", status.lastContact().isPresent(),
            "last_error", status.lastError().map(Throwable::getMessage).orElse(""));
      }
      case "threads" -> {
        var names = Thread.getAllStackTraces().keySet().stream().map(Thread::getName);
        return fields("threads", names.filter(n -> n.matches("(election|HttpClient).*")).count());
      }
      case "owner" -> {
        return shards
            .owner(Integer.parseInt(words[1]))
            .map(o -> fields("name", o.name(), "token", o.fencingToken(), "metadata", o.metadata()))
            .orElse(fields());
      }
      default -> orders.put(Integer.parseInt(words[1]), words[0]);
    }
    return fields();
  }

  private static void start(String[] words) {
    var options = new HashMap<String, String>();
    for (int i = 1; i < words.length; i++) {
      options.put(words[i].split("=", 2)[0], words[i].split("=", 2)[1]);
    }
    var builder =
        Shards.builder(options.get("group"), Integer.parseInt(options.get("count")))
            .endpoints(options.get("endpoints"))
            .name(options.get("name"))
            .metadata(options.get("metadata"))
            .exactName(options.containsKey("exact_name"))
            .term(Duration.ofMillis(Long.parseLong(options.get("term"))));
    if (options.containsKey("fail_back_delay")) {
      builder.failBackDelay(Duration.ofMillis(Long.parseLong(options.get("fail_back_delay"))));
    }
    Shards member = builder.build();
    shards = member;
    ShardWork work = (shard, lease) -> work(shard, lease, Long.parseLong(options.get("tick")));
    if (options.get("mode").equals("run")) {
      var thread = new Thread(() -> run(member, work));
      thread.setDaemon(true);
      thread.start();
    } else {
      member.supervise(work, shard -> emit("on_stop", "shard", shard));
    }
  }

  private static void run(Shards member, ShardWork work) {
    try {
      member.run(work);
      emit("finished");
    } catch (ExecutionException e) {
      emit("finished", describe(e.getCause()));
    } catch (InterruptedException | ElectionException e) {
      emit("finished", describe(e));
    }
  }

  private static void work(int shard, Lease lease, long tickMillis) {
    long token = lease.fencingToken();
    try {
      while (!orders.remove(shard, "return")) {
        if (orders.remove(shard, "fail")) {
          throw new IllegalStateException("work failed on purpose");
        }
        long at = System.nanoTime();
        boolean valid = lease.isValid();
        double remaining = lease.remaining().toMillis() / 1e3;
        print("working", at,
            "shard", shard, "token", token, "valid", valid, "remaining", remaining);
        if (!valid && !"hang".equals(orders.get(shard))) {
          return;
        }
        try {
          Thread.sleep(tickMillis);
        } catch (InterruptedException expected) {
          // The next iteration checks the lease.
        }
      }
    } finally {
      String reason = lease.reason().map(r -> r.name().toLowerCase(Locale.ROOT)).orElse("");
      emit("stopped", "shard", shard, "token", token, "reason", reason);
    }
  }

  private static Object[] describe(Throwable e) {
    String other = e instanceof AuthException ? "auth" : "other";
    String kind = e instanceof ConfigException ? "config" : other;
    return fields("error", kind, "message", e.getMessage());
  }

  private static Object[] fields(Object... pairs) {
    return pairs;
  }

  private static void emit(String event, Object... pairs) {
    print(event, System.nanoTime(), pairs);
  }

  private static void print(String event, long nanos, Object... pairs) {
    var line = new StringBuilder("{\"event\":\"").append(event);
    line.append("\",\"at\":").append(nanos / 1e9);
    for (int i = 0; i < pairs.length; i += 2) {
      line.append(",\"").append(pairs[i]).append("\":");
      if (pairs[i + 1] instanceof String text) {
        line.append('"').append(text.replace("\\", "\\\\").replace("\"", "\\\"")).append('"');
      } else {
        line.append(pairs[i + 1]);
      }
    }
    System.out.println(line.append('}'));
  }
}
