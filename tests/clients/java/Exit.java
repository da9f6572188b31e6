import electionagent.client.Election;
import java.time.Duration;

/** The work calls System.exit, which waits for the shutdown hook. Usage: java Exit URL */
final class Exit {
  public static void main(String[] args) throws Exception {
    var election = Election.builder("job").endpoints(args[0]).term(Duration.ofHours(1)).build();
    Runtime.getRuntime().addShutdownHook(new Thread(election::close));
    election.supervise(
        lease -> System.exit(3),
        () -> System.out.println("on_stop leader=" + election.leader().isPresent()));
    Thread.currentThread().join();
  }
}
