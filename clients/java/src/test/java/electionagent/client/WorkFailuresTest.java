package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

final class WorkFailuresTest {
  private static final Vectors TABLE = Vectors.load("failing_work.json");
  private long now;

  @TestFactory
  Stream<DynamicTest> failingWork() {
    return TABLE.each("cases", this::check);
  }

  private void check(Vectors scenario) {
    var options = Election.builder("work").endpoints("local://").clocks(() -> now, () -> now);
    options.term(Duration.ofMillis(TABLE.number("term_ms")));
    var work = new WorkFailures(new Config(options), scenario.flag("sharded"));
    for (Vectors step : scenario.rows("steps")) {
      now = step.number("at_ms");
      String event = step.string("event");
      if (event.equals("check")) {
        assertEquals(step.number("failures"), work.count(), step::toString);
        assertEquals(step.flag("yields"), work.yields(), step::toString);
      } else if (event.equals("began")) {
        work.began(step.string("election"));
      } else {
        long pause = work.ended(step.string("election"), event.equals("failed"));
        if (step.members().get("pause_ms") instanceof List<?> range) {
          assertTrue(pause >= ((Number) range.get(0)).longValue(), step::toString);
          assertTrue(pause <= ((Number) range.get(1)).longValue(), step::toString);
        }
      }
    }
  }
}
