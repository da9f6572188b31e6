package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
final class TryTest {
  private final Election.Builder builder = Election.builder("try").endpoints("local://");
  private final Election election = builder.build();

  @AfterEach
  void leavesNeitherLeaseNorInterrupt() throws InterruptedException {
    assertFalse(Thread.interrupted());
    try (var other = builder.build()) {
      assertTrue(other.tryRun(lease -> {}));
    }
    election.close();
  }

  private static void block() throws InterruptedException {
    new CountDownLatch(1).await();
  }

  @TestFactory
  Stream<DynamicTest> onlyAnotherCandidateIsConflict() {
    return Vectors.load("tries.json").each("losses", row -> {
      boolean conflict = Try.isConflict(new Reply(row.members()), "me", row.flag("may_have_won"));
      assertEquals(row.flag("conflict"), conflict);
    });
  }

  @Test
  void workRunsOnTheCallersThreadAndExcludesOtherCalls() throws Exception {
    Thread caller = Thread.currentThread();
    assertTrue(election.tryRun(lease -> {
      assertSame(caller, Thread.currentThread());
      assertEquals(1, lease.attempt());
      assertFalse(election.tryRun(inner -> {}));
    }));
  }

  @Test
  void interruptOfTheLeaseIsCleared() throws Exception {
    assertTrue(election.tryRun(lease -> {
      lease.cancel();
      assertTrue(Thread.currentThread().isInterrupted());
    }));
  }

  @Test
  void interruptOfTheLeaseIsNotReportedAsThatOfTheCaller() {
    assertThrows(LeaseLostException.class, () -> election.tryRun(lease -> {
      election.close(); // does not wait here
      block();
    }));
    assertThrows(IllegalStateException.class, () -> election.tryRun(lease -> {}));
  }

  @Test
  void interruptOfTheCallerIsKept() throws Exception {
    Thread caller = Thread.currentThread();
    assertTrue(election.tryRun(lease -> {
      caller.interrupt();
      lease.cancel();
    }));
    assertThrows(InterruptedException.class, () -> election.tryRun(lease -> {}));
    assertThrows(InterruptedException.class, () -> election.tryRun(lease -> {
      caller.interrupt();
      block();
    }));
  }

  @Test
  void failureAfterCancellationIsReported() {
    assertThrows(IOException.class, () -> election.tryRun(lease -> {
      lease.cancel();
      throw new IOException();
    }));
  }

  @Test
  void watchdogFailsTheCallEvenIfTheWorkReturns() {
    var error = assertThrows(LeaseLostException.class, () -> election.tryRun(lease -> {
      try (var _ = lease.watchdog(Duration.ofMillis(1))) {
        assertThrows(InterruptedException.class, TryTest::block);
      }
    }));
    assertInstanceOf(TimeoutException.class, error.getCause());
  }
}
