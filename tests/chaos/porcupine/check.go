package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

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

// isLinearizable has no timeout, so its result does not depend on the machine. The workload's limits keep the search short.
func isLinearizable(h history) bool {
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
	return porcupine.CheckOperations(model, operations)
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

// check returns the anomalies that are needed to explain the history, or else a description of its violation.
func check(h history, accepted []anomaly) (needed []string, violation string) {
	revival := findRevival(h)
	if relaxed := relax(h, accepted); !isLinearizable(relaxed) {
		return nil, revival + "not linearizable, even with only the calls marked *:" + format(h, shrink(relaxed))
	}
	if revival != "" {
		return nil, revival + "history:" + format(h, nil)
	}
	for i := len(accepted) - 1; i >= 0; i-- {
		if fewer := without(accepted, i); isLinearizable(relax(h, fewer)) {
			accepted = fewer
		} else {
			needed = append(needed, accepted[i].name)
		}
	}
	return needed, ""
}

// shrink removes the calls that change nothing and that the violation does not need.
func shrink(h history) history {
	for i := len(h) - 1; i >= 0; i-- {
		if !h[i].mayChangeState() && !isLinearizable(without(h, i)) {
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
