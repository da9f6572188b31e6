package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

final class DrainTest {
  private static final Vectors TABLE = Vectors.load("drains.json");

  @TestFactory
  Stream<DynamicTest> onlyDrainsKeepTheRunnerFromCampaigning() {
    return TABLE.each("cases", row -> assertEquals(row.string("state"), stateAfter(row)));
  }

  private static String stateAfter(Vectors row) {
    Vectors elections = TABLE.object("elections");
    Drain drain = Drain.NONE;
    for (Object element : (List<?>) row.members().get("steps")) {
      String step = (String) element;
      if (elections.has(step)) {
        drain = drain.afterRead(new Reply(elections.object(step).members()), "a", 7);
      } else {
        drain = step.equals("renewed") ? Drain.NONE : drain.afterRejection(step);
      }
    }
    return drain.name().toLowerCase(Locale.ROOT);
  }
}
