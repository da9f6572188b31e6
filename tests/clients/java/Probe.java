package electionagent.client;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.StringJoiner;

/** Reports the real clocks, timer and jitter. test_client_clocks.py describes the protocol. */
final class Probe {
  static String execute(String command) throws Exception {
    if (command.equals("clocks")) {
      return Clocks.SYSTEM.monotonic().getAsLong() + " " + Clocks.SYSTEM.boot().getAsLong();
    }
    if (command.equals("sleep")) {
      try (var resources = Resources.acquire()) {
        resources.schedule(() -> {}, 120).get();
        return "0";
      }
    }
    var jitter = Session.class.getDeclaredMethod("jitter", long.class);
    jitter.setAccessible(true);
    var values = new StringJoiner(" ");
    for (int i = 0; i < 200; i++) {
      values.add(jitter.invoke(null, 200).toString());
    }
    return values.toString();
  }

  public static void main(String[] args) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      System.out.println(execute(line));
    }
  }
}
