import electionagent.client.Election;
import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.logging.Logger;

/** A shutdown hook closes an election whose work does not stop. */
final class SlowShutdown {
  public static void main(String[] args) throws Exception {
    var election = Election.builder("job").build();
    var began = new Semaphore(0);
    election.supervise(
        lease -> {
          began.release();
          new Semaphore(0).acquireUninterruptibly();
        });
    began.acquire();
    Runnable close =
        () -> {
          while (Logger.getLogger("").getHandlers().length > 0) {
            Thread.yield(); // until the hook of java.util.logging has run
          }
          election.closeWithin(Duration.ofMillis(1));
        };
    Runtime.getRuntime().addShutdownHook(new Thread(close));
  }
}
