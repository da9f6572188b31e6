package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Optional;
import java.util.concurrent.LinkedBlockingQueue;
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
