package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;

/**
 * Serves the requests for the endpoint local:// from memory. This is thread-safe.
 *
 * <p>An election is a lock here. Its lease never expires, because the holder is in this process and
 * resigns when its work has returned. There is no preemption, and every member is assigned all
 * shards.
 */
final class LocalStore {
  static final String ENDPOINT = "local://";
  private static final int MAX_TEXT_BYTES = 1024;
  private static final long POLL_INTERVAL_MILLIS = 50;
  private static final String WARNING =
      "using local:// instead of an agent; every process leads, so do not use it in production";

  private static final AtomicBoolean warned = new AtomicBoolean();
  private static final Map<String, Map<String, Object>> leases = new HashMap<>();
  private static final Map<String, Object> checkpoints = new HashMap<>();
  private static long lastToken;

  private LocalStore() {}

  /** Returns the reply that an agent would send, or throws the corresponding exception. */
  static Reply call(Config config, String method, Map<String, ?> body) throws InterruptedException {
    if (!warned.getAndSet(true)) {
      config.log(System.Logger.Level.WARNING, WARNING);
    }
    // A resignation must not be lost, because the lease would never end.
    if (!method.equals("DELETE") && Thread.interrupted()) {
      throw new InterruptedException();
    }
    String[] path = config.urls.get(0).getRawPath().split("/");
    long waitMillis = body.get("wait") instanceof Long millis ? millis : 0;
    if (path[1].equals("groups")) {
      Thread.sleep(waitMillis);
      var assigned = IntStream.range(0, (Integer) body.get("shards")).boxed().toList();
      return new Reply(Map.of("slot", "local", "token", 1L, "assigned", assigned));
    }
    for (Clocks.Stopwatch began = config.clocks.start(); ; Thread.sleep(POLL_INTERVAL_MILLIS)) {
      var reply =
          new Reply(apply(path[2] + "/" + path[3], method, body, path[1].equals("elections")));
      if (reply.elected() || waitMillis == 0 || began.elapsedMillis() >= waitMillis) {
        return reply;
      }
    }
  }

  private static synchronized Map<String, Object> apply(
      String election, String method, Map<String, ?> body, boolean isCheckpoint) {
    checkSize("metadata", body, 0);
    checkSize("value", body, 1);
    Map<String, Object> lease = leases.get(election);
    if (method.equals("POST") && lease == null) {
      // Like an agent's, the tokens follow the clock, so they also increase across restarts.
      lastToken = Math.max(lastToken + 1, System.currentTimeMillis() * 1000);
      Object leader = body.get("candidate");
      leases.put(
          election, Map.of("leader", leader, "metadata", body.get("metadata"), "token", lastToken));
      return Map.of("elected", true, "token", lastToken, "expires_in", body.get("term"));
    }
    if (method.equals("GET") && isCheckpoint) {
      if (checkpoints.containsKey(election)) {
        return Map.of("value", checkpoints.get(election));
      }
      throw new NotLeaderException("local://: no checkpoint", "NOT_FOUND");
    }
    boolean needsToken = !method.equals("GET") && !method.equals("POST");
    if (lease == null || (needsToken && !lease.get("token").equals(body.get("token")))) {
      throw new NotLeaderException("local://: the lease has ended", "NOT_FOUND");
    }
    if (method.equals("PUT")) {
      checkpoints.put(election, body.get("value"));
    } else if (method.equals("DELETE")) {
      leases.remove(election);
    }
    return method.equals("PATCH") ? Map.of("expires_in", body.get("term")) : lease;
  }

  private static void checkSize(String field, Map<String, ?> body, int min) {
    int size = body.get(field) instanceof String text ? text.getBytes(UTF_8).length : min;
    if (size < min || size > MAX_TEXT_BYTES) {
      String limits = "between " + min + " and " + MAX_TEXT_BYTES + " bytes";
      throw new ConfigException("local://: " + field + ": must be " + limits + ", got " + size);
    }
  }
}
