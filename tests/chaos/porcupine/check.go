package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// end follows the last response, and is also the state from then on. A call with an unknown outcome that never took effect is ordered
// after it. Letting such a call pass anywhere would double the search for each one.
type end struct{}

var model = porcupine.Model{
	Init: func() any { return election{} },
	Step: func(state, input, _ any) (bool, any) {
		e, isRunning := state.(election)
		if c, isCall := input.(call); isCall && isRunning {
			next, ok := e.step(c)
			return ok, next
		}
		return true, end{}
	},
}

func linearize(h history, deadline time.Time) porcupine.CheckResult {
	timeout := time.Until(deadline)
	if timeout <= 0 {
		return porcupine.Unknown
	}
	const never = math.MaxInt64
	operations := []porcupine.Operation{{Input: end{}, Call: never - 1, Return: never - 1}}
	for _, c := range h {
		if c.outcome != unknown {
			operations = append(operations, porcupine.Operation{Input: c, Call: int64(c.sent), Return: int64(c.received)})
		} else if c.mayChangeState() {
			operations = append(operations, porcupine.Operation{Input: c, Call: int64(c.sent), Return: never})
			if c.method == campaign {
				operations = append(operations, porcupine.Operation{Input: call{method: release, candidate: c.candidate}, Call: int64(c.sent), Return: never})
			}
		}
	}
	return porcupine.CheckOperationsTimeout(model, operations, timeout)
}

// findRevival describes a call that grants, renews, reports or uses a lease whose end was acknowledged before the call was sent.
func findRevival(h history) string {
	for _, first := range h {
		for _, later := range h {
			uses := later.outcome == succeeded && later.method != resign && first.acknowledgesEnd(later.lease)
			if first.precedes(later) && (uses || first.acknowledgesEnd(later.reported)) {
				return fmt.Sprintf("a lease is active after its end was acknowledged:\n  %v\n  %v\n", first, later)
			}
		}
	}
	return ""
}

type verdict struct {
	Anomalies []string `json:"anomalies,omitempty"` // those that are needed to explain the history
	Violation string   `json:"violation,omitempty"`
	Undecided bool     `json:"undecided,omitempty"` // the search, which is exponential at worst, timed out
}

func check(h history, accepted []anomaly, timeout time.Duration) (v verdict) {
	h = h.withDeletionLeases()
	deadline, revival, relaxed := time.Now().Add(timeout), findRevival(h), relax(h, accepted)
	switch found := linearize(relaxed, deadline); {
	case found == porcupine.Illegal:
		return verdict{Violation: revival + "not linearizable, even with only the calls marked *:" + format(h, shrink(relaxed, deadline))}
	case revival != "":
		return verdict{Violation: revival + "history:" + format(h, nil)}
	case found == porcupine.Unknown:
		return verdict{Undecided: true}
	}
	for i := len(accepted) - 1; i >= 0; i-- {
		if fewer := without(accepted, i); linearize(relax(h, fewer), deadline) == porcupine.Illegal {
			v.Anomalies = append(v.Anomalies, accepted[i].name)
		} else {
			accepted = fewer
		}
	}
	return v
}

// shrink removes the calls that change nothing and that the violation does not need.
func shrink(h history, deadline time.Time) history {
	for i := len(h) - 1; i >= 0; i-- {
		if !h[i].mayChangeState() && linearize(without(h, i), deadline) == porcupine.Illegal {
			h = without(h, i)
		}
	}
	return h
}

func without[T any](items []T, i int) []T {
	return slices.Concat(items[:i], items[i+1:])
}

func format(h, marked history) string {
	var text strings.Builder
	for _, c := range h {
		mark := " "
		if marked.has(func(m call) bool { return m.sent == c.sent }) {
			mark = "*"
		}
		fmt.Fprintf(&text, "\n%s %v", mark, c)
	}
	return text.String()
}
