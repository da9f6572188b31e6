package election

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

const jobsCloseTimeout = 30 * time.Minute

// JobFunc performs one run of a job. It must return once ctx is canceled. It must return an error
// if it stops early for a reason of its own, because nil counts as a success.
//
// After a cancellation, nil is a success only if the function could not notice it: if it has called
// no method of ctx but Deadline, and no method of the lease but [Lease.LastSuccess] and
// [Lease.Attempt].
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
	// Without any job, a response to the event stream counts.
	StoreReached bool
	// Jobs has the state of each job that has not been removed, by name.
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
	observer                 *client         // of the kind's elections
	stopTimeout              time.Duration   // for canceled runs
	closed, canceled         context.Context // no new run may start; the current runs must stop
	markClosed, markCanceled context.CancelFunc
	finished                 chan struct{}
	result                   error // set before finished is closed

	// Shared, because a job that waits for a slot or a retry sends no request during an outage.
	disruptedAt atomic.Int64

	mu           sync.Mutex
	jobs         map[string]*job // also the removed ones, until they are retired
	timer        jobTimer
	hasObserved  bool // the event stream has had a snapshot, or the store is local
	storeReached bool

	started       bool          // the fields below are constant once this is set
	slots         chan struct{} // has an element for each run; nil without a limit
	errorMessages bool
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
	j.timer.changed = make(chan struct{}, 1)
	j.observer = e.client.withPath("/elections/" + url.PathEscape(e.opts.Kind))
	j.closed, j.markClosed = context.WithCancel(context.Background())
	j.canceled, j.markCanceled = context.WithCancel(context.Background())
	return j, nil
}

// SetMaxRuns limits the runs that are in progress at a time. A job that waits holds no lease.
//
// It returns [ErrConfig] for a limit below 1, and [ErrRunning] after Run or Supervise.
func (j *Jobs) SetMaxRuns(limit int) error {
	if limit < 1 {
		return fmt.Errorf("%w: the maximum number of runs must be at least 1, got %d", ErrConfig, limit)
	}
	return j.configure(func() { j.slots = make(chan struct{}, limit) })
}

// SetErrorMessages selects whether a job's record has the first line of an error's message, and
// not only its type. It returns [ErrRunning] after Run or Supervise.
func (j *Jobs) SetErrorMessages(store bool) error {
	return j.configure(func() { j.errorMessages = store })
}

func (j *Jobs) configure(change func()) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.started {
		return fmt.Errorf("%w; set every option before Run or Supervise", ErrRunning)
	}
	change()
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
// returned by then. Shutdown may be called more than once, and the earliest deadline applies. It
// tries once more to store each retirement that [Jobs.Remove] has left pending.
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
	schedules := map[string]*schedule{}
	j.mu.Lock()
	for name, one := range j.jobs {
		s := one.health.get()
		j.storeReached = j.storeReached || !s.LastContact.IsZero()
		if one.definition != nil {
			schedules[name] = one.definition.rules.schedule
			status.Jobs[name] = JobStatus{LastError: s.LastError, LastErrorTime: s.LastErrorTime}
		}
	}
	j.storeReached = j.storeReached || (j.hasObserved && len(j.jobs) == 0)
	status.StoreReached = j.storeReached
	j.mu.Unlock()
	for name, s := range schedules { // without the mutex, which the checks need
		one := status.Jobs[name]
		one.NextTime = time.Unix(s.next(int64(now/second)), 0).In(s.zone)
		status.Jobs[name] = one
	}
	return status
}

func (j *Jobs) now() millis { return millis(j.opts.Now().UnixMilli()) }

func (j *Jobs) requestFailed(err error) {
	if errorIs(err, ErrUnavailable) {
		j.disruptedAt.Store(int64(j.now()))
	}
}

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
		j.started, j.hasObserved = true, j.observer.opts.isLocal()
		go j.serve(context.WithValue(context.WithoutCancel(ctx), runKey{j}, true))
	} else if !isClosed(j.finished) {
		return ErrRunning
	}
	return nil
}
