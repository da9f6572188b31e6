import electionagent.client.Election;
import electionagent.client.ElectionException;
import electionagent.client.Jobs;
import electionagent.client.Lease;
import electionagent.client.Shards;
import java.io.File;
import java.time.Duration;
import java.util.List;
import java.util.Scanner;
import java.util.logging.Logger;

/** Holds a lease in each way that the library offers. lease_holders.py describes the interface. */
public final class Holders {
  private static final String NAME = System.getenv("NAME");
  private static final boolean EXACT = !System.getenv("EXACT_NAME").isEmpty();
  private static final Duration TERM = Duration.ofMillis(Long.parseLong(System.getenv("TERM_MS")));
  private static final Duration PATIENCE = Duration.ofMinutes(10);
  private static final Logger LOGGER = Logger.getLogger("electionagent.client");

  private static void report(String event, String holder) {
    System.out.print(System.currentTimeMillis() * 1000 + " " + event + " " + holder + "\n");
  }

  private static void save(String holder, Lease lease, String value) throws InterruptedException {
    try {
      if (!holder.equals("job")) {
        lease.writeCheckpoint(value);
        report(value, holder);
      }
    } catch (ElectionException expected) {
      // The test checks the reports.
    }
  }

  private static void work(String holder, Lease lease) throws InterruptedException {
    report("start", holder);
    try {
      for (int step = 1; lease.isValid(); step++) { // the job of ifLeader is not interrupted
        Thread.sleep(50);
        if (step % 20 == 0) {
          save(holder, lease, "progress");
        }
      }
    } catch (InterruptedException expected) {
      // The cancellation.
    }
    Thread.interrupted();
    report("over", holder);
    save(holder, lease, "saved");
  }

  private static void stop(String holder) throws InterruptedException {
    while (!new File(holder).exists()) {
      Thread.sleep(50);
    }
    report("stopped", holder);
  }

  private static void workAndStop(String holder, Lease lease) throws InterruptedException {
    work(holder, lease);
    stop(holder);
  }

  private static Election election(String name) {
    return Election.builder(name).name(NAME).exactName(EXACT).term(TERM).grace(TERM.dividedBy(3))
        .priority(Integer.parseInt(System.getenv("PRIORITY"))).build();
  }

  private static Thread spawn(Election.OnStop body) {
    var thread = new Thread(() -> {
      try {
        body.run();
      } catch (Exception e) {
        System.out.print(e + "\n");
      }
    });
    thread.setDaemon(true);
    thread.start();
    return thread;
  }

  /** Runs until the end of the input. */
  public static void main(String[] args) throws Exception {
    if (!System.getenv("FAILING_LOGGER").isEmpty()) {
      LOGGER.setFilter(message -> {
        throw new NoClassDefFoundError("the logger has failed");
      });
    }
    Election running = election("run");
    final Thread runner = spawn(() -> {
      try {
        running.run(lease -> workAndStop("run", lease));
      } finally {
        report("returned", "run");
      }
    });
    Election supervised = election("supervise");
    supervised.supervise(lease -> work("supervise", lease), () -> stop("supervise"));
    Election guarded = election("if_leader");
    guarded.supervise();
    spawn(() -> {
      while (true) {
        guarded.ifLeader(lease -> workAndStop("if_leader", lease));
        Thread.sleep(100);
      }
    });
    Shards shards = Shards.builder("shard", 1).name(NAME).exactName(EXACT).term(TERM)
        .grace(TERM.dividedBy(3)).build();
    shards.supervise((shard, lease) -> work("shard", lease), shard -> stop("shard"));
    Jobs jobs = Jobs.builder().name(NAME).exactName(EXACT).term(TERM).build();
    jobs.add("job", System.getenv("SCHEDULE"), (lease, at) -> workAndStop("job", lease));
    jobs.supervise();

    for (var commands = new Scanner(System.in); commands.hasNextLine(); ) {
      if (commands.nextLine().equals("cancel")) {
        runner.interrupt();
        continue;
      }
      for (Thread closing : List.of(
          spawn(() -> running.closeWithin(PATIENCE)),
          spawn(() -> supervised.closeWithin(PATIENCE)),
          spawn(() -> guarded.closeWithin(PATIENCE)),
          spawn(() -> shards.closeWithin(PATIENCE)),
          spawn(() -> jobs.closeWithin(Duration.ofMillis(1))))) {
        closing.join();
      }
      report("closed", "all");
    }
  }
}
