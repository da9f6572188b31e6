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
package election

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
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
	// ErrRunning means that an earlier call of Run or Start has not finished.
	ErrRunning = errors.New("election: already running")
	// ErrCloseTimeout is returned by [Election.Close] if the work does not return in time.
	ErrCloseTimeout = errors.New("election: work did not stop within one term")
)

const lookupTimeout = 5 * time.Second

// Work is the function that only the leader runs. It must return once ctx is canceled.
// [context.Cause] reports the reason.
type Work func(ctx context.Context, lease *Lease) error

// Leader describes the leader of an election, as reported by an agent.
type Leader struct {
	Name         string
	FencingToken int64
	Metadata     string
}

// An Election is a candidate in one election. It is safe for concurrent use.
type Election struct {
	opts    Options
	client  *client
	lookups *client // separate, so that renewals never wait on a pool of dead connections

	mu      sync.Mutex
	closed  bool
	running *candidate
}

// New validates the options and returns a candidate for the named election.
// It does not contact an agent.
func New(name string, opts Options) (*Election, error) {
	if err := opts.resolve(name); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	client, err := newClient(name, &opts)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return &Election{opts: opts, client: client, lookups: client.clone()}, nil
}

// Run calls work on this goroutine each time this process becomes the leader. When leadership
// ends, Run cancels the work, waits for it to return, and campaigns again.
//
// If the work returns while its lease is valid, Run resigns and returns the same result.
// Otherwise it returns ctx.Err() once ctx is done, or nil after [Election.Close]. If the first
// campaign is rejected, Run returns [ErrConfig] or [ErrAuth]. Later failures are retried.
func (e *Election) Run(ctx context.Context, work Work) error {
	runCtx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	c := &candidate{opts: &e.opts, client: e.client, stop: stop, finished: make(chan struct{})}
	if err := e.begin(c); err != nil {
		return err
	}
	defer e.end(c)
	if err := c.run(runCtx, work); err != nil {
		return err
	}
	return ctx.Err()
}

func (e *Election) begin(c *candidate) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running != nil {
		return ErrRunning
	}
	if e.closed {
		c.stop(ErrClosed)
	}
	e.running = c
	return nil
}

func (e *Election) end(c *candidate) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.running = nil
	close(c.finished)
}

// Start calls [Election.Run] in a new goroutine and sends the result on the returned channel,
// which the caller may ignore. An error is also logged. If work is nil, the election only holds
// the lease, for use with [Election.IsLeader].
func (e *Election) Start(work Work) <-chan error {
	if work == nil {
		work = func(ctx context.Context, _ *Lease) error {
			<-ctx.Done()
			return nil
		}
	}
	result := make(chan error, 1)
	go func() {
		defer close(result)
		err := e.Run(context.Background(), work)
		if err != nil {
			e.opts.Logger.Error("election stopped", "error", err)
		}
		result <- err
	}()
	return result
}

// IsLeader reports whether this process holds a valid lease. It reads the clock on every call
// and sends no request.
func (e *Election) IsLeader() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running == nil {
		return false
	}
	lease := e.running.lease.Load()
	return lease != nil && lease.IsValid()
}

// Leader requests the current leader from an agent. It returns [ErrNoLeader] if there is none.
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	var failures []error
	for range e.lookups.urls {
		index := e.lookups.current.Load()
		r, err := e.lookups.call(ctx, http.MethodGet, nil, lookupTimeout)
		switch {
		case err == nil:
			return Leader{Name: r.Leader, FencingToken: r.Token, Metadata: r.Metadata}, nil
		case errors.Is(err, ErrLost):
			return Leader{}, ErrNoLeader
		case !errors.Is(err, ErrUnavailable):
			e.lookups.skip(index) // ctx may always end before a frozen agent times out
			return Leader{}, err
		}
		failures = append(failures, err)
	}
	return Leader{}, errors.Join(failures...)
}

// Close cancels the work, waits about one term at most for it to return, and resigns.
// It may be called more than once, but not from the work itself, which should return instead.
func (e *Election) Close() error {
	defer e.client.transport.CloseIdleConnections()
	defer e.lookups.transport.CloseIdleConnections()
	e.mu.Lock()
	e.closed = true
	c := e.running
	e.mu.Unlock()
	if c == nil {
		return nil
	}
	c.stop(ErrClosed)
	attempts := time.Duration(len(e.client.urls) + 1)
	if sleep(c.finished, e.opts.Term+attempts*c.resignTimeout()) {
		return ErrCloseTimeout
	}
	return nil
}
