package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
final class ShardsTest {
  @Test
  void shardKeys() {
    Vectors.load("shard_keys.json").object("keys").members().forEach((key, digest) -> {
      for (int count : List.of(1, 7, 255)) {
        long expected = Long.parseLong((String) digest, 16) % count;
        assertEquals(expected, Shards.shardOf((String) key, count), (String) digest);
      }
    });
  }

  @Test
  void oneLocalMemberOwnsEveryShard() throws Exception {
    var builder = Shards.builder("group", 4).endpoints("local://").metadata("web:80");
    builder.bearerFile(Path.of("/nonexistent/bearer")); // must be ignored
    long token = 0;
    for (Shards shards : List.of(builder.build(), builder.build())) {
      try (shards) {
        shards.supervise();
        while (!shards.held().equals(List.of(0, 1, 2, 3))) {
          Thread.sleep(10);
        }
        Leader owner = shards.owner(3).orElseThrow();
        assertEquals("web:80", owner.metadata());
        assertTrue(owner.fencingToken() > token);
        assertTrue(shards.status().leading());
        assertEquals(Optional.empty(), shards.status().lastError());
        token = owner.fencingToken();
      }
      assertEquals(Optional.empty(), shards.owner(3));
    }
  }
}
