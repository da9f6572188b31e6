package election

import (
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
