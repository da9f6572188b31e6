package electionagent.client;

import java.util.Map;
import java.util.Optional;

/** An election's checkpoint, as seen by the holder of one lease. This is thread-safe. */
record Checkpoint(Config election, Client renewals, String leader, long token) {
  private static final long TIMEOUT_MILLIS = 5_000;

  Optional<String> read() throws InterruptedException {
    try {
      return Optional.of(call("GET", Map.of()).string("value"));
    } catch (NotLeaderException e) {
      return Optional.empty();
    }
  }

  void write(String value) throws InterruptedException {
    try {
      call("PUT", Map.of("leader", leader, "token", token, "value", value));
    } catch (NotLeaderException e) {
      throw new LeaseLostException(e.getMessage());
    }
  }

  /** Tries each endpoint, beginning with the one that works for renewals. */
  private Reply call(String method, Map<String, ?> body) throws InterruptedException {
    var client = new Client(election.forCheckpoint(), renewals);
    for (int failures = 1; ; failures++) {
      try {
        return client.call(method, body, TIMEOUT_MILLIS);
      } catch (ElectionException e) {
        if (e instanceof NotLeaderException || failures >= client.targets()) {
          throw e;
        }
      }
    }
  }
}
