package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
final class ElectionTest {
  @Test
  void localElectionsTakeTurnsAndShareTheCheckpoint() throws Exception {
    var builder = Election.builder("turns").endpoints("local://");
    var leases = new LinkedBlockingQueue<Lease>();
    try (var successor = builder.build()) {
      Lease old;
      try (var first = builder.build()) {
        first.supervise(leases::add);
        old = leases.take();
        old.writeCheckpoint("first");
        try (var follower = builder.build()) { // its withdrawal leaves the lease alone
          follower.supervise(leases::add);
          assertFalse(follower.ifLeader(leases::add));
        }
        successor.supervise(leases::add);
        assertFalse(successor.ifLeader(leases::add));
        assertEquals(old.fencingToken(), successor.leader().orElseThrow().fencingToken());
      }
      Lease next = leases.take();
      assertTrue(next.fencingToken() > old.fencingToken());
      assertEquals(Optional.of("first"), next.readCheckpoint());
      assertEquals(Optional.empty(), successor.status().lastError());
    }
  }

  @Test
  void retiredJobRecordIsNoCheckpoint() throws Exception {
    var table = Vectors.load("checkpoints.json");
    var leases = new LinkedBlockingQueue<Lease>();
    List<String> messages = new CopyOnWriteArrayList<>();
    var logger =
        Proxy.newProxyInstance(
            getClass().getClassLoader(),
            new Class<?>[] {System.Logger.class},
            (proxy, method, arguments) ->
                !method.getName().equals("log")
                    || messages.add(String.valueOf(((Supplier<?>) arguments[1]).get())));
    var builder = Election.builder("retired").endpoints("local://");
    try (var election = builder.logger((System.Logger) logger).build()) {
      election.supervise(leases::add);
      Lease lease = leases.take();
      for (Vectors row : table.rows("reads")) {
        String stored = row.string("stored");
        lease.writeCheckpoint(stored);
        messages.clear();
        assertEquals(row.flag("ignored") ? null : stored, lease.readCheckpoint().orElse(null));
        assertEquals(row.flag("ignored"), messages.toString().contains(table.string("warning")));
      }
    }
  }

  @Test
  void localIsNoFallbackAndKeepsTheSizeLimit() {
    assertRejected("local:// must be the only endpoint", 0, "127.0.0.1:1", "local://");
    assertRejected("local:// must be the only endpoint", 0, " local:// ", "127.0.0.1:1");
    assertRejected("or local://, got \"local://name\"", 0, "local://name");
    assertRejected("metadata: must be between 0 and 1024 bytes, got 1025", 1025, " local://", "");
  }

  private static void assertRejected(String message, int metadataBytes, String... endpoints) {
    var builder = Election.builder("job").endpoints(endpoints).metadata("x".repeat(metadataBytes));
    var error = assertThrows(ConfigException.class, () -> builder.build().run(lease -> {}));
    assertTrue(error.getMessage().contains(message), error.getMessage());
  }
}
