package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * A renewal must not share a lock with calls that an application makes in a loop. It would queue
 * behind virtual threads, which are not scheduled while others compute.
 */
@Timeout(120)
final class LocksTest {
  private static <T> T whileLocked(Object lock, Callable<T> call) throws Exception {
    synchronized (lock) {
      var task = new FutureTask<>(call);
      Thread.ofPlatform().daemon().start(task);
      return task.get(30, TimeUnit.SECONDS);
    }
  }

  private static Object field(Object owner, String name) throws ReflectiveOperationException {
    var field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field.get(owner);
  }

  @Test
  void checksOfLeasesTakeNoLock() throws Exception {
    var lease = new Lease(1);
    Callable<Boolean> check =
        () -> lease.remaining().isPositive() && lease.reason().isEmpty() && lease.isValid();
    assertTrue(whileLocked(lease, check));
    lease.cancel();
    assertFalse(lease.isValid()); // the first check waits for the interrupt
    assertFalse(whileLocked(lease, check));
  }

  @Test
  void renewalsDoNotTakeTheLockOfIfLeader() throws Exception {
    var builder = Election.builder("locks").endpoints("local://").term(Duration.ofSeconds(1));
    try (var election = builder.build()) {
      election.supervise(lease -> {});
      while (!election.isLeader()) {
        Thread.sleep(10);
      }
      var leadership = (Leadership) field(field(election, "candidate"), "leadership");
      awaitRenewal(leadership.lease); // the start of the work takes the lock
      assertTrue(whileLocked(leadership, () -> awaitRenewal(leadership.lease)));
    }
  }

  /** Waits for two renewals, because the first may have begun before the call. */
  private static boolean awaitRenewal(Lease lease) throws Exception {
    for (int renewals = 0; renewals < 2; renewals++) {
      Object before = field(lease, "validity");
      while (field(lease, "validity") == before) {
        Thread.sleep(10);
      }
    }
    return true;
  }

  @Test
  void heldShardsTakeNoLock() throws Exception {
    try (var shards = Shards.builder("locks", 2).endpoints("local://").build()) {
      shards.supervise();
      while (shards.held().size() < 2) {
        Thread.sleep(10);
      }
      assertEquals(List.of(0, 1), whileLocked(field(shards, "member"), shards::held));
    }
  }
}
