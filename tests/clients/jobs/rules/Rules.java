package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;

/** Prints scheduled times from the Java library. job_programs.py has the protocol. */
final class Rules {
  public static void main(String[] args) {
    var out = new PrintStream(System.out, true, UTF_8);
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    in.lines().forEach(line -> out.println(respond(line.split("\t", -1))));
  }

  private static String respond(String[] words) {
    long seconds = Long.parseLong(words[1]);
    try {
      var schedule = new JobSchedule(words[2], null);
      return schedule.latest(seconds) + "\t" + schedule.next(seconds);
    } catch (ConfigException e) {
      return "error\t" + e.getMessage();
    }
  }
}
