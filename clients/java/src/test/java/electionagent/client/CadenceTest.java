package electionagent.client;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

final class CadenceTest {
  private static final String ENDPOINTS = "http://a,http://b";
  private static final long TERM = 15_000;
  private static final long PERIOD = 4750;

  private final List<Cadence> leases = new ArrayList<>();
  private long now;

  private record Rejection(int count, int status, String body, boolean dissolves, boolean quiet) {}

  @AfterEach
  void closeAll() {
    leases.forEach(Cadence::close);
    leases.clear();
    assertTrue(Cadence.isUnused());
  }

  @Test
  void theFirstRenewalDoesNotWait() {
    var lease = new Cadence(config(ENDPOINTS, TERM));
    assertEquals(0, lease.batchWaitMillis());
    assertInterval(lease, 4500, 4950);
  }

  @Test
  void singleLeaseWaitsButIsNeverEarly() {
    Cadence lease = start(1).getFirst();
    assertEquals(250, lease.batchWaitMillis());
    assertInterval(lease, 4500, PERIOD);
  }

  @Test
  void groupsHaveAtMost24Members() {
    start(50);
    assertEquals(List.of(2L, 24L, 24L), groupSizes());
    assertBatchWait(250);
    leases.forEach(lease -> assertInterval(lease, 1, PERIOD));
  }

  @Test
  void newLeaseTakesFreePlace() {
    start(25);
    leases.remove(1).close();
    start(1);
    assertEquals(List.of(1L, 24L), groupSizes());
  }

  @Test
  void onlyLeasesWithTheSameEndpointsAndTermShareGroups() {
    final Cadence first = start(1).getFirst();
    final Cadence reordered = start(1, "http://b,http://a", TERM).getFirst();
    start(2, "http://a", TERM).getFirst().failed(rejection(429, ""));
    start(2, ENDPOINTS, 2 * TERM).getFirst().failed(rejection(429, ""));
    planAll();
    assertEquals(first.intervalMillis(), reordered.intervalMillis());
    assertEquals(
        List.of(250L, 250L, 0L, 0L, 0L, 0L),
        leases.stream().map(Cadence::batchWaitMillis).toList());
  }

  @Test
  void shortTermsAndLocalElectionsFormNoGroups() {
    start(3, ENDPOINTS, 4999);
    start(3, "local://", TERM);
    assertBatchWait(0);
    assertTrue(Cadence.isUnused());
  }

  @Test
  void leasesWhoseConnectionsWouldExpireKeepTheirOwnIntervals() {
    start(24, ENDPOINTS, 90_000);
    assertBatchWait(250);
    assertTrue(groupSizes().size() > 1);
    leases.forEach(lease -> assertInterval(lease, 27_000, 29_750));
  }

  @Test
  void moreLeasesThanTheGroupsCanHoldDoNotWait() {
    start(385);
    assertBatchWait(0);
    leases.removeLast().close();
    planAll();
    assertEquals(Collections.nCopies(16, 24L), groupSizes());
  }

  @Test
  void coarseBootClockDoesNotMakeMembersEarly() {
    Cadence lease = start(2).getFirst();
    now += lease.intervalMillis() - 10;
    assertEquals(10, lease.dueMillis(lease.intervalMillis()));
    now += 10;
    assertEquals(0, lease.dueMillis(lease.intervalMillis()));
  }

  @Test
  void memberIsDueAfterSuspend() {
    assertTrue(start(2).getFirst().dueMillis(TERM / 3) <= 0);
  }

  @TestFactory
  Stream<DynamicTest> rateLimitDissolvesTheGroups() {
    return Stream.of(
            new Rejection(24, 429, "{\"code\":\"EXHAUSTED\"}", true, true),
            new Rejection(24, 429, "<html>", true, true),
            new Rejection(24, 503, "<html>", true, false),
            new Rejection(24, 503, "{\"code\":\"LEAVING\"}", false, false),
            new Rejection(24, 502, "<html>", false, false),
            new Rejection(24, 412, "{\"code\":\"UNAVAILABLE\"}", false, false),
            new Rejection(1, 429, "{\"code\":\"EXHAUSTED\"}", false, false),
            new Rejection(1, 503, "<html>", false, false))
        .map(row -> dynamicTest(row.toString(), () -> checkRejection(row)));
  }

  @Test
  void groupAtSharedAgentGrowsSlowlyAndEndsAtLimit() {
    Stream.generate(() -> new Cadence(config(ENDPOINTS, TERM))).limit(6).forEach(leases::add);
    renewAtSharedAgent(-7);
    renewAtSharedAgent(0);
    renewAtSharedAgent(1);
    assertTrue(groupSizes().size() > 1);
    for (int burst = 2; burst <= 4; burst++) {
      renewAtSharedAgent(burst);
      assertTrue(groupSizes().getLast() >= 5);
      assertBatchWait(250);
      leases.get(1).report(burst * PERIOD, true);
      now += 250;
      leases.get(5).report(burst * PERIOD, true); // an applicant
    }
    renewAtSharedAgent(5);
    assertBatchWait(0);
  }

  @TestFactory
  Stream<DynamicTest> burstsOfGroup() {
    return Vectors.load("routine.json").each("bursts", CadenceTest::checkBursts);
  }

  @Test
  void formerMembersRenewEarlyOnce() {
    start(48).getFirst().failed(rejection(429, ""));
    planAll();
    assertTrue(leases.stream().anyMatch(lease -> lease.intervalMillis() < PERIOD / 2));
    planAll();
    leases.forEach(lease -> assertInterval(lease, 4500, 4950));
  }

  @Test
  void rateLimitIsReportedOneTermAfterTheGroupsHaveEnded() {
    Cadence lease = start(2).getFirst();
    assertTrue(lease.failed(rejection(429, "")));
    now += TERM - 1;
    assertTrue(lease.failed(rejection(429, "")));
    now += 1;
    assertFalse(lease.failed(rejection(429, "")));
  }

  private void checkRejection(Rejection row) {
    try {
      Cadence first = start(row.count()).getFirst();
      assertEquals(row.quiet(), first.failed(rejection(row.status(), row.body())));
      planAll();
      assertEquals(row.dissolves(), groupSizes().size() > 1);
      start(1);
      assertBatchWait(row.dissolves() ? 0 : 250);
    } finally {
      closeAll(); // JUnit does not call it between dynamic tests
    }
  }

  private List<Cadence> start(int count) {
    return start(count, ENDPOINTS, TERM);
  }

  /** Returns leases that have all been renewed twice at the same moment. */
  private List<Cadence> start(int count, String endpoints, long term) {
    var started = Stream.generate(() -> new Cadence(config(endpoints, term))).limit(count).toList();
    leases.addAll(started);
    started.forEach(lease -> lease.plan(now, true));
    started.forEach(lease -> lease.plan(now, true));
    return started;
  }

  private Config config(String endpoints, long term) {
    return new Config(
        Election.builder("job-" + leases.size())
            .name("candidate")
            .endpoints(endpoints)
            .term(Duration.ofMillis(term))
            .clocks(() -> now, () -> now));
  }

  private void renewAtSharedAgent(int burst) {
    now = burst * PERIOD + 250;
    leases.forEach(lease -> lease.plan(burst * PERIOD, false));
  }

  private static void checkBursts(Vectors row) {
    var group = new RenewalGroup(TERM);
    for (Vectors step : row.rows("steps")) {
      long sent = step.number("sent");
      if (step.has("admits")) {
        assertEquals(step.flag("admits"), group.admits(sent));
      } else {
        assertEquals(step.flag("exceeds"), group.exceedsLimit(sent, step.flag("healthy")));
      }
    }
  }

  private void planAll() {
    leases.forEach(lease -> lease.plan(now, true));
  }

  private List<Long> groupSizes() {
    var sizes = leases.stream().collect(groupingBy(Cadence::intervalMillis, counting()));
    return sizes.values().stream().sorted().toList();
  }

  private void assertBatchWait(long millis) {
    leases.forEach(lease -> assertEquals(millis, lease.batchWaitMillis()));
  }

  private static void assertInterval(Cadence lease, long shortest, long longest) {
    long interval = lease.intervalMillis();
    assertTrue(shortest <= interval && interval <= longest, "interval: " + interval);
  }

  private static ElectionException rejection(int status, String body) {
    var endpoint = new Endpoint(URI.create("http://a"), "");
    return assertThrows(
        ElectionException.class, () -> Reply.decode(endpoint, "PATCH", status, body));
  }
}
