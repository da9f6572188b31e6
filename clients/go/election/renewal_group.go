package election

import "time"

const (
	burstLength = 250 * time.Millisecond // renewals that are sent within this time belong to one burst
	startSteps  = 12                     // before the first admission, because the load is highest while processes start
	pauseSteps  = 24                     // without admissions after a failed or slow renewal
	longAgo     = -never / 4
)

// A renewalGroup finds out whether a shared agent and its proxies bear the bursts of its members.
// Times are those at which a renewal was sent. testdata/routine.json has the cases.
type renewalGroup struct {
	size int
	step time.Duration // about half of the time between two bursts

	nextAdmission, healthy, unhealthy, mixed time.Duration

	nMixed int // consecutive bursts with both results
}

func newRenewalGroup(term time.Duration) renewalGroup {
	return renewalGroup{step: term / 6, nextAdmission: longAgo, healthy: longAgo, unhealthy: -longAgo, mixed: longAgo}
}

// admits admits at most two leases per burst, so that a limit is exceeded only slightly.
func (g *renewalGroup) admits(sent time.Duration) bool {
	if g.nextAdmission == longAgo {
		g.nextAdmission = sent + startSteps*g.step
	}
	if sent < g.nextAdmission {
		return false
	}
	g.nextAdmission = max(g.nextAdmission+g.step, sent)
	return true
}

// exceedsLimit records the renewal of a member or an applicant, and reports whether the bursts are too large.
// A limit affects some leases in every burst. An outage or a restart does so at most at its start and at its end.
func (g *renewalGroup) exceedsLimit(sent time.Duration, isHealthy bool) bool {
	if isHealthy {
		g.healthy = sent
	} else {
		g.unhealthy, g.nextAdmission = sent, sent+pauseSteps*g.step
	}
	sinceMixed := sent - g.mixed
	if (g.healthy-g.unhealthy).Abs() >= burstLength || sinceMixed < g.step {
		return false
	}
	g.mixed = sent
	if sinceMixed >= 3*g.step {
		g.nMixed = 0
	}
	g.nMixed++
	return g.nMixed > 2
}
