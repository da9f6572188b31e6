import electionagent.client.Election;
import java.util.Arrays;

/**
 * Work on one process at a time. Usage: java Leader.java NAME ELECTION ENDPOINT...
 *
 * <p>Put the jar on the CLASSPATH first, as described in docs/clients/java.md. For a secured agent,
 * set ELECTION_BEARER and ELECTION_TLS_CA.
 */
public class Leader {
  public static void main(String[] args) throws Exception {
    if (args.length < 3) {
      System.err.println("usage: java Leader.java NAME ELECTION ENDPOINT...");
      System.exit(2);
    }
    String[] endpoints = Arrays.copyOfRange(args, 2, args.length);
    var election = Election.builder(args[1]).name(args[0]).endpoints(endpoints).build();
    Runtime.getRuntime().addShutdownHook(new Thread(election::close));
    election.run(lease -> {
      while (lease.isValid()) {
        System.out.println("working, with token " + lease.fencingToken());
        Thread.sleep(200);
      }
    });
  }
}
