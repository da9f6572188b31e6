package electionagent.client;

import java.util.ArrayDeque;
import java.util.Queue;

/**
 * Passes the calls of add, put and remove for one name to its checks, so that a plan never changes
 * during a run. This class is thread-safe.
 */
final class JobChanges {
  private final Queue<JobDefinition> pending = new ArrayDeque<>(1); // not yet in the plan
  private volatile JobDefinition latest;
  private volatile JobRemoval removal;
  private JobPlan plan;
  private boolean wasRemoved;

  /** Returns null if the job is removed. */
  JobDefinition latest() {
    return latest;
  }

  /** Returns null unless the job is removed. */
  JobRemoval removal() {
    return removal;
  }

  synchronized void put(JobDefinition definition) {
    pending.add(definition);
    latest = definition;
    removal = null;
  }

  /** Replaces only the task, which needs no check. */
  synchronized void setCode(JobCall.Code code) {
    latest = latest.with(code);
  }

  synchronized void remove(long now) {
    removal = new JobRemoval(now);
    latest = null;
    pending.clear();
    plan = null;
    wasRemoved = true;
  }

  /** Applies the pending definitions, and returns the plan, or null if the job is removed. */
  synchronized JobPlan adopt(String host) {
    for (; !pending.isEmpty(); pending.remove()) { // a full heap must not lose a definition
      JobDefinition next = pending.element();
      int attempts = next.rules().attempts();
      long overdueAfter = next.rules().overdueAfterMillis();
      if (plan == null) {
        plan =
            new JobPlan(next.schedule(), host, attempts, next.addedAt(), overdueAfter, wasRemoved);
      } else {
        plan.change(next.schedule(), attempts, overdueAfter, next.addedAt());
      }
    }
    return plan;
  }

  /** Returns the code for a run, or null if the job has changed since the last adoption. */
  synchronized JobCall.Code code() {
    return latest != null && pending.isEmpty() ? latest.code() : null;
  }
}
