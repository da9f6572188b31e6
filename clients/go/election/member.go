package election

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// errWorkReturned reports that the work of a shard returned nil while its lease was valid.
var errWorkReturned = errors.New("election: work returned")

// A member runs one candidate for each assigned shard, for one call of Run or Supervise.
type member struct {
	membership *membership
	lead       func(ctx context.Context, shard int, c *candidate) error // an error stops the member
	stop       context.CancelCauseFunc
	finished   chan struct{}
	accepted   atomic.Bool // a shard has been led, so later rejections are retried
	goroutines sync.WaitGroup

	mu         sync.Mutex
	assigned   []int
	candidates map[int]*candidate
	outcome    error
}

// run returns the first error of a shard or of the membership, or nil once ctx is done.
func (m *member) run(ctx context.Context, retryRejections bool) error {
	apply := func(assigned []int) { m.apply(ctx, assigned) }
	suspend := func() { m.stopCandidates(ErrClosed) }
	if err := m.membership.follow(ctx, retryRejections, apply, suspend); err != nil {
		m.end(err)
	}
	// Leave first, so that the successors are already waiting, unless there is an outage.
	stopWork := func() { m.stopCandidates(context.Cause(ctx)) }
	m.membership.leave(ctx, stopWork)
	stopWork()
	m.goroutines.Wait()
	return m.outcome
}

func (m *member) end(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.outcome == nil {
		m.outcome = err
	}
	m.stop(ErrClosed)
}

func (m *member) stopCandidates(cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.assigned = nil
	for _, c := range m.candidates {
		c.stop(cause)
	}
}

func (m *member) apply(ctx context.Context, assigned []int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.assigned = assigned
	for shard, c := range m.candidates {
		c.setRetiring(!slices.Contains(assigned, shard))
	}
	for _, shard := range assigned {
		if shard >= 0 && shard < m.membership.group.count && m.candidates[shard] == nil {
			m.start(ctx, shard)
		}
	}
}

// start runs a candidate, and then another if the shard is still assigned. The caller holds mu.
func (m *member) start(ctx context.Context, shard int) {
	s := m.membership.sessionFor(m.membership.group.shardElection(shard))
	s.accepted = m.accepted.Load()
	// The work continues until the member has left the group.
	shardCtx, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	c := &candidate{opts: s.opts, session: s, stop: stop}
	m.candidates[shard] = c
	m.goroutines.Go(func() {
		defer stop(nil)
		if err := m.lead(shardCtx, shard, c); err != nil {
			m.end(err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.candidates, shard)
		if ctx.Err() == nil && slices.Contains(m.assigned, shard) {
			m.start(ctx, shard)
		}
	})
}

// bind returns the work of one shard.
func (m *member) bind(work ShardWork, shard int) Work {
	return func(ctx context.Context, lease *Lease) error {
		m.accepted.Store(true)
		return work(ctx, shard, lease)
	}
}

func (m *member) held() []int {
	m.mu.Lock()
	defer m.mu.Unlock()
	var shards []int
	for shard, c := range m.candidates {
		if l := c.leadership.Load(); l != nil && l.lease.IsValid() {
			shards = append(shards, shard)
		}
	}
	slices.Sort(shards)
	return shards
}
