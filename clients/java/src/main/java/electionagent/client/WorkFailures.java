package electionagent.client;

import electionagent.client.Clocks.Stopwatch;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Stream;

/**
 * Counts consecutive failures of supervised work, and decides when a process yields to others. The
 * shards of a member share it, because a member that yields is assigned other shards. This class is
 * thread-safe.
 */
final class WorkFailures {
  private static final long FIRST_RESTART_MILLIS = 1_000;
  private static final long MAX_RESTART_MILLIS = 60_000;
  private static final long MAX_TIME_TO_FAIL_MILLIS = 300_000; // a longer call was working
  private static final int MIN_YIELD_TERMS = 10;
  private static final int MAX_YIELD_TERMS = 100;

  final boolean sharded;
  private final Clocks clocks;
  private final long termMillis;
  private final Map<String, Series> series = new HashMap<>();
  private final Map<String, Stopwatch> running = new HashMap<>();

  /** Consecutive failures in one election. A call that runs for recoveryMillis ends them. */
  private record Series(
      int count, Stopwatch first, Stopwatch last, long recoveryMillis, long yieldMillis) {
    long quietMillis() {
      return last.elapsedMillis();
    }
  }

  WorkFailures(Config config, boolean sharded) {
    this.sharded = sharded;
    clocks = config.clocks;
    termMillis = config.termMillis;
  }

  synchronized void began(String election) {
    running.put(election, clocks.start());
  }

  /** Returns the milliseconds to wait before the next campaign. */
  synchronized long ended(String election, boolean failed) {
    long ran = running.remove(election).elapsedMillis();
    Series old = series.get(election);
    if (old == null || ran >= old.recoveryMillis() || old.quietMillis() >= 2 * old.yieldMillis()) {
      series.remove(election);
      old = new Series(0, clocks.start(), null, termMillis, 0);
    }
    if (!failed) {
      return 0;
    }
    long recovery = Math.max(old.recoveryMillis(), ran <= MAX_TIME_TO_FAIL_MILLIS ? 2 * ran : 0);
    long age = old.first().elapsedMillis();
    long bounded =
        Math.min(Math.max(age, MIN_YIELD_TERMS * termMillis), MAX_YIELD_TERMS * termMillis);
    long yieldMillis = Math.max(recovery, bounded);
    series.put(
        election, new Series(old.count() + 1, old.first(), clocks.start(), recovery, yieldMillis));
    if (sharded && age >= termMillis) {
      return termMillis; // the agent offers a shard to other members only after a vacancy
    }
    long doubled = FIRST_RESTART_MILLIS << Math.min(old.count(), 16);
    long limit = Math.min(doubled, Math.min(termMillis, MAX_RESTART_MILLIS));
    return ThreadLocalRandom.current().nextLong(limit / 2, limit + 1);
  }

  /** Returns the length of the longest series that has a recent failure. */
  synchronized int count() {
    return unresolved()
        .filter(s -> s.quietMillis() < Math.max(MIN_YIELD_TERMS * termMillis, s.recoveryMillis()))
        .mapToInt(Series::count)
        .max()
        .orElse(0);
  }

  /** Returns whether campaigns must not preempt a leader. */
  synchronized boolean yields() {
    return unresolved().anyMatch(s -> s.count() > 1 && s.quietMillis() < s.yieldMillis());
  }

  /** Returns the series after which no call has begun and run for long enough. */
  private Stream<Series> unresolved() {
    List<Long> ages = running.values().stream().map(Stopwatch::elapsedMillis).toList();
    return series.values().stream()
        .filter(s -> ages.stream().noneMatch(a -> s.recoveryMillis() <= a && a <= s.quietMillis()));
  }
}
