import electionagent.client.Election;
import electionagent.client.Lease;
import electionagent.client.Shards;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.time.Duration;
import java.util.logging.Level;
import java.util.logging.Logger;

/** A service whose work writes to PostgreSQL. harness/writers.py describes it. */
public final class Writer {
  /** Works until SIGTERM. */
  public static void main(String[] args) throws Exception {
    Logger.getLogger("").setLevel(Level.WARNING);
    var term = Duration.ofMillis(Long.parseLong(System.getenv("TERM_MS")));
    var election = Election.builder("scheduler").term(term).build();
    var shards =
        Shards.builder("tenants", 3).term(term).failBackDelay(Duration.ofMinutes(10)).build();
    Runtime.getRuntime().addShutdownHook(new Thread(election::close));
    Runtime.getRuntime().addShutdownHook(new Thread(shards::close));
    election.supervise(lease -> work("scheduler", lease));
    shards.supervise((shard, lease) -> work(String.valueOf(shard), lease));
    System.out.println("started");
    Thread.currentThread().join();
  }

  private static void work(String name, Lease lease) throws Exception {
    try (var database = DriverManager.getConnection(System.getenv("JDBC"));
        var insert = database.prepareStatement("INSERT INTO work VALUES (?, ?, ?, ?)")) {
      insert.setString(1, name);
      insert.setLong(2, lease.fencingToken());
      insert.setInt(3, Integer.parseInt(System.getenv("REPLICA")));
      int step = Integer.parseInt(lease.readCheckpoint().orElse("0"));
      try {
        while (true) {
          Thread.sleep(100);
          write(insert, lease, ++step);
        }
      } catch (InterruptedException canceled) {
        Thread.sleep(500);
        write(insert, lease, ++step);
      }
    }
  }

  private static void write(PreparedStatement insert, Lease lease, int step) throws Exception {
    insert.setInt(4, step);
    insert.executeUpdate();
    lease.writeCheckpoint(String.valueOf(step));
  }
}
