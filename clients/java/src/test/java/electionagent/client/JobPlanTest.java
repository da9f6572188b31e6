package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import electionagent.client.JobPlan.Decision;
import electionagent.client.JobPlan.Register;
import electionagent.client.JobPlan.Result;
import electionagent.client.JobPlan.Run;
import electionagent.client.JobPlan.Wait;
import java.time.Instant;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Runs job_decisions.json. clients/python/tests/test_job_decisions.py describes its format. */
final class JobPlanTest {
  private static final Vectors TABLE = Vectors.load("job_decisions.json");
  private final Map<Object, Object> members = new HashMap<>();
  private final Vectors rules = new Vectors(members);
  private JobPlan plan;
  private String stored;
  private Run run;

  @TestFactory
  Stream<DynamicTest> decisions() {
    return TABLE.each("cases", job -> {
      members.putAll(
          Map.of("schedule", "0 2 * * *", "host", "a", "attempts", 7, "overdue_after_ms", 0));
      members.putAll(job.members());
      plan = start(job.millis("added"), job.has("was_removed"));
      stored = null;
      job.rows("steps").forEach(this::take);
    });
  }

  private JobPlan start(long now, boolean wasRemoved) {
    long overdueAfter = rules.number("overdue_after_ms");
    return new JobPlan(schedule(), rules.string("host"), attempts(), now, overdueAfter, wasRemoved);
  }

  private JobSchedule schedule() {
    return new JobSchedule(rules.string("schedule"), null);
  }

  private int attempts() {
    return (int) rules.number("attempts");
  }

  private void take(Vectors step) {
    long now = step.millis("now");
    stored = step.has("record") ? text(step.members().get("record")) : stored;
    if (step.has("disrupted")) {
      plan.disrupted(now);
    } else if (step.has("change")) {
      members.putAll(step.object("change").members());
      plan.change(schedule(), attempts(), rules.number("overdue_after_ms"), now);
    } else if (step.has("refused")) {
      var error =
          assertThrows(IllegalStateException.class, () -> JobTrigger.requested("job", read(), now));
      assertTrue(error.getMessage().contains(step.string("refused")), error.getMessage());
    } else if (step.has("requested")) {
      expectChange(step, "requested", JobTrigger.requested("job", read(), now));
    } else if (step.has("retired")) {
      expectChange(step, "retired", JobRemoval.retired(read()));
    } else if (step.has("pause")) {
      assertEquals(step.number("pause"), plan.pause(now), step::toString);
    } else if (step.has("replaced")) {
      assertEquals(step.members().get("replaced"), JobPlan.isReplaced(run, read()), step::toString);
    } else if (step.has("finished")) {
      var result = Result.valueOf(step.string("result").toUpperCase(Locale.ROOT));
      String message = step.has("message") ? step.string("message") : "";
      var outcome = new JobPlan.Outcome(result, step.number("duration_ms"), message);
      JobRecord current = step.has("record") ? read() : run.record();
      expect(step, "finished", plan.finish(run, current, outcome, "a.1", now).orElse(null));
    } else if (step.has("error")) {
      var error = assertThrows(JobRecord.InvalidException.class, this::read, step::toString);
      assertTrue(error.getMessage().contains(step.string("error")), error.getMessage());
    } else if (step.has("wait")) {
      assertEquals(new Wait(step.millis("wait")), decide(step), step::toString);
    } else if (step.has("run")) {
      run = assertInstanceOf(Run.class, decide(step), step::toString);
      expect(step, "run", run.record());
    } else {
      var register = assertInstanceOf(Register.class, decide(step), step::toString);
      expect(step, "register", register.record());
    }
  }

  private Decision decide(Vectors step) {
    long now = step.millis("now");
    Decision restarted = start(now, false).decide(read(), now);
    if (!(restarted instanceof Register)) {
      boolean differs = restarted.getClass() != plan.decide(read(), now).getClass();
      assertEquals(step.has("needs_memory"), differs, () -> "after a restart: " + step);
    }
    return step.has("leader") ? plan.decideAsLeader(read(), now) : plan.decide(read(), now);
  }

  private JobRecord read() {
    return stored == null ? JobRecord.NONE : JobRecord.parse(stored);
  }

  private void expect(Vectors step, String member, JobRecord record) {
    stored = text(step.members().get(member));
    var actual = Optional.ofNullable(record).map(JobRecord::format).map(Json::parse);
    assertEquals(Optional.ofNullable(stored).map(Json::parse), actual, step.string("now"));
  }

  private void expectChange(Vectors step, String member, Optional<JobRecord> record) {
    String before = stored;
    expect(step, member, record.orElse(null));
    stored = record.isPresent() ? stored : before;
  }

  /** Returns the checkpoint that a value of the table stands for. */
  private static String text(Object value) {
    Object named = TABLE.object("records").members().get(value);
    Object record = named == null ? value : named;
    return record instanceof Map<?, ?> members ? Json.write(members) : (String) record;
  }

  @Test
  void damagedRecordIsAnErrorOrGivesSomeDecision() {
    var random = new Random(Vectors.SEED);
    var daily = new JobSchedule("0 2 * * *", null);
    long now = Instant.parse("2025-03-02T02:00:00Z").toEpochMilli();
    String[] damage = " 0 9 - \" { } [ ] , : . e Z \\ null 1e99".split(" ");
    var outcomes = new HashSet<Class<?>>();
    for (int round = 0; round < 300; round++) {
      var text = new StringBuilder(text("succeeded on 1"));
      int at = random.nextInt(text.length());
      text.replace(at, at + random.nextInt(4), damage[random.nextInt(damage.length)]);
      try {
        JobRecord record = JobRecord.parse(text.toString());
        outcomes.add(new JobPlan(daily, "a", 7, now - 1).decide(record, now).getClass());
      } catch (JobRecord.InvalidException e) {
        outcomes.add(e.getClass());
      }
    }
    assertTrue(outcomes.containsAll(List.of(Run.class, JobRecord.InvalidException.class)));
  }
}
