package electionagent.client;

import static java.util.stream.Collectors.joining;

import electionagent.client.Clocks.Stopwatch;
import electionagent.client.UnavailableException.RateLimit;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/**
 * When one lease is renewed next. The leases of a process renew together (clients/DESIGN.md,
 * "Renewal groups"). One thread uses an instance, but any thread may call {@link #dueMillis}.
 */
final class Cadence implements AutoCloseable {
  private static final int NO_GROUP = -1;
  // The boot clock advances in steps of 10 ms, by which the age of a lease can be too high.
  private static final long MAX_AGE_ERROR_MILLIS = 20;
  // The JDK closes an idle connection after 29 to 30 s. With a longer period, every member of a
  // group would need a new connection for every renewal.
  private static final long MAX_GROUP_TERM_MILLIS = 80_000;
  private static final long SLOW_MILLIS = 200; // beyond a renewal's wait
  // Also the lock of all groups, which no thread of the application takes.
  private static final Map<String, Groups> ALL = new HashMap<>();

  private final Config config;
  private final double jitter = ThreadLocalRandom.current().nextDouble();
  private Groups groups; // null before the first plan
  private int group = NO_GROUP;
  private RenewalGroup reportsTo; // also before it has been admitted
  private long batchWaitMillis;
  private volatile long intervalMillis;
  private volatile long instant = Pacing.NEVER; // the group's next one, on the monotonic clock

  /** The renewal groups of the leases that have the same endpoints and term. */
  private static final class Groups {
    final String key;
    final long phaseMillis;
    final RenewalGroup[] each = new RenewalGroup[Pacing.GROUPS];
    int leases; // including those without a group
    Stopwatch dissolved; // null before a rate limit

    Groups(String key, long termMillis) {
      this.key = key;
      phaseMillis = ThreadLocalRandom.current().nextLong(termMillis);
      Arrays.setAll(each, index -> new RenewalGroup(termMillis));
    }

    /** Returns the first group that has a free place. */
    int firstFree() {
      int group = 0;
      while (each[group].size == Pacing.GROUP_SIZE) {
        group++;
      }
      return group;
    }
  }

  Cadence(Config config) {
    this.config = config;
    intervalMillis = Pacing.ownIntervalMillis(config.termMillis, jitter, 0);
  }

  /** Returns the next renewal's batch_wait, or 0 if it must not have one. */
  long batchWaitMillis() {
    return batchWaitMillis;
  }

  /** Returns the time from the last renewal to the next. */
  long intervalMillis() {
    return intervalMillis;
  }

  /** Returns the time until the next renewal of a lease of this age. Allocates nothing. */
  long dueMillis(long ageMillis) {
    long byAge = intervalMillis - ageMillis;
    long next = instant;
    if (next == Pacing.NEVER) {
      return byAge;
    }
    // A member that renewed before its group's instant would renew again at that instant. The age
    // therefore decides only after a suspend.
    return Math.min(next - config.clocks.monotonicMillis(), byAge + MAX_AGE_ERROR_MILLIS);
  }

  /** Plans the next renewal after one that was sent at this time of the monotonic clock. */
  void plan(long sent, boolean isPrivate) {
    long term = config.termMillis;
    if (config.local || Pacing.batchWaitMillis(term) == 0) {
      return;
    }
    synchronized (ALL) {
      if (groups == null) {
        join();
      }
      if (groups.dissolved != null || groups.leases > Pacing.GROUPS * Pacing.GROUP_SIZE) {
        planWithoutWait();
        return;
      }
      batchWaitMillis = Pacing.batchWaitMillis(term);
      boolean mayGroup = groups.leases > 1 && term <= MAX_GROUP_TERM_MILLIS;
      if (mayGroup && group == NO_GROUP) {
        int free = groups.firstFree();
        reportsTo = groups.each[free];
        if (isPrivate || reportsTo.admits(sent)) {
          group = free;
          reportsTo.size++;
        }
      }
      if (!mayGroup || group == NO_GROUP) {
        intervalMillis = Pacing.ownIntervalMillis(term, jitter, batchWaitMillis);
        instant = Pacing.NEVER;
        return;
      }
      intervalMillis = Pacing.groupIntervalMillis(term, group, sent + groups.phaseMillis);
      instant = sent + intervalMillis;
    }
  }

  /** Dissolves the groups if the renewals at a shared agent show that they exceed a limit. */
  void report(long sent, boolean succeeded) {
    if (reportsTo == null || batchWaitMillis == 0) {
      return;
    }
    boolean isQuick = config.clocks.monotonicMillis() - sent < batchWaitMillis + SLOW_MILLIS;
    synchronized (ALL) {
      if (reportsTo.exceedsLimit(sent, succeeded && isQuick) && groups.dissolved == null) {
        groups.dissolved = config.clocks.start();
      }
    }
  }

  /** Dissolves the groups after a rate limit. Returns whether their bursts explain the error. */
  boolean failed(ElectionException error) {
    RateLimit limit = UnavailableException.rateLimit(error);
    if (groups == null || limit == RateLimit.NONE) {
      return false;
    }
    Stopwatch dissolved;
    synchronized (ALL) {
      if (groups.leases > 1 && groups.dissolved == null) {
        groups.dissolved = config.clocks.start();
      }
      dissolved = groups.dissolved;
    }
    boolean isRecent = dissolved != null && dissolved.elapsedMillis() < config.termMillis;
    return limit == RateLimit.CERTAIN && isRecent;
  }

  /** Returns whether no lease of the process has state here. */
  static boolean isUnused() {
    synchronized (ALL) {
      return ALL.isEmpty();
    }
  }

  /** Allocates nothing, so that a full heap cannot leave a place occupied. */
  @Override
  public void close() {
    if (groups == null) {
      return;
    }
    synchronized (ALL) {
      if (group != NO_GROUP) {
        groups.each[group].size--;
      }
      if (--groups.leases == 0) {
        ALL.remove(groups.key);
      }
    }
    groups = null;
    reportsTo = null;
    group = NO_GROUP;
  }

  private void planWithoutWait() {
    long interval = Pacing.ownIntervalMillis(config.termMillis, jitter, 0);
    if (batchWaitMillis > 0 && group != NO_GROUP) { // one early renewal ends the group's bursts
      interval = ThreadLocalRandom.current().nextLong(interval);
    }
    intervalMillis = interval;
    instant = Pacing.NEVER;
    batchWaitMillis = 0;
  }

  private void join() {
    String endpoints =
        config.urls.stream()
            .map(url -> Config.endpointOf(url.toString()))
            .distinct()
            .sorted()
            .collect(joining(","));
    String key = config.termMillis + " " + endpoints;
    groups = ALL.computeIfAbsent(key, absent -> new Groups(absent, config.termMillis));
    groups.leases++;
  }
}
