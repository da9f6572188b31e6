package electionagent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

final class JobTimerTest {
  @Test
  void theTurnOfDueJobsIsTheirNextTimeButAtMostFiveMinutesAhead() {
    assertEquals(2_000, JobTimer.turnOf(new JobSchedule("@every 1s", null), 1_500));
    assertEquals(60_000, JobTimer.turnOf(new JobSchedule("@every 1m", null), 1_500));
    assertEquals(301_500, JobTimer.turnOf(new JobSchedule("@daily", null), 1_500));
    assertEquals(301_500, JobTimer.turnOf(null, 1_500));
  }
}
