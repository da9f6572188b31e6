package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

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
    Runnable check = () -> Limits.requireCheckpoint(value, row.flag("local"));
    if (row.string("error").isEmpty()) {
      check.run();
    } else {
      String message = assertThrows(ConfigException.class, check::run).getMessage();
      assertTrue(message.contains(row.string("error")), message);
    }
  }

  private static void checkSequence(Vectors row) {
    long next = Checkpoint.sequenceAfter(row.number("last"), row.number("now"));
    assertEquals(row.number("next"), next);
  }
}
