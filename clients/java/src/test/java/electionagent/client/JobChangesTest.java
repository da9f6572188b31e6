package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
final class JobChangesTest {
  private final AtomicLong now = new AtomicLong(1_740_916_800_000L); // 2025-03-02, at noon
  private final Jobs.Builder builder =
      Jobs.builder().endpoints("local://").clock(() -> Instant.ofEpochMilli(now.get()));

  private static void await(Callable<Boolean> condition) throws Exception {
    while (!condition.call()) {
      Thread.sleep(5);
    }
  }

  private static JobRecord stored(String job) throws InterruptedException {
    var config = new Config(Election.builder(job).endpoints("local://")).forCheckpoint();
    try {
      return JobRecord.parse(LocalStore.call(config, "GET", Map.of()).string("value"));
    } catch (NotLeaderException e) {
      return JobRecord.NONE;
    }
  }

  private static Object field(Object owner, String name) throws ReflectiveOperationException {
    var field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field.get(owner);
  }

  @Test
  void runsDoNotOverlapWhileManyThreadsChangeTheJobs() throws Exception {
    List<String> names = IntStream.range(0, 8).mapToObj(number -> "shared-" + number).toList();
    Set<String> running = ConcurrentHashMap.newKeySet();
    Set<String> overlaps = ConcurrentHashMap.newKeySet();
    var runs = new AtomicInteger();
    var seeds = new AtomicLong(Vectors.SEED);
    try (var jobs = builder.build(); var threads = Executors.newCachedThreadPool()) {
      jobs.supervise();
      Callable<Void> change = () -> {
        var random = new Random(seeds.incrementAndGet());
        for (int round = 0; round < 60 || runs.get() < 20; round++) {
          // No run starts while a change is pending, so a slow machine needs longer pauses.
          Thread.sleep(random.nextInt(1 + round));
          String name = names.get(random.nextInt(names.size()));
          now.addAndGet(500);
          jobs.status();
          if (random.nextInt(8) == 0) {
            jobs.remove(name);
            continue;
          }
          jobs.putPlain(name, "@every " + (1 + random.nextInt(2)) + "s", (at, last) -> {
            if (!running.add(name)) {
              overlaps.add(name);
            }
            Thread.sleep(5);
            running.remove(name);
            runs.incrementAndGet();
          });
        }
        return null;
      };
      for (var result : threads.invokeAll(Collections.nCopies(8, change))) {
        result.get();
      }
      names.forEach(jobs::remove);
      assertEquals(Map.of(), jobs.status().jobs());
    }
    assertEquals(Set.of(), overlaps);
    for (String name : names) {
      assertEquals(stored(name) != JobRecord.NONE, stored(name).forgotten, name);
    }
  }

  @Test
  void removedJobsAreFreedAfterTheirLastCheck() throws Exception {
    try (var jobs = builder.build()) {
      jobs.supervise();
      for (int number = 0; number < 200; number++) {
        jobs.addPlain("freed-" + number, "@yearly", (at, last) -> {});
        jobs.remove("freed-" + number);
      }
      var table = (JobTable) field(jobs, "table");
      await(() -> {
        now.addAndGet(60_000);
        jobs.putPlain("waker", "@yearly", (at, last) -> {});
        jobs.remove("waker");
        return table.all().stream().allMatch(job -> job.name.equals("waker"));
      });
      var alarms = (Map<?, ?>) field(field(jobs, "timer"), "alarmOf");
      await(() -> alarms.size() <= 1);
    }
  }

  @Test
  void longRunsDelayNeitherOtherRunsNorRetirements() throws Exception {
    var started = new CountDownLatch(150);
    var mayEnd = new CountDownLatch(1);
    try (var jobs = builder.maxRuns(150).build()) {
      try {
        for (int number = 0; number < 150; number++) {
          jobs.addPlain("long-" + number, "@daily", (at, last) -> {
            started.countDown();
            mayEnd.await();
          });
        }
        now.addAndGet(Duration.ofDays(1).toMillis());
        jobs.supervise();
        started.await();
        jobs.addPlain("waits", "@daily", (at, last) -> {});
        jobs.trigger("waits", Duration.ofMinutes(1));
        await(((JobRunner.Shared) field(jobs, "shared")).slots()::hasQueuedThreads);
        jobs.remove("waits");
        await(() -> stored("waits").forgotten);
      } finally {
        mayEnd.countDown();
      }
    }
  }

  @Test
  void invalidChangeKeepsTheJob() {
    try (var jobs = builder.build()) {
      jobs.add("kept", "@daily", (lease, at) -> {});
      final Jobs.Status before = jobs.status();
      assertThrows(ConfigException.class, () -> jobs.put("kept", "61 * * * *", (lease, at) -> {}));
      assertThrows(ConfigException.class, () -> jobs.put("new", "61 * * * *", (lease, at) -> {}));
      assertThrows(ConfigException.class, () -> jobs.remove(""));
      assertThrows(ConfigException.class, () -> Jobs.options().overdueAfter(Duration.ZERO));
      assertEquals(before, jobs.status());
    }
  }
}
