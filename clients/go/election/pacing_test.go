package election

import (
	"maps"
	"testing"
	"time"
)

func TestPacing(t *testing.T) {
	type table struct {
		Cases map[string]struct {
			Method                                  string
			Private                                 bool
			Timeout, Term, Latency, Limit, Interval time.Duration
			FirstCopy                               time.Duration `json:"first_copy"`
		}
	}
	const ms = time.Millisecond
	for name, row := range nonEmpty(t, fromJSON[table](vectors("pacing.json")).Cases) {
		want := pacing{row.Limit * ms, row.FirstCopy * ms, row.Interval * ms}
		setDefault(&want.firstCopy, never)
		if got := pace(row.Method, row.Timeout*ms, row.Term*ms, row.Latency*ms, row.Private); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestWaitingRenewals(t *testing.T) {
	type table struct {
		Cases map[string]struct {
			Term, Remaining time.Duration
			Private         bool
			Fields          map[string]int64
		}
	}
	const ms = time.Millisecond
	isEqual := func(got any, want int64) bool { return got == want }
	for name, row := range nonEmpty(t, fromJSON[table](vectors("waiting.json")).Cases) {
		got := waitingFields(row.Term*ms, row.Remaining*ms, row.Private)
		if !maps.EqualFunc(got, row.Fields, isEqual) {
			t.Errorf("%s: got %v, want %v", name, got, row.Fields)
		}
	}
}

func TestRoutineRenewals(t *testing.T) {
	type table struct {
		Cases map[string]struct {
			Term, Remaining, Latency, Interval time.Duration
			Failures                           int
			Routine                            bool
		}
	}
	const ms = time.Millisecond
	for name, row := range nonEmpty(t, fromJSON[table](vectors("routine.json")).Cases) {
		routine := isRoutine(row.Term*ms, row.Remaining*ms, row.Latency*ms, row.Failures)
		if interval := ownInterval(row.Term*ms, 1, 0); routine != row.Routine || interval != row.Interval*ms {
			t.Errorf("%s: got %v and %v, want %v and %v", name, routine, interval, row.Routine, row.Interval*ms)
		}
	}
}

// isNear allows for a value of a table that is rounded to milliseconds.
func isNear(got, milliseconds time.Duration) bool {
	return (got - milliseconds*time.Millisecond).Abs() <= time.Millisecond
}

func TestBatchWaits(t *testing.T) {
	type table struct {
		Waits map[string]struct {
			Term, Shortest, Longest time.Duration
			BatchWait               time.Duration `json:"batch_wait"`
		}
	}
	const ms = time.Millisecond
	for name, row := range nonEmpty(t, fromJSON[table](vectors("routine.json")).Waits) {
		wait := batchWaitFor(row.Term * ms)
		shortest, longest := ownInterval(row.Term*ms, 0, wait), ownInterval(row.Term*ms, 1, wait)
		if wait != row.BatchWait*ms || !isNear(shortest, row.Shortest) || !isNear(longest, row.Longest) {
			t.Errorf("%s: got %v, and %v to %v", name, wait, shortest, longest)
		}
	}
}

func TestInstantsOfGroups(t *testing.T) {
	type table struct {
		Groups map[string]struct {
			Term, Sent, Interval time.Duration
			Group                int
		}
	}
	const ms = time.Millisecond
	for name, row := range nonEmpty(t, fromJSON[table](vectors("routine.json")).Groups) {
		if got := groupInterval(row.Term*ms, row.Group, row.Sent*ms); !isNear(got, row.Interval) {
			t.Errorf("%s: got %v, want %v", name, got, row.Interval*ms)
		}
	}
}
