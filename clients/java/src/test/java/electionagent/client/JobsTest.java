package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import electionagent.client.JobRecord.Attempt;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
final class JobsTest {
  private static final Instant NOW = Instant.parse("2025-03-02T12:00:00Z");
  private static final ZoneId TOKYO = ZoneId.of("Asia/Tokyo");
  private final Jobs.Builder builder = Jobs.builder().endpoints("local://");
  private volatile Instant now;

  /** Adds a job, moves the clock ahead by a day, and returns after its run. */
  private void runOnDay(int day, Consumer<Jobs> add) throws InterruptedException {
    var ran = new CountDownLatch(1);
    now = NOW.plus(Duration.ofDays(day - 1));
    var jobs = builder.clock(() -> now).afterRun(ran::countDown).build();
    try {
      add.accept(jobs);
      now = now.plus(Duration.ofDays(1));
      jobs.supervise();
      ran.await();
    } finally {
      jobs.closeWithin(Duration.ZERO);
    }
  }

  private static Attempt lastAttempt(String job) throws InterruptedException {
    var config = new Config(Election.builder(job).endpoints("local://")).forCheckpoint();
    return JobRecord.parse(LocalStore.call(config, "GET", Map.of()).string("value")).attempt;
  }

  @Test
  void bothKindsOfTaskLearnTheLastSuccessInTheirZone() throws Exception {
    var seen = new ArrayList<Optional<ZonedDateTime>>();
    var options = Jobs.options().zone(TOKYO);
    Jobs.PlainTask plain = (at, lastSuccess) -> seen.add(lastSuccess);
    Jobs.Task failing = (lease, at) -> {
      seen.add(lease.lastSuccess());
      throw new IOException();
    };
    runOnDay(0, jobs -> jobs.addPlain("window", "@daily", plain, options));
    runOnDay(1, jobs -> jobs.add("window", "@daily", failing, options));
    runOnDay(2, jobs -> jobs.addPlain("window", "@daily", plain, options));
    var first = Optional.of(ZonedDateTime.of(2025, 3, 2, 0, 0, 0, 0, TOKYO));
    assertEquals(List.of(Optional.empty(), first, first), seen);
    assertEquals(first, new Lease(1, first.get()).lastSuccess());
  }

  @Test
  void messageOfAnErrorIsStoredOnlyOnRequest() throws Exception {
    assertEquals("IOException", storedError(0, new IOException("secret")));
    builder.errorMessages(true);
    assertEquals("IOException: first", storedError(1, new IOException("\nfirst\nsecond")));
    assertEquals("IOException", storedError(2, new IOException()));
    assertEquals("IOException", storedError(3, new IOException(" ") {}));
  }

  private String storedError(int day, Exception error) throws InterruptedException {
    runOnDay(day, jobs -> jobs.addPlain("error", "@daily", (at, last) -> {
      throw error;
    }));
    return lastAttempt("error").error();
  }

  @Test
  void timeoutInterruptsPlainTaskAndIsStoredBeforeItReturns() throws Exception {
    var options = Jobs.options().timeout(Duration.ofMillis(100));
    runOnDay(0, jobs -> jobs.addPlain("hangs", "@daily", (at, last) -> {
      assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
      while (lastAttempt("hangs").result().equals("running")) {
        Thread.sleep(10);
      }
    }, options));
    assertEquals("timeout", lastAttempt("hangs").result());
  }

  @Test
  void constructedLeaseHasAnAttempt() {
    assertEquals(1, new Lease(1).attempt());
    assertEquals(7, new Lease(1, null, 7).attempt());
  }

  @Test
  void maxRunsMustBePositive() {
    assertThrows(ConfigException.class, () -> builder.maxRuns(0));
  }
}
