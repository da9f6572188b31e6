import electionagent.client.Election;
import java.time.Duration;

/** Interrupts, background failures and close() from the work. Usage: java -ea Lifecycle URL */
final class Lifecycle {
  public static void main(String[] args) throws Exception {
    var builder = Election.builder("job").endpoints(args[0]).term(Duration.ofHours(1));
    var election = builder.build();
    Thread caller = Thread.currentThread();
    try {
      election.run(lease -> {
        caller.interrupt();
        Thread.sleep(Long.MAX_VALUE);
      });
      assert false : "run() ignored the interrupt";
    } catch (InterruptedException expected) {
      assert election.leader().isEmpty();
    }

    var failure = new StackOverflowError();
    assert election.start(lease -> { throw failure; }).handle((none, e) -> e.getCause()).get() == failure;
    assert election.leader().isEmpty();

    election.run(lease -> election.close());
    election.run(lease -> { throw new AssertionError("ran after close()"); });

    try (var background = builder.build()) {
      background.start();
      while (!background.isLeader()) {
        Thread.sleep(10);
      }
    }
    assert election.leader().isEmpty();
  }
}
