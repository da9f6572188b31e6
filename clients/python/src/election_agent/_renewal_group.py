"""Finds out whether a shared agent and its proxies bear the bursts of a renewal group."""

import math

_BURST = 0.25  # renewals that are sent within this time belong to one burst
_START_STEPS = 12  # before the first admission, because the load is highest while processes start
_PAUSE_STEPS = 24  # without admissions after a failed or slow renewal


class RenewalGroup:
    """Times are those at which a renewal was sent. testdata/routine.json has the cases."""

    def __init__(self, term: float) -> None:
        self.size = 0
        self._step = term / 6  # about half of the time between two bursts
        self._next_admission = self._healthy = self._mixed = -math.inf
        self._unhealthy = math.inf
        self._n_mixed = 0  # consecutive bursts with both results

    def admits(self, sent: float) -> bool:
        """Admit at most two leases per burst, so that a limit is exceeded only slightly."""
        if self._next_admission == -math.inf:
            self._next_admission = sent + _START_STEPS * self._step
        if sent < self._next_admission:
            return False
        self._next_admission = max(self._next_admission + self._step, sent)
        return True

    def exceeds_limit(self, sent: float, is_healthy: bool) -> bool:
        """Record the renewal of a member or an applicant. Return whether bursts are too large.

        A limit affects some leases in every burst. An outage or a restart does so at most at its
        start and at its end.
        """
        if is_healthy:
            self._healthy = sent
        else:
            self._unhealthy, self._next_admission = sent, sent + _PAUSE_STEPS * self._step
        since_mixed = sent - self._mixed
        if abs(self._healthy - self._unhealthy) >= _BURST or since_mixed < self._step:
            return False
        self._mixed = sent
        self._n_mixed = self._n_mixed + 1 if since_mixed < 3 * self._step else 1
        return self._n_mixed > 2
