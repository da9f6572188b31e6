package electionagent.client;

/** The reason why the work must stop. */
public enum CancelReason {
  /** The application closed the election or canceled the lease. */
  CLOSED,
  /** A preferred candidate is waiting. */
  PREEMPTED,
  /** The lease was not renewed in time. At most the grace period remains. */
  EXPIRING,
  /** The agent rejected a renewal. */
  LOST
}
