package electionagent.client;

import static java.lang.Long.parseLong;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.Locale;

/** Calls the schedule and the decisions of the Java library. job_programs.py has the protocol. */
final class Rules {
  private static JobPlan plan;
  private static JobPlan.Run run;
  private static WorkFailures work;
  private static long clock;

  public static void main(String[] args) {
    var out = new PrintStream(System.out, true, UTF_8);
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    in.lines().forEach(line -> out.println(respond(line.split("\t", -1))));
  }

  private static String respond(String[] words) {
    long now = parseLong(words[1]);
    clock = now;
    try {
      return switch (words[0]) {
        case "times" -> times(now, new JobSchedule(words[2], null));
        case "add" -> add(now, words);
        case "decide" -> decide(now, words[2]);
        case "finish" -> finish(now, words);
        case "pause" -> "pause\t" + plan.pause(now);
        case "supervise" -> supervise(words);
        case "began" -> {
          work.began(words[2]);
          yield "ok";
        }
        case "failed", "returned" -> "" + work.ended(words[2], words[0].equals("failed"));
        case "failures" -> work.count() + (work.yields() ? "\tyields" : "\tpreempts");
        default -> throw new IllegalArgumentException(words[0]);
      };
    } catch (ConfigException | JobRecord.InvalidException e) {
      return "error\t" + e.getMessage();
    }
  }

  private static String supervise(String[] words) {
    var options = Election.builder("work").endpoints("local://").clocks(() -> clock, () -> clock);
    options.term(Duration.ofMillis(parseLong(words[2])));
    work = new WorkFailures(new Config(options), words[3].equals("shards"));
    return "ok";
  }

  private static String times(long seconds, JobSchedule schedule) {
    return schedule.latest(seconds) + "\t" + schedule.next(seconds);
  }

  private static String add(long now, String[] words) {
    var schedule = new JobSchedule(words[2], words[3].isEmpty() ? null : words[3]);
    plan = new JobPlan(schedule, words[4], Integer.parseInt(words[5]), now);
    return "added\t" + schedule.text;
  }

  private static String decide(long now, String text) {
    var decision = plan.decide(text.isEmpty() ? JobRecord.NONE : JobRecord.parse(text), now);
    if (decision instanceof JobPlan.Wait wait) {
      return "wait\t" + wait.until();
    } else if (decision instanceof JobPlan.Register register) {
      return "register\t" + register.record().format();
    }
    run = (JobPlan.Run) decision;
    return "run\t" + run.record().format();
  }

  private static String finish(long now, String[] words) {
    var result = JobPlan.Result.valueOf(words[2].toUpperCase(Locale.ROOT));
    return "finished\t" + plan.finish(run, result, parseLong(words[3]), words[4], now).format();
  }
}
