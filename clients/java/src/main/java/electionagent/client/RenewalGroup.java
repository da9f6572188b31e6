package electionagent.client;

/**
 * Finds out whether a shared agent and its proxies bear the bursts of a renewal group. Times are
 * those at which a renewal was sent, in milliseconds. testdata/routine.json has the cases.
 */
final class RenewalGroup {
  private static final long BURST = 250; // renewals that are sent within this time are one burst
  // Before the first admission, because the load is highest while processes start.
  private static final int START_STEPS = 12;
  private static final int PAUSE_STEPS = 24; // without admissions after a failed or slow renewal
  private static final long LONG_AGO = Long.MIN_VALUE / 4;

  int size;
  private final long step; // about half of the time between two bursts
  private long nextAdmission = LONG_AGO;
  private long healthy = LONG_AGO;
  private long unhealthy = -LONG_AGO;
  private long mixed = LONG_AGO;
  private int mixedBursts; // consecutive ones with both results

  RenewalGroup(long term) {
    step = term / 6;
  }

  /** Admits at most two leases per burst, so that a limit is exceeded only slightly. */
  boolean admits(long sent) {
    if (nextAdmission == LONG_AGO) {
      nextAdmission = sent + START_STEPS * step;
    }
    if (sent < nextAdmission) {
      return false;
    }
    nextAdmission = Math.max(nextAdmission + step, sent);
    return true;
  }

  /**
   * Records the renewal of a member or an applicant, and returns whether the bursts are too large.
   * A limit affects some leases in every burst. An outage or a restart does so at most at its start
   * and at its end.
   */
  boolean exceedsLimit(long sent, boolean isHealthy) {
    if (isHealthy) {
      healthy = sent;
    } else {
      unhealthy = sent;
      nextAdmission = sent + PAUSE_STEPS * step;
    }
    long sinceMixed = sent - mixed;
    if (Math.abs(healthy - unhealthy) >= BURST || sinceMixed < step) {
      return false;
    }
    mixed = sent;
    mixedBursts = sinceMixed < 3 * step ? mixedBursts + 1 : 1;
    return mixedBursts > 2;
  }
}
