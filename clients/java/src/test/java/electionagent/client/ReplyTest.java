package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.URI;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

final class ReplyTest {
  @TestFactory
  Stream<DynamicTest> onlyTheResponseOfAnAgentCounts() {
    return Vectors.load("responses.json")
        .each("cases", row -> assertEquals(row.string("result"), decode(row)));
  }

  private static String decode(Vectors row) {
    var endpoint = new Endpoint(URI.create("http://localhost"), "");
    try {
      Reply.decode(endpoint, row.string("method"), (int) row.number("status"), row.string("body"));
      return "reply";
    } catch (NotLeaderException e) {
      return "ended";
    } catch (UnavailableException e) {
      return "unavailable";
    }
  }
}
