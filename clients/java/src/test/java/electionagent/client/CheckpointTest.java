package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.function.Executable;

final class CheckpointTest {
  @TestFactory
  Stream<DynamicTest> valueIsCheckedBeforeItIsSent() {
    return Vectors.load("checkpoints.json").each("writes", CheckpointTest::checkValue);
  }

  @TestFactory
  Stream<DynamicTest> sequenceNumbersIncreaseWhateverTheClockDoes() {
    return Vectors.load("checkpoints.json").each("sequences", CheckpointTest::checkSequence);
  }

  private static void checkValue(Vectors row) {
    String whole = row.string("text").repeat((int) row.number("times"));
    String value = row.flag("cut") ? whole.substring(0, whole.length() - 1) : whole;
    expect(row, () -> Limits.requireCheckpoint(value, row.flag("local")));
    if (!row.flag("local")) {
      expect(row, () -> new Lease(1).writeCheckpoint(value));
    }
  }

  private static void expect(Vectors row, Executable check) {
    if (row.string("error").isEmpty()) {
      assertDoesNotThrow(check);
    } else {
      String message = assertThrows(ConfigException.class, check).getMessage();
      assertTrue(message.contains(row.string("error")), message);
    }
  }

  private static void checkSequence(Vectors row) {
    long next = Checkpoint.sequenceAfter(row.number("last"), row.number("now"));
    assertEquals(row.number("next"), next);
  }
}
