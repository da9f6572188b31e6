package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.Test;

final class JobCommandsTest {
  private final List<String> commanded = new ArrayList<>();
  private long now;
  private final Config config =
      new Config(Election.builder("jobs").endpoints("local://").clocks(() -> now, () -> now));
  private final JobCommands commands = new JobCommands(config, commanded::add, () -> {});

  private static String event(String action, String job, String leader) {
    String data = Json.write(Map.of("action", action, "election", job, "leader", leader));
    return "event: " + action + "\r\ndata: " + data + "\r\n\r\n";
  }

  @Test
  void reportsOnlyTheEndsOfCommandsDespiteDamageAndSplitLines() {
    var random = new Random(Vectors.SEED);
    var reader = commands.reader();
    byte[] noise = new byte[10_000];
    random.nextBytes(noise);
    reader.accept(noise);
    String text =
        "\n: keepalive\ndata: [\ndata: {\"action\": 1}\n"
            + event("resigned", "x".repeat(70_000), "electctl/jobs.1")
            + event("elected", "early", "electctl/jobs.1")
            + event("resigned", "run", "web.1")
            + event("resigned", "café", "electctl/jobs.1")
            + event("resigned", "host", "web.trigger.example.0123456789ab")
            + event("resigned", "triggered", "web.trigger.0123456789ab")
            + event("expired", "killed", "electctl/jobs.2");
    for (byte value : text.getBytes(UTF_8)) {
      reader.accept(new byte[] {value});
    }
    assertEquals(List.of("café", "triggered", "killed"), commanded);
    assertFalse(commands.takeRecheck());
  }

  @Test
  void reconnectionsCauseOneCheckOfAllJobsPerMinute() {
    for (boolean expected : List.of(true, true, false)) { // the first is not a reconnection
      commands.reader().accept(event("complete", "", "").getBytes(UTF_8));
      assertEquals(expected, commands.takeRecheck());
    }
    now += 60_000;
    assertTrue(commands.takeRecheck());
    now += 60_000;
    assertFalse(commands.takeRecheck());
  }
}
