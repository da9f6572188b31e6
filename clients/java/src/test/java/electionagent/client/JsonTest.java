package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.math.BigDecimal;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.Test;

/** Property test and mutation fuzzer for the JSON parser. */
final class JsonTest {
  static final String SAMPLE =
      " {\"a\": [true, false, null, -1.5e3, {}], \"b\": \"\\u00e9\\n\\/\\\"\"}\n";

  /** Any exception other than IllegalArgumentException fails the run. */
  static boolean parses(String text) {
    try {
      return Json.parse(text) != null;
    } catch (IllegalArgumentException e) {
      return false;
    }
  }

  @Test
  void parsesOnlyValidText() {
    var items = Arrays.asList(true, false, null, new BigDecimal("-1.5e3"), Map.of());
    assertEquals(Map.of("a", items, "b", "é\n/\""), Json.parse(SAMPLE));
    var invalid = List.of("", "1,", "01", "[,1]", "[1 2]", "1}", "\"\n\"", "\"\\x\"",
        "\"\\u+123\"", "[".repeat(99999));
    for (String value : invalid) {
      assertFalse(parses("{\"a\":" + value + "}"), value);
    }
  }

  @Test
  void survivesRandomText() {
    var random = new Random(Vectors.SEED);
    for (int round = 3000; round > 0; round--) {
      int[] points =
          random.ints(random.nextInt(12), 0, random.nextBoolean() ? 128 : 0x110000).toArray();
      String text = new String(points, 0, points.length);
      assertEquals(Map.of(text, text), Json.parse(Json.write(Map.of(text, text))));
      assertFalse(parses(SAMPLE.substring(0, random.nextInt(SAMPLE.length() - 1))));
      var mutant = new StringBuilder(SAMPLE);
      for (int edits = random.nextInt(1, 4); edits > 0; edits--) {
        int at = random.nextInt(mutant.length());
        String character = "" + SAMPLE.charAt(random.nextInt(SAMPLE.length()));
        mutant.replace(at, at + random.nextInt(3), random.nextBoolean() ? text : character);
      }
      parses(mutant.toString());
    }
  }
}
