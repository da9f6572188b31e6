package electionagent.client;

import java.time.Duration;

/** One call of add or put. */
record JobDefinition(Rules rules, JobSchedule schedule, JobCall.Code code, long addedAt) {
  /**
   * Everything but the task, as the application has passed it. The zone and the timeout can be
   * null, and 0 selects the default deadline.
   */
  record Rules(
      String schedule, String zone, int attempts, Duration timeout, long overdueAfterMillis) {}

  JobDefinition with(JobCall.Code other) {
    return new JobDefinition(rules, schedule, other, addedAt);
  }
}
