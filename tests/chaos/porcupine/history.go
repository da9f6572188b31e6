package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

type method string

const (
	campaign        method = "campaign"
	renew           method = "renew"
	resign          method = "resign"
	handover        method = "handover"
	getLeader       method = "get-leader"
	writeCheckpoint method = "write-checkpoint"
	readCheckpoint  method = "read-checkpoint"
	deleteAsLeader  method = "delete-as-leader"
	deleteIfVacant  method = "delete-if-vacant"

	// The checker adds these steps of an agent to a history, with an unknown outcome.
	release  method = "release" // of a grant that could not be delivered to the candidate
	rollBack method = "roll-back"
)

type outcome string

const (
	succeeded outcome = "succeeded"
	rejected  outcome = "rejected" // NOT_FOUND, HELD or a lost campaign
	unknown   outcome = "unknown"  // the call can take effect at any later time, or never
)

type lease struct {
	leader string
	token  uint64
}

func (l lease) String() string {
	if l.token == 0 {
		return l.leader
	}
	return fmt.Sprintf("%s/%d", l.leader, l.token)
}

// isOfDeletion reports whether an agent holds the lease for a call of deleteIfVacant.
func (l lease) isOfDeletion() bool {
	return strings.HasPrefix(l.leader, "election-agent/deleting.")
}

// A call is one request and its response.
type call struct {
	method    method
	lease     lease  // the lease that a renewal, resignation, handover, write or deletion requires
	candidate string // of a campaign or handover
	value     string // the checkpoint that was written or read

	outcome  outcome
	reported lease // the lease that the response grants, renews or reports
	status   int   // HTTP status, or 0 without a response

	agent          int
	sent, received time.Duration

	restored lease // by a rollback
	tolerance
}

func (c call) String() string {
	return fmt.Sprintf("%7.1f %7.1f ms, agent %d: %s %v -> %s (%d) %v", c.sent.Seconds()*1000, c.received.Seconds()*1000, c.agent, c.method,
		slices.DeleteFunc([]string{c.lease.String(), c.candidate, c.value}, func(s string) bool { return s == "" }),
		c.outcome, c.status, c.reported)
}

// mayChangeState is false for a renewal, because no lease expires within a history.
func (c call) mayChangeState() bool {
	return c.outcome != rejected && c.method != renew && c.method != getLeader && c.method != readCheckpoint
}

func (c call) endsLease() bool {
	return c.method == resign || c.method == handover
}

// delivers reports whether the response entitles the leader of c.reported to act.
func (c call) delivers() bool {
	return c.outcome == succeeded && (c.method == campaign || c.method == renew || c.method == handover)
}

func (c call) acknowledgesEnd(l lease) bool {
	return l.token != 0 && ((c.delivers() && c.reported.token > l.token) || (c.endsLease() && c.outcome == succeeded && c.lease == l))
}

func (c call) precedes(other call) bool {
	return c.outcome != unknown && c.received < other.sent
}

func (c call) overlaps(other call) bool {
	return !c.precedes(other) && !other.precedes(c)
}

// A history has the calls for one election, which starts without a leader or checkpoint.
type history []call

func (h history) has(condition func(call) bool) bool {
	return slices.ContainsFunc(h, condition)
}

// withDeletionLeases adds the start and the end of each lease that an agent held for a deletion, if a call has seen it.
func (h history) withDeletionLeases() history {
	first := slices.IndexFunc(h, func(c call) bool { return c.method == deleteIfVacant })
	if first < 0 {
		return h
	}
	var added history
	for _, c := range h {
		l := c.reported
		if !l.isOfDeletion() || added.has(func(o call) bool { return o.lease == l }) {
			continue
		}
		if !added.has(func(o call) bool { return o.candidate == l.leader }) {
			added = append(added, call{method: campaign, candidate: l.leader, outcome: unknown, sent: h[first].sent})
		}
		added = append(added, call{method: resign, lease: l, outcome: unknown, sent: h[first].sent})
	}
	return append(slices.Clone(h), added...)
}
