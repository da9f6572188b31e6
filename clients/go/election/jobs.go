package election

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	defaultAttempts  = 7 // spans about an hour
	jobsCloseTimeout = 30 * time.Minute
	maxTimerSleep    = 10 * second // the wall clock can be set at any time
)

// JobFunc performs one run of a job. It must return once ctx is canceled. It must return an error
// if it stops early for a reason of its own, because nil counts as a success.
type JobFunc func(ctx context.Context, lease *Lease, scheduledAt time.Time) error

// JobsOptions configures [Jobs]. Every field is optional.
type JobsOptions struct {
	// Options apply to the election of each job. Name is also the host in the jobs' records.
	// Priority, Metadata, FailBackDelay, MinTenure and LockDelay must not be set.
	Options
	// AfterRun is called after each call of a job, before the resignation. Its error is only logged.
	AfterRun func(ctx context.Context) error
	// Now replaces the wall clock of the schedules in tests. Default: [time.Now].
	Now func() time.Time
}

// JobOptions configures one job. Every field is optional.
type JobOptions struct {
	// Zone is the time zone of a cron expression, such as "Europe/Berlin". Default: UTC.
	Zone string
	// Attempts is the maximum number of starts for one scheduled time. Default: 7.
	Attempts int
	// Timeout can end the process. It runs the function under [Lease.Watchdog].
	Timeout time.Duration
}

// JobsStatus describes the jobs in this process.
type JobsStatus struct {
	// Running reports whether Run or Supervise is active.
	Running bool
	// StoreReached reports whether the store has responded at least once, for a startup probe.
	StoreReached bool
	// Jobs has the state of each job, by name.
	Jobs map[string]JobStatus
}

// JobStatus describes one job in this process.
type JobStatus struct {
	// NextTime is the next scheduled time.
	NextTime time.Time
	// LastError is the most recent failure of a request or a run. Success does not clear it.
	LastError error
	// LastErrorTime is when LastError occurred.
	LastErrorTime time.Time
}

// Jobs completes each of its jobs once per scheduled time, on one of several processes. Each job
// has an election of its own. It is safe for concurrent use.
type Jobs struct {
	opts                     JobsOptions
	logger                   *slog.Logger
	stopTimeout              time.Duration   // for canceled runs
	closed, canceled         context.Context // no new run may start; the current runs must stop
	markClosed, markCanceled context.CancelFunc
	finished                 chan struct{}
	result                   error // set before finished is closed

	mu      sync.Mutex
	jobs    map[string]*job // constant once started is set
	started bool
}

// runKey marks the contexts of the runs of one Jobs.
type runKey struct{ jobs *Jobs }

// NewJobs validates the options. It does not contact an agent.
func NewJobs(opts JobsOptions) (*Jobs, error) {
	if opts.Priority != nil || opts.Metadata != "" || opts.FailBackDelay != 0 || opts.MinTenure != 0 || opts.LockDelay != 0 {
		return nil, fmt.Errorf("%w: options Priority, Metadata, FailBackDelay, MinTenure and LockDelay do not apply to jobs", ErrConfig)
	}
	priority := worstPriority
	opts.Priority = &priority
	if opts.Now == nil {
		opts.Now = time.Now
	}
	e, err := newElection("jobs", opts.Options)
	if err != nil {
		return nil, err
	}
	j := &Jobs{opts: opts, logger: e.opts.Logger, stopTimeout: e.closeTimeout(), finished: make(chan struct{}), jobs: map[string]*job{}}
	j.closed, j.markClosed = context.WithCancel(context.Background())
	j.canceled, j.markCanceled = context.WithCancel(context.Background())
	return j, nil
}

// Add adds a job, whose name is also that of its election. The schedule is a cron expression with
// five fields, a name such as "@daily", or an interval such as "@every 30s".
//
// Add returns [ErrConfig] for an invalid argument or a repeated name, and [ErrRunning] after Run or
// Supervise.
func (j *Jobs) Add(name, schedule string, function JobFunc, opts JobOptions) error {
	setDefault(&opts.Attempts, defaultAttempts)
	now := j.now()
	parsed, err := parseSchedule(schedule, opts.Zone, int64(now/second))
	switch {
	case err != nil:
		return fmt.Errorf("%w: invalid schedule for job %q: %w", ErrConfig, name, err)
	case function == nil:
		return fmt.Errorf("%w: job %q: the function must not be nil", ErrConfig, name)
	case opts.Attempts < 1:
		return fmt.Errorf("%w: job %q: the number of attempts must be at least 1, got %d", ErrConfig, name, opts.Attempts)
	case opts.Timeout < 0:
		return fmt.Errorf("%w: job %q: the timeout must be positive, got %v", ErrConfig, name, opts.Timeout)
	}
	e, err := New(name, j.opts.Options)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.started {
		return fmt.Errorf("%w; add every job before Run or Supervise", ErrRunning)
	}
	if j.jobs[name] != nil {
		return fmt.Errorf("%w: job %q has already been added", ErrConfig, name)
	}
	j.jobs[name] = &job{
		session: &session{opts: &e.opts, client: e.client, health: &e.health, failures: failureLog{opts: &e.opts}, forJob: true},
		owner:   j, plan: newPlan(parsed, e.opts.Name, opts.Attempts, now), function: function, timeout: opts.Timeout,
	}
	return nil
}

// Supervise runs the jobs in the background until [Jobs.Close]. Failures are logged and retried. An
// error, a panic and [runtime.Goexit] each fail the attempt.
//
// The only error is [ErrRunning].
func (j *Jobs) Supervise() error { return j.start(context.Background()) }

// Run is like [Jobs.Supervise], but returns only after the jobs are closed. Once ctx is done, it
// calls [Jobs.Close], which lets the current runs complete. It returns the error of Close, or else
// ctx.Err().
func (j *Jobs) Run(ctx context.Context) error {
	if ctx.Err() != nil {
		j.markClosed()
	}
	if err := j.start(ctx); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = j.Close() })()
	if <-j.finished; j.result != nil {
		return j.result
	}
	return ctx.Err()
}

// Close is [Jobs.Shutdown] with a timeout of 30 minutes. A job must call Shutdown instead, because
// Close would wait for that job.
func (j *Jobs) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), jobsCloseTimeout)
	defer cancel()
	return j.Shutdown(ctx)
}

// Shutdown starts no new run, and waits for the current runs without canceling them. Once ctx is
// done, it cancels them and waits about one more term. It returns [ErrCloseTimeout] if a run has not
// returned by then. Shutdown may be called more than once, and the earliest deadline applies.
//
// With the context of a run or of AfterRun, Shutdown does not wait, and has the timeout of Close.
func (j *Jobs) Shutdown(ctx context.Context) error {
	j.markClosed()
	if !j.isRunning() {
		return nil
	}
	if ctx.Value(runKey{j}) != nil {
		go func() { _ = j.Close() }()
		return nil
	}
	defer context.AfterFunc(ctx, j.markCanceled)()
	<-j.finished
	return j.result
}

// Status returns the state of the jobs in this process. It sends no request.
func (j *Jobs) Status() JobsStatus {
	status, now := JobsStatus{Running: j.isRunning(), Jobs: map[string]JobStatus{}}, j.now()
	j.mu.Lock()
	defer j.mu.Unlock()
	for name, job := range j.jobs {
		s := job.health.get()
		status.StoreReached = status.StoreReached || !s.LastContact.IsZero()
		status.Jobs[name] = JobStatus{job.time(job.plan.next(now)), s.LastError, s.LastErrorTime}
	}
	return status
}

func (j *Jobs) now() millis { return millis(j.opts.Now().UnixMilli()) }

func (j *Jobs) isRunning() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.started && !isClosed(j.finished)
}

// start passes the values of ctx to the runs, but not its cancellation.
func (j *Jobs) start(ctx context.Context) error {
	if j.closed.Err() != nil && ctx.Err() == nil {
		j.logger.Warn(closedMessage)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.started {
		j.started = true
		go j.serve(context.WithValue(context.WithoutCancel(ctx), runKey{j}, true))
	} else if !isClosed(j.finished) {
		return ErrRunning
	}
	return nil
}

func (j *Jobs) serve(ctx context.Context) {
	defer close(j.finished)
	shared.open()
	defer shared.close()
	ctx, cancelRuns := context.WithCancelCause(ctx)
	defer cancelRuns(nil)

	idle := j.checkUntilClosed(ctx)
	select {
	case <-idle:
	case <-j.canceled.Done():
		cancelRuns(ErrClosed)
		if sleep(idle, j.stopTimeout) {
			j.result = ErrCloseTimeout
			j.logger.Warn(closeTimeoutMessage)
		}
	}
}

// checkUntilClosed is the timer of all jobs. Its result is closed when the last check has ended.
func (j *Jobs) checkUntilClosed(ctx context.Context) <-chan struct{} {
	var checks sync.WaitGroup
	checked := make(chan *job, len(j.jobs))
	for j.closed.Err() == nil {
		now, wait := j.now(), maxTimerSleep
		for _, one := range j.jobs {
			switch {
			case one.checking:
			case one.checkedAt <= now && now < one.nextCheck: // the clock may have been set back
				wait = min(wait, one.nextCheck-now)
			default:
				one.checking = true
				checks.Add(1)
				go func(one *job) {
					defer checks.Done()
					one.check(ctx)
					checked <- one
				}(one)
			}
		}
		timer := time.NewTimer(time.Duration(wait) * time.Millisecond)
		select {
		case one := <-checked:
			one.checking = false
		case <-timer.C:
		case <-j.closed.Done():
		}
		timer.Stop()
	}
	idle := make(chan struct{})
	go func() {
		checks.Wait()
		close(idle)
	}()
	return idle
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
