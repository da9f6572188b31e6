package main

import "slices"

// An anomaly is a deviation from linearizability that src/store/redis/quorum/DESIGN.md lists.
// Its function returns the calls that replace c in the history.
type anomaly struct {
	name  string
	relax func(c call, others history) history
}

var anomalies = map[string][]anomaly{
	"linearizable": nil,
	"redis": {
		{"provisional grant", provisionalGrant},
		{"early rejection", earlyRejection(func(c call) bool { return c.method == handover && c.outcome == unknown })},
	},
	"redis-quorum": {
		{"repeated resignation", repeatedResignation},
		{"early rejection", earlyRejection(call.endsLease)},
		{"unconfirmed resignation", unconfirmedResignation},
		{"late checkpoint", lateCheckpoint},
		{"replaced token", replacedToken},
		{"provisional grant", provisionalGrant},
	},
}

// tolerance has the exceptions that the model makes for one call.
type tolerance struct {
	ending   []lease // the call can be rejected while one of these leases is current
	replaces []lease // the campaign can replace one of these leases, if it is the candidate's
	repeated bool    // the resignation can succeed after its lease has ended
	late     bool    // the write can take effect after its lease, until a later leader writes
}

// provisionalGrant: a campaign or handover that misses a node's reply rolls its lease back, and then fails or tries again. Other calls can
// see that lease in between. The model rejects the rollback once the lease has been granted or renewed.
func provisionalGrant(c call, others history) history {
	relaxed := history{c}
	var seen []lease
	for _, other := range others {
		l := other.reported
		if l.token == 0 || l.leader != c.candidate || l == c.reported || slices.Contains(seen, l) {
			continue
		}
		seen = append(seen, l)
		if !c.overlaps(other) {
			continue
		}
		attempt := call{method: c.method, lease: c.lease, candidate: c.candidate, outcome: unknown, sent: c.sent, tolerance: c.tolerance}
		undo := call{method: rollBack, lease: l, restored: c.lease, outcome: unknown, sent: c.sent}
		relaxed = append(relaxed, attempt, undo)
		if others.has(func(o call) bool { return o.method == resign && o.lease == c.lease }) {
			undo.restored = lease{}
			relaxed = append(relaxed, undo)
		}
	}
	return relaxed
}

// earlyRejection: a rival call has removed the lease from some nodes, so it appears to have ended. A rollback or repair can bring it back.
func earlyRejection(isRival func(call) bool) func(call, history) history {
	return func(c call, others history) history {
		switch {
		case c.outcome != rejected || c.method == campaign || c.method == readCheckpoint:
		case c.method == getLeader:
			c.ending = append(targets(c, others, isRival), pendingSuccessors(c, others, isRival)...)
		case c.method != resign:
			c.ending = targets(c, others, isRival)
		case slices.Contains(targets(c, others, isRival), c.lease):
			c.outcome = unknown // it still removes the lease from the nodes that it reaches
		}
		return history{c}
	}
}

// pendingSuccessors returns the new leases of unfinished handovers whose old lease was also resigned. The model must order such a handover
// before the resignation, although it may not have reached a majority yet.
func pendingSuccessors(c call, others history, isRival func(call) bool) (leases []lease) {
	for _, other := range others {
		resigns := func(o call) bool {
			return isRival(o) && o.method == resign && o.outcome == succeeded && o.lease == other.lease
		}
		if other.method == handover && other.overlaps(c) && others.has(resigns) {
			leases = append(leases, lease{other.candidate, other.reported.token})
		}
	}
	return leases
}

// replacedToken: a handover has taken a node from a lease with a bare majority. The leader's own campaign then claims a new token, and the
// handover fails.
func replacedToken(c call, others history) history {
	if c.method == campaign {
		c.replaces = targets(c, others, func(other call) bool { return other.method == handover && other.outcome != succeeded })
	}
	return history{c}
}

// repeatedResignation: a resignation succeeds if it finds the lease on any node, including one that the call that ended it has missed.
func repeatedResignation(c call, others history) history {
	c.repeated = c.method == resign && slices.Contains(targets(c, others, call.endsLease), c.lease) && c.outcome == succeeded
	return history{c}
}

// unconfirmedResignation: a lease is on a bare majority, and a resignation removes it from one node. A campaign then wins and repairs the
// other nodes, which reject the resignation before the first node has replied.
func unconfirmedResignation(c call, others history) history {
	mayElectSuccessor := func(o call) bool {
		return o.method == campaign && o.overlaps(c) && (o.outcome == unknown || o.acknowledgesEnd(c.lease))
	}
	if c.method == resign && c.outcome == rejected && others.has(mayElectSuccessor) {
		return history{c, {method: resign, lease: c.lease, outcome: unknown, sent: c.sent}}
	}
	return history{c}
}

// targets returns the leases of the rival calls that were sent before c returned. A rival's commands can be in flight after its response.
func targets(c call, others history, isRival func(call) bool) (leases []lease) {
	for _, other := range others {
		if isRival(other) && !c.precedes(other) {
			leases = append(leases, other.lease)
		}
	}
	return leases
}

// lateCheckpoint: a write reaches a minority during its lease, and a slower node or a read's repair completes it afterward.
func lateCheckpoint(c call, others history) history {
	if c.method == deleteIfVacant {
		c.late = c.outcome == unknown
		return history{c}
	}
	c.late = (c.method == writeCheckpoint || c.method == deleteAsLeader) && c.outcome != rejected &&
		!others.has(func(other call) bool { return other.precedes(c) && other.acknowledgesEnd(c.lease) })
	return history{c}
}

func relax(h history, accepted []anomaly) (relaxed history) {
	for i, c := range h {
		others := without(h, i)
		for _, a := range accepted {
			calls := a.relax(c, others)
			c, relaxed = calls[0], append(relaxed, calls[1:]...)
		}
		relaxed = append(relaxed, c)
	}
	return relaxed
}
