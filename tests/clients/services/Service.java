import com.sun.net.httpserver.HttpServer;
import electionagent.client.Election;
import electionagent.client.ElectionException;
import electionagent.client.Leader;
import electionagent.client.Lease;
import electionagent.client.Shards;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.time.Duration;

/** A web service with a scheduler and shards. harness/replicas.py describes its output. */
public final class Service {
  /** Serves until SIGTERM. */
  public static void main(String[] args) throws Exception {
    var term = Duration.ofMillis(Long.parseLong(System.getenv("TERM_MS")));
    var election = Election.builder("scheduler").term(term).build();
    var shards =
        Shards.builder("tenants", 3).term(term).failBackDelay(Duration.ofMinutes(10)).build();
    Runtime.getRuntime().addShutdownHook(new Thread(election::close));
    Runtime.getRuntime().addShutdownHook(new Thread(shards::close));
    election.supervise(lease -> work("scheduler", lease));
    shards.supervise((shard, lease) -> work(String.valueOf(shard), lease));

    int port = Integer.parseInt(System.getenv("PORT"));
    var server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
    server.createContext(
        "/",
        exchange -> {
          byte[] body = String.valueOf(leaderToken(election)).getBytes(StandardCharsets.UTF_8);
          exchange.sendResponseHeaders(200, body.length);
          exchange.getResponseBody().write(body);
          exchange.close();
        });
    server.start();
  }

  private static long leaderToken(Election election) {
    try {
      return election.leader().map(Leader::fencingToken).orElse(0L);
    } catch (ElectionException | InterruptedException e) {
      return 0;
    }
  }

  private static void work(String name, Lease lease) throws InterruptedException {
    long pid = ProcessHandle.current().pid();
    for (long at = System.nanoTime(); lease.isValid(); at = System.nanoTime()) {
      System.out.println("work " + name + " " + lease.fencingToken() + " " + pid + " " + at);
      Thread.sleep(100);
    }
  }
}
