package election

import "strings"

const pausePrefix = "electctl/pause@"

// A drain is the state of recognizing that an operator has ended a run's lease with a drain
// (clients/DESIGN.md, "Jobs").
type drain int

const (
	noDrain        drain = iota
	drainSuspected       // the agent also reports another leader's lease as a conflict
	drainConfirmed
)

func (d drain) afterRejection(code string) drain {
	if d == noDrain && code == "HELD" {
		return drainSuspected
	}
	return d
}

// afterRead relies on the fact that only a drain rejects a lease that the store still has.
func (d drain) afterRead(election reply, leader string, token int64) drain {
	if d != noDrain && election.Leader == leader && election.Token == token {
		return drainConfirmed
	}
	// A pause drains a run only if it finds no record, and must not cause a second run.
	if d == drainConfirmed && !strings.HasPrefix(successorOf(token, election), pausePrefix) {
		return drainConfirmed
	}
	return noDrain
}

func successorOf(token int64, election reply) string {
	for _, event := range election.Events {
		if event.Token > token {
			return event.Leader
		}
	}
	return ""
}
