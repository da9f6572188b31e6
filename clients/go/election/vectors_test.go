package election

import (
	"encoding/json"
	"log/slog"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
)

// vectors reads a file of the test vectors that all client libraries share.
func vectors(name string) []byte {
	return must(os.ReadFile("../../testdata/" + name))
}

func fromJSON[T any](text []byte) T {
	var value T
	err := json.Unmarshal(text, &value)
	return must(value, err)
}

// nonEmpty returns a slice or map of vectors. Decoding leaves it empty if its JSON key is missing.
func nonEmpty[T any](t *testing.T, rows T) T {
	t.Helper()
	if reflect.ValueOf(rows).Len() == 0 {
		t.Fatal("no test vectors found")
	}
	return rows
}

type scheduleTable struct {
	Times, Stored, Days, Invalid []struct {
		Schedule, Zone, Text, Error string
		At, Latest, Next            time.Time
	}
}

func TestScheduledTimes(t *testing.T) {
	for _, row := range nonEmpty(t, fromJSON[scheduleTable](vectors("schedules.json")).Times) {
		at := row.At.Unix()
		s := must(parseSchedule(row.Schedule, row.Zone, at))
		if latest, next := time.Unix(s.latest(at), 0), time.Unix(s.next(at), 0); !latest.Equal(row.Latest) || !next.Equal(row.Next) {
			t.Errorf("got %v and %v, want %+v", latest.UTC(), next.UTC(), row)
		}
	}
}

func TestTheStoredTextOfASchedule(t *testing.T) {
	for _, row := range nonEmpty(t, fromJSON[scheduleTable](vectors("schedules.json")).Stored) {
		if s := must(parseSchedule(row.Schedule, row.Zone, time.Now().Unix())); s.text != row.Text {
			t.Errorf("got %q, want %q", s.text, row.Text)
		}
	}
}

func TestTwoDayFieldsCauseOneWarning(t *testing.T) {
	for _, row := range nonEmpty(t, fromJSON[scheduleTable](vectors("schedules.json")).Days) {
		mustMatch, next := must(parseSchedule(row.Schedule, "", row.At.Unix())).dayFieldsWarning(row.At.Unix())
		if got := strings.TrimSpace(mustMatch + " " + next); got != row.Text {
			t.Errorf("%q: got %q, want %q", row.Schedule, got, row.Text)
		}
		var output strings.Builder
		opts := localOptions
		opts.Logger = slog.New(slog.NewTextHandler(&output, nil))
		err := must(NewJobs(JobsOptions{Options: opts})).AddFunc("report", row.Schedule, func(_, _ time.Time) error { return nil }, JobOptions{})
		if err != nil || strings.Count(output.String(), dayFieldsMessage) != min(len(row.Text), 1) {
			t.Errorf("%q: got %v and the log %q", row.Schedule, err, output.String())
		}
	}
}

func TestAnInvalidScheduleIsRejectedWithItsCause(t *testing.T) {
	for _, row := range nonEmpty(t, fromJSON[scheduleTable](vectors("schedules.json")).Invalid) {
		if _, err := parseSchedule(row.Schedule, row.Zone, time.Now().Unix()); err == nil || !strings.Contains(err.Error(), row.Error) {
			t.Errorf("%q: got %v, want %q", row.Schedule, err, row.Error)
		}
	}
}

func TestShardKeys(t *testing.T) {
	for key, digest := range nonEmpty(t, fromJSON[struct{ Keys map[string]string }](vectors("shard_keys.json")).Keys) {
		for _, count := range []int{1, 7, 255} {
			if got, want := ShardOf(key, count), must(strconv.ParseInt(digest, 16, 64))%int64(count); int64(got) != want {
				t.Errorf("ShardOf(%q, %d) = %d, want %d", key, count, got, want)
			}
		}
	}
}

type failingWorkTable struct {
	Term  int64 `json:"term_ms"`
	Cases map[string]struct {
		Sharded bool
		Steps   []struct {
			At              int64   `json:"at_ms"`
			Pause           []int64 `json:"pause_ms"`
			Event, Election string
			Failures        int
			Yields          bool
		}
	}
}

func TestFailingWork(t *testing.T) {
	table := fromJSON[failingWorkTable](vectors("failing_work.json"))
	for title, c := range nonEmpty(t, table.Cases) {
		var now time.Duration
		clock := func() (time.Duration, time.Duration) { return now, now }
		work := newWorkFailures(&Options{Term: time.Duration(table.Term) * time.Millisecond, Clock: clock}, c.Sharded)
		for _, step := range c.Steps {
			now = time.Duration(step.At) * time.Millisecond
			switch step.Event {
			case "check":
				if work.count() != step.Failures || work.yields() != step.Yields {
					t.Errorf("%s: count() = %d, yields() = %v; want %+v", title, work.count(), work.yields(), step)
				}
			case "began":
				work.began(step.Election)
			default:
				pause := work.ended(step.Election, step.Event == "failed").Milliseconds()
				if step.Pause != nil && (pause < step.Pause[0] || pause > step.Pause[1]) {
					t.Errorf("%s: got a pause of %d ms, want %+v", title, pause, step)
				}
			}
		}
	}
}
