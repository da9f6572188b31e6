package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const distantSchedule = "@every 8760h"

var kinds atomic.Int64

// Programs can use an unkeyed literal, and put Add in an interface.
var (
	_ = JobOptions{"UTC", 1, time.Second}

	_ interface {
		Add(string, string, JobFunc, JobOptions) error
	} = (*Jobs)(nil)
)

// changingJobs have a kind of their own, and a clock that is ahead by skew.
type changingJobs struct {
	*Jobs
	skew atomic.Int64
}

func newChangingJobs(t *testing.T, endpoint string) *changingJobs {
	j := &changingJobs{}
	opts := Options{Endpoints: []string{endpoint}, Kind: fmt.Sprint("changes-", kinds.Add(1)), Logger: slog.New(slog.DiscardHandler)}
	j.Jobs = must(NewJobs(JobsOptions{Options: opts, Now: func() time.Time { return time.Now().Add(time.Duration(j.skew.Load())) }}))
	t.Cleanup(func() { succeed(t, j.Close()) })
	return j
}

func (j *changingJobs) advance(d time.Duration) {
	j.skew.Add(int64(d))
	j.timer.wake()
}

func (j *changingJobs) stored(name string) record {
	local.mu.Lock()
	defer local.mu.Unlock()
	return must(parseRecord(local.checkpoints[j.opts.Kind+"/"+name]))
}

// waitFor evaluates the condition with the jobs' mutex.
func (j *changingJobs) waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		j.mu.Lock()
		isTrue := condition()
		j.mu.Unlock()
		if isTrue {
			return
		}
		if time.Since(began) > time.Minute {
			t.Fatal("timed out waiting for", what)
		}
	}
}

func doNothing(context.Context, *Lease, time.Time) error { return nil }

// gate returns a function that blocks until it is opened, at the latest when the test ends.
func gate(t *testing.T) (function JobFunc, started *atomic.Int64, open func()) {
	opened, open := context.WithCancel(t.Context())
	started = &atomic.Int64{}
	return func(context.Context, *Lease, time.Time) error {
		started.Add(1)
		<-opened.Done()
		return nil
	}, started, open
}

func TestJobsChangeFromManyGoroutinesWithoutOverlap(t *testing.T) {
	j := newChangingJobs(t, localEndpoint)
	var active [4]atomic.Int64
	var runs atomic.Int64
	var changers sync.WaitGroup
	change := func(step int) {
		index := step / 7 % len(active)
		name := fmt.Sprint("job-", index)
		function := func(context.Context, *Lease, time.Time) error {
			if active[index].Add(1) > 1 {
				t.Error("two runs overlap")
			}
			defer active[index].Add(-1)
			time.Sleep(time.Millisecond)
			runs.Add(1)
			return j.Put("from-a-job", distantSchedule, doNothing, JobOptions{Attempts: 1 + step%2})
		}
		switch step % 7 {
		case 0:
			_ = j.Remove(name)
		case 1:
			_ = j.Add(name, "@every 1s", function, JobOptions{})
		case 2:
			j.Status()
		case 3:
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_ = j.Trigger(ctx, name)
		case 4:
			j.advance(time.Second)
		default:
			if err := j.Put(name, fmt.Sprintf("@every %ds", 1+step%2), function, JobOptions{}); err != nil {
				t.Error(err)
			}
		}
	}
	for first := range 8 {
		changers.Go(func() {
			for step, began := first*5, time.Now(); runs.Load() < 200 && time.Since(began) < time.Minute; step++ {
				change(step)
				time.Sleep(time.Millisecond)
			}
		})
	}
	succeed(t, j.Supervise())
	changers.Wait()
	succeed(t, j.Close())
	if runs.Load() < 200 {
		t.Errorf("only %d runs have completed", runs.Load())
	}
	for step := range 7 { // after Close
		change(step)
	}
}

func TestARemovedJobIsFreedAfterItsLastCheck(t *testing.T) {
	const count = 3 * maxBusyChecks
	j := newChangingJobs(t, localEndpoint)
	succeed(t, j.Supervise())
	for number := range count {
		succeed(t, j.Add(fmt.Sprint(number), distantSchedule, doNothing, JobOptions{}))
	}
	isIdle := func() bool { return j.timer.checks+len(j.timer.due) == 0 && j.timer.untilNext(j.now()) > 0 }
	j.waitFor(t, "the registrations", isIdle)
	for number := range count {
		succeed(t, j.Remove(fmt.Sprint(number)))
	}
	j.waitFor(t, "the retirements", isIdle)
	j.advance(6 * time.Minute)
	j.waitFor(t, "the last checks", func() bool { return len(j.jobs)+len(j.timer.queue)+len(j.timer.due)+j.timer.busy == 0 })
	for number := range count {
		if !j.stored(fmt.Sprint(number)).forgotten {
			t.Fatalf("job %d is not retired", number)
		}
	}
	if !j.Status().StoreReached {
		t.Error("StoreReached has become false")
	}
}

func TestCloseRetiresMoreJobsThanCanBeCheckedAtOnce(t *testing.T) {
	const count = 3 * maxBusyChecks
	j := newChangingJobs(t, localEndpoint)
	for number := range count {
		local.mu.Lock()
		local.checkpoints[fmt.Sprint(j.opts.Kind, "/", number)] = record{dueAt: second}.format()
		local.mu.Unlock()
		succeed(t, j.Remove(fmt.Sprint(number)))
	}
	succeed(t, j.Supervise())
	succeed(t, j.Close())
	for number := range count {
		if !j.stored(fmt.Sprint(number)).forgotten {
			t.Fatalf("job %d is not retired", number)
		}
	}
}

func TestLongRunsDoNotKeepOtherJobsWaiting(t *testing.T) {
	const count = 2*maxBusyChecks + 1
	j := newChangingJobs(t, localEndpoint)
	function, started, _ := gate(t)
	for number := range count {
		succeed(t, j.Add(fmt.Sprint(number), "@every 1s", function, JobOptions{}))
	}
	succeed(t, j.Supervise())
	j.waitFor(t, "every run", func() bool { return started.Load() == count && j.timer.busy == 0 })
}

func TestASilentAgentDoesNotKeepOtherJobsWaiting(t *testing.T) {
	const count = maxBusyChecks + 1
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	j := newChangingJobs(t, silent.URL)
	for number := range count {
		succeed(t, j.Add(fmt.Sprint(number), distantSchedule, doNothing, JobOptions{}))
	}
	succeed(t, j.Supervise())
	j.waitFor(t, "more checks than the limit", func() bool { return j.timer.checks == count })
}

func TestAJobThatWaitsForASlotIsRetiredMeanwhile(t *testing.T) {
	j := newChangingJobs(t, localEndpoint)
	function, started, _ := gate(t)
	succeed(t, j.SetMaxRuns(1))
	succeed(t, j.Add("busy", "@every 1s", function, JobOptions{}))
	succeed(t, j.Supervise())
	j.waitFor(t, "the run", func() bool { return started.Load() == 1 })
	succeed(t, j.Add("waits", distantSchedule, function, JobOptions{}))
	succeed(t, j.Trigger(t.Context(), "waits"))
	j.waitFor(t, "the wait", func() bool { return j.jobs["waits"].checking && !j.jobs["waits"].stale && j.timer.busy == 0 })
	succeed(t, j.Remove("waits"))
	j.waitFor(t, "the retirement", func() bool { return j.stored("waits").forgotten })
}

func TestAnUnchangedOrInvalidPutCausesNoCheck(t *testing.T) {
	j := newChangingJobs(t, localEndpoint)
	succeed(t, j.AddWith("report", "@daily", doNothing, JobOptions{}, OverdueAfter(0), JobOption{}))
	one := j.jobs["report"]
	before := one.definition
	succeed(t, j.Put("report", "@daily", doNothing, JobOptions{Attempts: defaultAttempts}))
	for number, err := range []error{
		j.Add("report", "@daily", doNothing, JobOptions{}),
		j.Put("report", "@never", doNothing, JobOptions{}),
		j.Put("report", "@daily", nil, JobOptions{}),
		j.PutFunc("report", "@daily", nil, JobOptions{}),
		j.Put("report", "@daily", doNothing, JobOptions{}, OverdueAfter(time.Microsecond)),
		j.Put("report", "@daily", doNothing, JobOptions{}, OverdueAfter(maxOverdueAfter+1)),
		j.Put("", "@daily", doNothing, JobOptions{}),
		j.Remove(""),
		j.Trigger(t.Context(), ""),
	} {
		if !errors.Is(err, ErrConfig) {
			t.Errorf("call %d: got %v, want ErrConfig", number, err)
		}
	}
	if one.definition != before || len(one.changes) != 1 || len(j.jobs) != 1 {
		t.Errorf("got %d changes and %d jobs, want one of each", len(one.changes), len(j.jobs))
	}
}

func TestTriggerTellsABusyJobFromACancellation(t *testing.T) {
	j := newChangingJobs(t, localEndpoint)
	function, started, open := gate(t)
	succeed(t, j.Add("report", distantSchedule, function, JobOptions{}))
	time.AfterFunc(10*time.Millisecond, func() { _ = j.Run(context.Background()) })
	succeed(t, j.Trigger(t.Context(), "report"))
	j.waitFor(t, "the run", func() bool { return started.Load() == 1 })

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := j.Trigger(ctx, "report"); !errors.Is(err, ErrJobBusy) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrUnavailable) {
		t.Errorf("Trigger() = %v, want ErrJobBusy at the deadline", err)
	}
	ctx, cancel = context.WithTimeout(t.Context(), time.Hour)
	time.AfterFunc(10*time.Millisecond, cancel)
	if err := j.Trigger(ctx, "report"); !errors.Is(err, context.Canceled) {
		t.Errorf("Trigger() = %v, want context.Canceled", err)
	}
	if open(); j.stored("report").requestedAt > j.stored("report").attempt.period {
		t.Error("a failed call has requested a run")
	}
}

func TestTriggerReportsASilentAgentAsAnOutage(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := newChangingJobs(t, silent.URL).Trigger(ctx, "report"); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrJobBusy) {
		t.Errorf("Trigger() = %v, want ErrUnavailable", err)
	}
}

func TestTheJobWithTheNearestNextTimeIsCheckedFirst(t *testing.T) {
	j := newChangingJobs(t, localEndpoint)
	for _, schedule := range []string{"@every 8760h", "@every 1m", "@every 1s"} {
		succeed(t, j.Add(schedule, schedule, doNothing, JobOptions{}))
	}
	j.timer.advance(second, second)
	for _, want := range []string{"@every 1s", "@every 1m", "@every 8760h"} {
		if got := j.timer.pop().name; got != want {
			t.Errorf("checked %q, want %q", got, want)
		}
	}
}
