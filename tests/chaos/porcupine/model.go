package main

import "slices"

// election is the sequential specification of one election whose leases do not expire.
type election struct {
	lease      lease  // after a grant with an unknown outcome, its token is 0 until a call shows it
	delivered  bool   // a response has granted or renewed the lease
	highest    uint64 // the highest token so far
	earlier    uint64 // the highest token before this lease
	checkpoint string
	writer     uint64 // the token under which the checkpoint was written
}

// ledBy reports whether l can be the current lease, and returns the state in which it is.
func (e election) ledBy(l lease) (election, bool) {
	if e.lease == (lease{leader: l.leader}) && l.token > e.highest {
		e.lease, e.highest = l, l.token
	}
	return e, e.lease == l && l.leader != "" && l.token != 0
}

// step reports whether c can take effect in this state, and returns the next state.
func (e election) step(c call) (election, bool) {
	if c.outcome == rejected {
		return e.reject(c)
	}
	e, ok := e.apply(c)
	e.delivered = e.delivered || c.delivers()
	return e, ok
}

func (e election) apply(c call) (election, bool) {
	switch c.method {
	case getLeader:
		return e.ledBy(c.reported)
	case readCheckpoint:
		return e, e.checkpoint == c.value
	case campaign:
		replaces := e.lease.leader == c.candidate && e.lease != c.reported && slices.Contains(c.replaces, e.lease)
		if e.lease.leader == "" || replaces {
			return e.grant(c)
		}
		e, leads := e.ledBy(c.reported)
		return e, leads && c.reported.leader == c.candidate
	case deleteIfVacant:
		ok := e.lease.leader == "" || e.lease.isOfDeletion()
		if e.checkpoint = ""; ok {
			e.writer = e.highest + 1
		}
		return e, ok || c.late
	case release:
		// Releasing a grant that no call has seen equals omitting it, and would only multiply the search.
		return e.vacated(), e.lease.leader == c.candidate && e.lease.token != 0 && !e.delivered
	}
	e, ok := e.ledBy(c.lease)
	switch c.method {
	case renew:
		ok = ok && c.reported == c.lease
	case resign:
		if ok {
			return e.vacated(), true
		}
		ok = c.repeated
	case handover:
		if ok {
			return e.grant(c)
		}
	case writeCheckpoint, deleteAsLeader:
		ok = ok || (c.late && c.lease.token >= e.writer)
		e.checkpoint, e.writer = c.value, c.lease.token
	case rollBack:
		ok = ok && !e.delivered
		e.lease, e.highest = c.restored, e.earlier
	}
	return e, ok
}

func (e election) vacated() election {
	e.lease, e.delivered = lease{}, false
	return e
}

func (e election) grant(c call) (election, bool) {
	e.lease, e.delivered, e.earlier = lease{leader: c.candidate}, false, e.highest
	if c.outcome == unknown {
		return e, true
	}
	return e.ledBy(c.reported)
}

func (e election) reject(c call) (election, bool) {
	if slices.Contains(c.ending, e.lease) {
		return e, true
	}
	switch c.method {
	case getLeader:
		return e, e.lease.leader == ""
	case readCheckpoint:
		return e, e.checkpoint == ""
	case deleteIfVacant:
		return e, true // the leader can be another deletion, whose lease no call has seen
	case campaign:
		e, leads := e.ledBy(c.reported)
		return e, leads && c.reported.leader != c.candidate
	}
	return e, e.lease != c.lease
}
