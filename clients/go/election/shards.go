package election

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const maxShards = 256

// ShardWork is the function that only the owner of a shard runs. It must return once ctx is
// canceled. [context.Cause] reports the reason.
type ShardWork func(ctx context.Context, shard int, lease *Lease) error

// ShardOf returns the shard of a key, from 0 to count-1. Every client library gives the same
// result: the first four bytes of the key's SHA-256, as a big-endian unsigned integer, modulo the
// count. It panics unless the count is between 1 and 256.
func ShardOf(key string, count int) int {
	if err := checkRange("count", count, 1, maxShards); err != nil {
		panic(err)
	}
	digest := sha256.Sum256([]byte(key))
	return int(binary.BigEndian.Uint32(digest[:]) % uint32(count))
}

// Shards is a member of a group that spreads numbered shards evenly over its running processes.
// Each shard is an election. It is safe for concurrent use.
type Shards struct {
	group   group
	client  *client
	lookups []*client // for each shard; they share connections that renewals do not use
	health  health

	mu      sync.Mutex
	running *member
	closed  atomic.Bool
}

// NewShards validates the options and returns a member of the named group, which has 1 to 256
// shards. It does not contact an agent. Priority must be nil. FailBackDelay is how long a member
// waits before a running shard moves to it. It defaults to one term, and a negative value disables it.
func NewShards(name string, count int, opts Options) (*Shards, error) {
	if err := checkRange("count", count, 1, maxShards); err != nil {
		return nil, err
	}
	if opts.Priority != nil {
		return nil, fmt.Errorf("%w: option Priority does not apply to shards", ErrConfig)
	}
	opts.Priority = new(int)
	setDefault(&opts.Logger, slog.Default())
	e, err := newElection(name, opts)
	if err != nil {
		return nil, err
	}
	s := &Shards{group: group{name: name, count: count, opts: e.opts, logger: opts.Logger}}
	setDefault(&s.group.opts.FailBackDelay, e.opts.Term)
	s.group.opts.FailBackDelay = max(s.group.opts.FailBackDelay, 0)
	if e.opts.isLocal() {
		s.group.opts.warnAboutLimits(name, true)
	}
	s.health.work = newWorkFailures(&s.group.opts, true)
	s.client = s.group.clientFor(e.client, "groups", name)
	for shard := range count {
		s.lookups = append(s.lookups, s.group.clientFor(e.lookups, "election", s.group.shardElection(shard)))
	}
	return s, nil
}

// Supervise joins the group in a new goroutine until [Shards.Close], and calls work for each
// shard that this process gains. Either function may be nil.
//
// If the work returns nil, the shard is kept. If it returns an error or panics, that is logged,
// and only that shard is released and retried. onStop is called after a shard's work has returned
// and before the shard is released. Rejected requests are logged and retried.
//
// The only error is [ErrRunning].
func (s *Shards) Supervise(work ShardWork, onStop func(shard int)) error {
	if work == nil {
		work = func(context.Context, int, *Lease) error { return nil }
	}
	if onStop == nil {
		onStop = func(int) {}
	}
	ctx, m, err := s.begin(context.Background())
	if err != nil {
		return err
	}
	m.lead = func(ctx context.Context, shard int, c *candidate) error {
		return c.supervise(ctx, m.bind(work, shard), func() { onStop(shard) })
	}
	go func() {
		if err := s.finish(ctx, m, true); err != nil {
			s.group.opts.Logger.Error("election stopped", "error", err)
		}
	}()
	return nil
}

// Run joins the group, and calls work in a new goroutine for each shard that this process gains.
//
// If the work returns while its lease is valid, Run stops all shards, leaves the group and returns
// the same result. A panic in the work is raised again in Run, after the same steps. Otherwise Run
// returns ctx.Err() once ctx is done, or nil after [Shards.Close]. If no agent accepts the first
// requests, Run returns [ErrConfig] or [ErrAuth]. Later failures are retried.
func (s *Shards) Run(ctx context.Context, work ShardWork) error {
	runCtx, m, err := s.begin(ctx)
	if err != nil {
		return err
	}
	m.lead = func(ctx context.Context, shard int, c *candidate) error {
		bound := m.bind(work, shard)
		return catchPanic(func() error {
			return c.run(ctx, func(ctx context.Context, lease *Lease) error {
				if err := bound(ctx, lease); err != nil || !lease.IsValid() {
					return err
				}
				return errWorkReturned
			})
		})
	}
	err = s.finish(runCtx, m, false)
	if p := (*panicError)(nil); errorAs(err, &p) && p.value != nil {
		panic(fmt.Sprintf("%v\n\n%s", p.value, p.stack))
	}
	if err != nil {
		return err
	}
	return ctx.Err()
}

// begin registers a member, and returns the context that stops it. The caller must call finish.
func (s *Shards) begin(ctx context.Context) (context.Context, *member, error) {
	if s.closed.Load() {
		s.group.opts.Logger.Warn(closedMessage)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running != nil {
		return nil, nil, ErrRunning
	}
	ctx, stop := context.WithCancelCause(ctx)
	if s.closed.Load() {
		stop(ErrClosed)
	}
	opts := &s.group.opts
	s.running = &member{
		membership: &membership{
			opts:       opts,
			client:     s.client,
			health:     &s.health,
			failures:   failureLog{opts: opts},
			group:      &s.group,
			mismatches: failureLog{opts: opts},
		},
		stop:       stop,
		finished:   make(chan struct{}),
		candidates: map[int]*candidate{},
	}
	shared.open()
	return ctx, s.running, nil
}

func (s *Shards) finish(ctx context.Context, m *member, retryRejections bool) error {
	err := m.run(ctx, retryRejections)
	if errorIs(err, errWorkReturned) {
		err = nil
	} else if err != nil {
		s.health.recordError(err)
	}
	shared.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = nil
	close(m.finished)
	return err
}

func (s *Shards) current() *member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running
}

// Held returns the shards for which this process holds a valid lease, in ascending order. It reads
// the clock on every call and sends no request.
func (s *Shards) Held() []int {
	if m := s.current(); m != nil {
		return m.held()
	}
	return nil
}

// Status returns the state for health checks. Leading reports whether any shard is held.
func (s *Shards) Status() Status {
	status := s.health.get()
	status.Running, status.Leading = s.current() != nil, len(s.Held()) > 0
	return status
}

// Owner requests the owner of a shard from an agent. It returns [ErrNoLeader] if there is none.
func (s *Shards) Owner(ctx context.Context, shard int) (Leader, error) {
	if err := checkRange("shard", shard, 0, s.group.count-1); err != nil {
		return Leader{}, err
	}
	return (&Election{lookups: s.lookups[shard]}).Leader(ctx)
}

// Close is [Shards.Shutdown] with a timeout of about one term.
func (s *Shards) Close() error {
	resignations := 2 * time.Duration(len(s.client.endpoints)+1) * s.group.opts.resignTimeout()
	ctx, cancel := context.WithTimeout(context.Background(), s.group.opts.Term+resignations)
	defer cancel()
	if s.Shutdown(ctx) != nil {
		return ErrCloseTimeout
	}
	return nil
}

// Shutdown leaves the group, cancels all work, and waits until every shard has been released. If
// ctx is done first, Shutdown returns an error that wraps [ErrCloseTimeout] and ctx.Err(), and each
// lease is still renewed until its work returns. Shutdown may be called more than once, but not
// from the work or onStop, because it would wait for itself.
func (s *Shards) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.closed.Store(true)
	m := s.running
	s.mu.Unlock()
	s.lookups[0].pool.close()
	if m == nil {
		return nil
	}
	m.stop(ErrClosed)
	if ctx.Err() == nil {
		select {
		case <-m.finished:
			return nil
		case <-ctx.Done():
			s.group.opts.Logger.Warn(closeTimeoutMessage)
		}
	}
	return fmt.Errorf("%w: %w", ErrCloseTimeout, ctx.Err())
}

func checkRange(name string, value, low, high int) error {
	if value < low || value > high {
		return fmt.Errorf("%w: %s: must be between %d and %d, got %d", ErrConfig, name, low, high, value)
	}
	return nil
}
