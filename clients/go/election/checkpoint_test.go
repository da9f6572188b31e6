package election

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestACheckpointIsCheckedBeforeItIsSent(t *testing.T) {
	table := fromJSON[struct {
		Writes []struct {
			Text, Error string
			Times       int
			Cut, Local  bool
		}
	}](vectors("checkpoints.json"))
	for _, row := range nonEmpty(t, table.Writes) {
		value := strings.Repeat(row.Text, row.Times)
		if row.Cut {
			value = value[:len(value)-1]
		}
		results := []error{checkCheckpoint(value, row.Local)}
		if !row.Local {
			results = append(results, NewLease(t.Context(), 1).WriteCheckpoint(t.Context(), value))
		}
		for _, err := range results {
			if (err == nil) != (row.Error == "") || err != nil && (!errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), row.Error)) {
				t.Errorf("%+v: got %v", row, err)
			}
		}
	}
}

func TestAConstructedLeaseKeepsTheLastValidValue(t *testing.T) {
	lease := NewLease(t.Context(), 1)
	succeed(t, lease.WriteCheckpoint(t.Context(), "valid"))
	_ = lease.WriteCheckpoint(t.Context(), "\x00")
	if got := must(lease.ReadCheckpoint(t.Context())); got != "valid" || lease.Attempt() != 1 {
		t.Errorf("got the checkpoint %q and the attempt %d", got, lease.Attempt())
	}
}

func TestAConstructedJobLeaseHasAnAttemptButNoCheckpoint(t *testing.T) {
	last := time.Unix(1000, 0)
	lease := NewJobLease(t.Context(), 42, last, 7)
	if lease.FencingToken() != 42 || !lease.LastSuccess().Equal(last) || lease.Attempt() != 7 || !lease.IsValid() {
		t.Errorf("got the token %d, the last success %v and the attempt %d", lease.FencingToken(), lease.LastSuccess(), lease.Attempt())
	}
	if err := lease.WriteCheckpoint(t.Context(), "x"); !errors.Is(err, ErrConfig) {
		t.Errorf("WriteCheckpoint() = %v, want ErrConfig", err)
	}
}

func TestSequenceNumbersIncreaseWhateverTheClockDoes(t *testing.T) {
	table := fromJSON[struct {
		Sequences []struct{ Last, Now, Next int64 }
	}](vectors("checkpoints.json"))
	for _, row := range nonEmpty(t, table.Sequences) {
		if got := sequenceAfter(row.Last, row.Now); got != row.Next {
			t.Errorf("%+v: got %d", row, got)
		}
	}
}
