// Spreads eight shards over the running copies of this program, and polls each tenant in the copy
// that owns its shard. See docs/guides/shards.md.
import electionagent.client.*;
import java.util.List;

public class Sharded {
  static void poll(int shard, Lease lease) throws InterruptedException {
    while (lease.isValid()) {
      for (String tenant : List.of("acme", "initech")) {
        if (Shards.shardOf(tenant, 8) == shard) {
          System.out.println("polling " + tenant + " in shard " + shard);
        }
      }
      Thread.sleep(1000);
    }
  }

  public static void main(String[] args) throws Exception {
    var shards = Shards.builder("tenants", 8).build();
    Runtime.getRuntime().addShutdownHook(new Thread(shards::close));
    shards.run(Sharded::poll);
  }
}
