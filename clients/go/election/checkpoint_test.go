package election

import (
	"errors"
	"strings"
	"testing"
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
		err := checkCheckpoint(value, row.Local)
		if (err == nil) != (row.Error == "") || err != nil && (!errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), row.Error)) {
			t.Errorf("%+v: got %v", row, err)
		}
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
