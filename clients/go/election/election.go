// Package election runs a function on one process at a time, using Election Agent.
//
// [Election.Run] calls the function while this process is the leader, and cancels its context
// before another process can be elected:
//
//	e, err := election.New("scheduler", election.Options{})
//	if err != nil {
//		return err
//	}
//	return e.Run(ctx, func(ctx context.Context, lease *election.Lease) error {
//		return schedule(ctx, lease.FencingToken())
//	})
//
// Inside a service, use [Election.Supervise], which runs in the background and survives failures
// of the work. For work on a schedule, use [Jobs]. For a lock that does not wait, use
// [Election.TryRun].
package election

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
	"unicode/utf8"
)

const (
	maxStartupWait      = 5 * time.Second
	closedMessage       = "not campaigning because close was called; create a new instance"
	closeTimeoutMessage = "close timed out; the lease is held until the work returns or the process exits"
)

// Errors that this package returns. Test for them with [errors.Is].
var (
	// ErrConfig means that an option is invalid, or that the agent rejected its value.
	ErrConfig = errors.New("election: invalid configuration")
	// ErrAuth means that the credentials or a certificate were rejected.
	ErrAuth = errors.New("election: access denied")
	// ErrUnavailable means that the agent or its store is unavailable. A retry may succeed.
	ErrUnavailable = errors.New("election: agent unavailable")
	// ErrNoLeader is returned by [Election.Leader] if the election is vacant.
	ErrNoLeader = errors.New("election: no leader")
	// ErrRunning means that an earlier call of Run or Supervise has not finished.
	ErrRunning = errors.New("election: already running")
	// ErrCloseTimeout means that the work has not returned yet. Its lease is still renewed.
	ErrCloseTimeout = errors.New("election: work did not stop in time")
)

// Work is the function that only the leader runs. It must return once ctx is canceled.
// [context.Cause] reports the reason.
type Work func(ctx context.Context, lease *Lease) error

// An Election is a candidate in one election. It is safe for concurrent use.
type Election struct {
	opts       Options
	client     *client
	lookups    *client // has its own connections, so that a burst of lookups cannot affect renewals
	health     health
	tries      tries
	closed     context.Context // done after Close
	markClosed context.CancelFunc

	mu      sync.Mutex
	running *candidate
}

// New validates the options and returns a candidate for the named election.
// It does not contact an agent.
func New(name string, opts Options) (*Election, error) {
	e, err := newElection(name, opts)
	if err == nil && e.opts.isLocal() {
		e.opts.warnAboutLimits(name, false)
	}
	return e, err
}

func newElection(name string, opts Options) (*Election, error) {
	hint := opts.endpointHint()
	if err := opts.resolve(name); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	client, err := newClient(name, &opts, &shared)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	client.hint = hint
	if !opts.isLocal() && !utf8.ValidString(opts.Metadata) {
		opts.Logger.Warn("metadata is not valid UTF-8; storing U+FFFD for each invalid byte")
	}
	e := &Election{opts: opts, client: client, lookups: client.withPool(&pool{users: 1})}
	e.health.work = newWorkFailures(&e.opts, false)
	e.closed, e.markClosed = context.WithCancel(context.Background())
	return e, nil
}

// Supervise campaigns in a new goroutine until [Election.Close], and calls work once each time
// this process becomes the leader. Either function may be nil.
//
// If the work returns nil, the lease is kept. If it returns an error, panics or calls
// [runtime.Goexit], the election logs that, resigns, backs off and campaigns again. When leadership
// ends, onStop is called after the work has returned and before the resignation. Rejected campaigns
// are logged and retried.
//
// The only error is [ErrRunning].
func (e *Election) Supervise(work Work, onStop func()) error {
	if work == nil {
		work = idle
	}
	if onStop == nil {
		onStop = func() {}
	}
	ctx, c, err := e.begin(context.Background())
	if err != nil {
		return err
	}
	go func() {
		if err := e.finish(c, func() error { return c.supervise(ctx, work, onStop) }); err != nil {
			e.opts.Logger.Error("election stopped", "error", err)
		}
	}()
	return nil
}

// Run calls work on this goroutine each time this process becomes the leader. When leadership
// ends, Run cancels the work, waits for it to return, and campaigns again.
//
// If the work returns while its lease is valid, Run resigns and returns the same result.
// Otherwise it returns ctx.Err() once ctx is done, or nil after [Election.Close]. If no agent
// accepts the first campaign, Run returns [ErrConfig] or [ErrAuth]. Later failures are retried.
func (e *Election) Run(ctx context.Context, work Work) error {
	runCtx, c, err := e.begin(ctx)
	if err == nil {
		err = e.finish(c, func() error { return c.run(runCtx, work) })
	}
	if err != nil {
		return err
	}
	return ctx.Err()
}

func idle(ctx context.Context, _ *Lease) error {
	<-ctx.Done()
	return nil
}

// begin registers a candidate, and returns the context that stops it. The caller must call finish.
func (e *Election) begin(ctx context.Context) (context.Context, *candidate, error) {
	if e.closed.Err() != nil {
		e.opts.Logger.Warn(closedMessage)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running != nil {
		return nil, nil, ErrRunning
	}
	ctx, stop := context.WithCancelCause(ctx)
	if e.closed.Err() != nil {
		stop(ErrClosed)
	}
	s := e.newSession()
	e.running = &candidate{opts: &e.opts, session: s, stop: stop, finished: make(chan struct{})}
	e.running.startup, s.decide = context.WithTimeout(ctx, maxStartupWait)
	shared.open()
	return ctx, e.running, nil
}

func (e *Election) newSession() *session {
	return &session{opts: &e.opts, client: e.client, health: &e.health, failures: failureLog{opts: &e.opts}}
}

// finish runs the candidate's loop, and unregisters the candidate even if the loop panics.
func (e *Election) finish(c *candidate, loop func() error) error {
	defer func() {
		c.stop(nil)
		shared.close()
		e.mu.Lock()
		defer e.mu.Unlock()
		e.running = nil
		close(c.finished)
	}()
	err := loop()
	if err != nil {
		e.health.recordError(err)
	}
	return err
}

func (e *Election) current() *candidate {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.running
}

func (e *Election) leadership() *leadership {
	if c := e.current(); c != nil {
		return c.leadership.Load()
	}
	return nil
}

// IsLeader reports whether this process holds a valid lease. It reads the clock on every call
// and sends no request.
func (e *Election) IsLeader() bool {
	l := e.leadership()
	return l != nil && l.lease.IsValid()
}

// IfLeader calls job now if this process is the leader. It returns whether the job was called,
// and the job's error. The job's context is canceled with ctx and when leadership ends. The
// election does not resign before the job returns. In the first 5 seconds of the election, IfLeader
// waits for the result of the first campaign, or until ctx is done. Use [Jobs] for scheduled work
// that must not be skipped.
func (e *Election) IfLeader(ctx context.Context, job Work) (bool, error) {
	if c := e.current(); c != nil {
		select {
		case <-c.startup.Done():
		case <-ctx.Done():
		}
	}
	l := e.leadership()
	if l == nil || !l.addJob() {
		return false, nil
	}
	defer l.jobs.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.lease.ctx, func() { cancel(context.Cause(l.lease.ctx)) })()
	return true, job(ctx, l.lease)
}

// Close is [Election.Shutdown] with a timeout of about one term.
func (e *Election) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), e.closeTimeout())
	defer cancel()
	if e.Shutdown(ctx) != nil {
		return ErrCloseTimeout
	}
	return nil
}

func (e *Election) closeTimeout() time.Duration {
	return e.opts.Term + time.Duration(len(e.client.endpoints)+1)*e.opts.resignTimeout()
}

// Shutdown cancels the work, and waits until it has returned and the election has resigned. If
// ctx is done first, Shutdown returns an error that wraps [ErrCloseTimeout] and ctx.Err(), and
// the lease is still renewed until the work returns. Shutdown may be called more than once, but
// not from the work, onStop or a job, because it would wait for itself. All of this also applies to
// the calls of [Election.TryRun].
func (e *Election) Shutdown(ctx context.Context) error {
	e.markClosed()
	e.lookups.pool.close()
	pending := e.tries.close()
	if c := e.current(); c != nil {
		c.stop(ErrClosed)
		pending = append(pending, c.finished)
	}
	if len(pending) > 0 && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrCloseTimeout, ctx.Err())
	}
	for _, finished := range pending {
		select {
		case <-finished:
		case <-ctx.Done():
			e.opts.Logger.Warn(closeTimeoutMessage)
			return fmt.Errorf("%w: %w", ErrCloseTimeout, ctx.Err())
		}
	}
	return nil
}
