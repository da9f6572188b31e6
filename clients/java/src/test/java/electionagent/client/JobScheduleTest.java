package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

final class JobScheduleTest {
  private static final Vectors TABLE = Vectors.load("schedules.json");

  private static JobSchedule parse(Vectors row) {
    return new JobSchedule(row.string("schedule"), row.string("zone"));
  }

  @TestFactory
  Stream<DynamicTest> scheduledTimes() {
    return TABLE.each("times", row -> {
      long at = row.millis("at") / 1000;
      assertEquals(row.millis("latest") / 1000, parse(row).latest(at));
      assertEquals(row.millis("next") / 1000, parse(row).next(at));
    });
  }

  @TestFactory
  Stream<DynamicTest> storedText() {
    return TABLE.each("stored", row -> assertEquals(row.string("text"), parse(row).text));
  }

  @TestFactory
  Stream<DynamicTest> twoDayFieldsCauseWarning() {
    return TABLE.each("days", row -> {
      String rule = parse(row).mustMatch();
      String next = parse(row).nextTimes(row.millis("at") / 1000);
      assertEquals(row.string("text"), rule == null ? "" : rule + " " + next);
    });
  }

  @TestFactory
  Stream<DynamicTest> invalidScheduleIsRejectedWithItsCause() {
    return TABLE.each("invalid", row -> {
      var error = assertThrows(ConfigException.class, () -> parse(row).next(1_750_000_000));
      assertTrue(error.getMessage().contains(row.string("error")), error.getMessage());
    });
  }
}
