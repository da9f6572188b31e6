import electionagent.client.Election;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.logging.Logger;

/**
 * Interrupts, background failures, close() from the work, and threads after close().
 * Usage: java -ea Lifecycle URL
 */
@SuppressWarnings("deprecation") // start must keep working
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
    try {
      election.run(lease -> {
        throw failure;
      });
      assert false : "run() ignored the failure";
    } catch (ExecutionException e) {
      assert e.getCause() == failure;
    }
    assert election.leader().isEmpty();

    election.run(lease -> election.close());
    election.run(lease -> {
      throw new AssertionError("ran after close()");
    });

    try (var background = builder.build()) {
      background.supervise();
      while (!background.isLeader()) {
        Thread.sleep(10);
      }
    }
    assert election.leader().isEmpty();

    closeWaitsForCleanup(builder.build(), true);

    Logger failing = Logger.getLogger("electionagent.client");
    failing.setFilter(entry -> {
      if (entry.getMessage().startsWith("stepping down")) {
        throw new IllegalStateException("logging failed");
      }
      return false;
    });
    closeWaitsForCleanup(builder.build(), false);
    failing.setFilter(null);

    closeIsNotOverloaded(builder.build());
    closeFromJobOrOnStopDoesNotWait(builder.build());
    listenerFailuresDoNotEndTheWatch(builder.build());

    // Some of these threads belong to the JDK's HTTP client.
    var left = Thread.getAllStackTraces().keySet().stream().map(Thread::getName)
        .filter(name -> name.matches("election.*|HttpClient.*")).toList();
    assert left.isEmpty() : left;
  }

  static void closeIsNotOverloaded(Election election) throws Exception {
    var executor = Executors.newSingleThreadExecutor();
    executor.submit(election::close).get(); // would not compile if close() were overloaded
    executor.shutdown();
  }

  static void closeFromJobOrOnStopDoesNotWait(Election election) throws Exception {
    var cleanedUp = new AtomicBoolean();
    var started = new CountDownLatch(1);
    election.supervise(lease -> started.countDown(), () -> {
      Thread.sleep(1); // throws if the interrupt of the cancellation is still set
      election.close();
      cleanedUp.set(true);
    });
    started.await();
    assert election.ifLeader(lease -> election.close());
    election.close();
    assert cleanedUp.get() && !election.status().running() && election.leader().isEmpty();
  }

  static void listenerFailuresDoNotEndTheWatch(Election election) throws Exception {
    var seen = new LinkedBlockingQueue<Boolean>();
    election.watch(leader -> {
      seen.add(leader.isPresent());
      throw new IllegalStateException("listener failed");
    });
    assert !seen.take();
    election.supervise();
    assert seen.take();
    election.close();
  }

  static void closeWaitsForCleanup(Election election, boolean interrupted) throws Exception {
    var started = new CountDownLatch(1);
    var heldDuringCleanup = new AtomicBoolean();
    election.supervise(lease -> {
      try {
        started.countDown();
        Thread.sleep(Long.MAX_VALUE);
      } finally {
        Thread.sleep(100);
        heldDuringCleanup.set(election.leader().isPresent());
      }
    });
    started.await();
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
    election.close();
    assert Thread.interrupted() == interrupted;
    assert heldDuringCleanup.get()
        : "close() did not wait for the work; interrupted=" + interrupted;
    assert election.leader().isEmpty();
  }
}
