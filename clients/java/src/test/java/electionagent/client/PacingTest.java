package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.HashMap;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

final class PacingTest {
  private static final double ROUNDING = 1;

  @TestFactory
  Stream<DynamicTest> pacing() {
    return Vectors.load("pacing.json").each("cases", PacingTest::check);
  }

  @TestFactory
  Stream<DynamicTest> routineRenewals() {
    return Vectors.load("routine.json").each("cases", PacingTest::checkRoutine);
  }

  @TestFactory
  Stream<DynamicTest> batchWaits() {
    return Vectors.load("routine.json").each("waits", PacingTest::checkBatchWait);
  }

  @TestFactory
  Stream<DynamicTest> instantsOfGroups() {
    return Vectors.load("routine.json").each("groups", PacingTest::checkGroup);
  }

  @TestFactory
  Stream<DynamicTest> waitingRenewals() {
    return Vectors.load("waiting.json").each("cases", PacingTest::checkWaiting);
  }

  @Test
  void onlyTheFirstRepeatsAreImmediate() {
    Map.of(1, 0L, 3, 0L, 4, 250L, 1000, 250L)
        .forEach((repeats, pause) -> assertEquals(pause, Pacing.pauseAfterRepeatMillis(repeats)));
  }

  private static void checkWaiting(Vectors row) {
    var expected = new HashMap<String, Long>();
    if (row.has("fields")) {
      expected.put("retries", row.object("fields").number("retries"));
      expected.put("retry_interval", row.object("fields").number("retry_interval"));
    }
    assertEquals(
        expected,
        Pacing.waitingFields(row.number("term"), row.number("remaining"), row.flag("private")));
  }

  private static void checkRoutine(Vectors row) {
    long term = row.number("term");
    long remaining = row.number("remaining");
    assertEquals(
        row.flag("routine"),
        Pacing.isRoutine(term, remaining, row.number("latency"), row.number("failures")));
    assertEquals(row.number("interval"), Pacing.ownIntervalMillis(term, 1, 0));
  }

  private static void checkBatchWait(Vectors row) {
    long term = row.number("term");
    long wait = row.number("batch_wait");
    assertEquals(wait, Pacing.batchWaitMillis(term));
    assertEquals(row.number("shortest"), Pacing.ownIntervalMillis(term, 0, wait), ROUNDING);
    assertEquals(row.number("longest"), Pacing.ownIntervalMillis(term, 1, wait), ROUNDING);
  }

  private static void checkGroup(Vectors row) {
    int group = (int) row.number("group");
    long interval = Pacing.groupIntervalMillis(row.number("term"), group, row.number("sent"));
    assertEquals(row.number("interval"), interval, ROUNDING);
  }

  private static void check(Vectors row) {
    long timeout = row.number("timeout");
    long latency = row.number("latency");
    long firstCopy = row.has("first_copy") ? row.number("first_copy") : Pacing.NEVER;
    assertEquals(
        new Pacing(timeout, row.number("limit"), firstCopy, row.number("interval")),
        Pacing.of(row.string("method"), timeout, row.number("term"), latency, row.flag("private")));
  }
}
