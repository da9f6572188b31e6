package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"
)

var localOptions = Options{Endpoints: []string{localEndpoint}}

// everySecond returns jobs on local:// with one job, which has the name of the test.
func everySecond(t *testing.T, function JobFunc) *Jobs {
	t.Helper()
	jobs, err := NewJobs(JobsOptions{Options: localOptions})
	if err == nil {
		err = jobs.Add(t.Name(), "@every 1s", function, JobOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	return jobs
}

func lastResult(t *testing.T) string {
	t.Helper()
	local.mu.Lock()
	defer local.mu.Unlock()
	r, err := parseRecord(local.checkpoints["default/"+t.Name()])
	if err != nil {
		t.Fatal(err)
	}
	return r.attempt.result
}

func TestGoexitIsAFailureOfSupervisedWork(t *testing.T) {
	e, err := New(t.Name(), localOptions)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if err := e.Supervise(func(context.Context, *Lease) error { runtime.Goexit(); return nil }, nil); err != nil {
		t.Fatal(err)
	}
	s := e.Status()
	for ; s.Running && s.ConsecutiveFailures == 0; s = e.Status() {
		time.Sleep(10 * time.Millisecond)
	}
	if !s.Running || !strings.Contains(s.LastError.Error(), "Goexit") {
		t.Errorf("Status() = %+v, want a running election with a failure", s)
	}
}

func TestGoexitIsAFailureOfAJob(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var jobs *Jobs
	jobs = everySecond(t, func(ctx context.Context, _ *Lease, _ time.Time) error {
		defer runtime.Goexit()
		return jobs.Shutdown(ctx)
	})
	if err := jobs.Run(ctx); err != nil || lastResult(t) != "failed" {
		t.Errorf("Run() = %v with the result %q, want nil and failed", err, lastResult(t))
	}
}

func TestTheContextOfRunClosesTheJobsWithoutCancelingARun(t *testing.T) {
	type key struct{}
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), key{}, 1), time.Minute)
	defer cancel()
	var jobs *Jobs
	jobs = everySecond(t, func(ctx context.Context, _ *Lease, _ time.Time) error {
		cancel()
		<-jobs.closed.Done()
		if ctx.Value(key{}) == nil {
			t.Error("the run lacks the values of the context")
		}
		return ctx.Err()
	})
	if err := jobs.Run(ctx); !errors.Is(err, context.Canceled) || lastResult(t) != "succeeded" {
		t.Errorf("Run() = %v with the result %q, want context.Canceled and succeeded", err, lastResult(t))
	}
}

func TestRunFailsAfterAWatchdogEvenIfTheWorkReturnsNil(t *testing.T) {
	e, err := New(t.Name(), localOptions)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err = e.Run(ctx, func(ctx context.Context, lease *Lease) error {
		_ = lease.Watchdog(ctx, time.Millisecond, func(ctx context.Context) error { return idle(ctx, lease) })
		return nil
	})
	if !errors.Is(err, ErrWatchdog) {
		t.Errorf("Run() = %v, want ErrWatchdog", err)
	}
}

func TestAScheduleRejectsTheZoneOfTheProcess(t *testing.T) {
	if _, err := parseSchedule("@daily", "Local", 0); err == nil {
		t.Error("the zone Local was accepted, although it can differ between replicas")
	}
}

func TestTheCountdownOfAHoldOffIsLoggedOnce(t *testing.T) {
	for _, unit := range []string{"ms", "s"} { // PostgreSQL and Redis
		var output strings.Builder
		failures := failureLog{opts: &Options{Clock: systemClock(), Logger: slog.New(slog.NewTextHandler(&output, nil))}}
		for _, left := range []int{10, 9} {
			failures.failed(fmt.Errorf("hold-off; retry in %d %s", left, unit))
		}
		if text := output.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "retry in 10 "+unit) {
			t.Errorf("got the log %q, want only the first failure", text)
		}
	}
}

func TestAfterACancellationOnlyAFunctionThatCannotNoticeItSucceeds(t *testing.T) {
	background := context.Background()
	for name, row := range map[string]struct {
		use  func(context.Context, *Lease)
		want string
	}{
		"nothing":         {func(context.Context, *Lease) {}, "succeeded"},
		"Deadline":        {func(ctx context.Context, _ *Lease) { ctx.Deadline() }, "succeeded"},
		"LastSuccess":     {func(_ context.Context, l *Lease) { l.LastSuccess() }, "succeeded"},
		"Attempt":         {func(_ context.Context, l *Lease) { l.Attempt() }, "succeeded"},
		"Done":            {func(ctx context.Context, _ *Lease) { ctx.Done() }, "aborted"},
		"Err":             {func(ctx context.Context, _ *Lease) { _ = ctx.Err() }, "aborted"},
		"Value":           {func(ctx context.Context, _ *Lease) { ctx.Value(runKey{}) }, "aborted"},
		"FencingToken":    {func(_ context.Context, l *Lease) { l.FencingToken() }, "aborted"},
		"IsValid":         {func(_ context.Context, l *Lease) { l.IsValid() }, "aborted"},
		"Remaining":       {func(_ context.Context, l *Lease) { l.Remaining() }, "aborted"},
		"ReadCheckpoint":  {func(_ context.Context, l *Lease) { _, _ = l.ReadCheckpoint(background) }, "aborted"},
		"WriteCheckpoint": {func(_ context.Context, l *Lease) { _ = l.WriteCheckpoint(background, "x") }, "aborted"},
		"Watchdog":        {func(_ context.Context, l *Lease) { _ = l.Watchdog(background, 0, nil) }, "aborted"},
	} {
		for _, timeout := range []time.Duration{0, time.Hour} {
			lease := NewLease(background, 1)
			one := everySecond(t, func(ctx context.Context, view *Lease, _ time.Time) error {
				row.use(ctx, view)
				lease.cancel(ErrLost)
				return nil
			}).jobs[t.Name()]
			one.adoptChanges()
			one.adoptFunction()
			one.timeout = timeout
			run := jobRun{job: one, lease: lease, elapsed: systemClock().start(), returned: make(chan struct{})}
			if run.call(); run.outcome.result != row.want {
				t.Errorf("%s with the timeout %v: got %q, want %q", name, timeout, run.outcome.result, row.want)
			}
		}
	}
}
