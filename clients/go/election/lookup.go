package election

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"
)

const (
	lookupTimeout     = 5 * time.Second
	minLookupInterval = 100 * time.Millisecond
	maxLookupInterval = 5 * time.Second
)

// Leader describes the leader of an election, as reported by an agent.
type Leader struct {
	Name         string
	FencingToken int64
	Metadata     string
}

// Leader requests the current leader from an agent. It returns [ErrNoLeader] if there is none.
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	var failures []error
	for len(failures) < e.lookups.roundLength() {
		index := e.lookups.current.Load()
		r, err := e.lookups.call(ctx, http.MethodGet, nil, lookupTimeout)
		switch {
		case err == nil:
			return Leader{Name: r.Leader, FencingToken: r.Token, Metadata: r.Metadata}, nil
		case errorIs(err, ErrLost):
			return Leader{}, ErrNoLeader
		case ctx.Err() != nil:
			e.lookups.skip(index) // ctx may always end before a frozen agent times out
			return Leader{}, err
		}
		failures = append(failures, err)
	}
	for _, err := range failures {
		if isRejection(err) {
			return Leader{}, err
		}
	}
	return Leader{}, errors.Join(failures...)
}

// Watch sends the current leader on the returned channel, and then each change. Nil means that
// the election is vacant. A state that lasts only briefly can be skipped. Failures are logged and
// retried. The channel is closed when ctx is done or the election is closed.
func (e *Election) Watch(ctx context.Context) <-chan *Leader {
	changes := make(chan *Leader)
	go func() {
		defer close(changes)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(e.closed, cancel)()
		if e.closed.Err() == nil {
			e.watch(ctx, changes)
		}
	}()
	return changes
}

// watch uses events only to trigger lookups, because those of a handover carry no metadata.
// Lookups also repeat on a timer, because a frozen agent or a proxy can hold events back.
func (e *Election) watch(ctx context.Context, changes chan<- *Leader) {
	interval := min(max(e.opts.Term/3, time.Second), maxLookupInterval)
	failures := failureLog{opts: &e.opts}
	stream := eventStream{client: e.lookups, failures: failureLog{opts: &e.opts}}
	defer stream.close()
	var previous Leader
	known, announced := false, true
	for ctx.Err() == nil {
		began := time.Now()
		current, err := e.Leader(ctx)
		if err != nil && !errorIs(err, ErrNoLeader) {
			if ctx.Err() == nil {
				failures.failed(err)
			}
			if !isOverload(err) {
				stream.close()
			}
			limit := min(minLookupInterval<<min(failures.count, 16), interval)
			sleep(ctx.Done(), jitter(limit/2, limit))
			continue
		}
		failures.succeeded()
		if !announced && current.FencingToken != previous.FencingToken {
			stream.close() // it missed this change
		}
		if !known || current != previous {
			known, previous = true, current
			change := &current
			if err != nil {
				change = nil
			}
			select {
			case changes <- change:
			case <-ctx.Done():
				return
			}
		}
		sleep(ctx.Done(), minLookupInterval-time.Since(began))
		if !e.opts.isLocal() { // local:// has no events, and is only polled
			announced = stream.wait(ctx, interval)
		}
	}
}

// An eventStream is the event stream of an election, reopened as needed.
type eventStream struct {
	client   *client
	failures failureLog
	opened   time.Time
	arrived  chan struct{}
	ended    chan error // nil while no stream is open
	cancel   context.CancelFunc
	reader   sync.WaitGroup
}

func (s *eventStream) open(ctx context.Context) {
	ctx, s.cancel = context.WithCancel(ctx)
	arrived, ended := make(chan struct{}, 1), make(chan error, 1)
	s.opened, s.arrived, s.ended = time.Now(), arrived, ended
	s.reader.Go(func() {
		ended <- s.client.events(ctx, arrived)
	})
}

func (s *eventStream) close() {
	if s.ended != nil {
		s.cancel()
		s.reader.Wait()
		s.arrived, s.ended = nil, nil
	}
}

// wait reports whether data arrived in time. It opens a stream at most once per timeout.
func (s *eventStream) wait(ctx context.Context, timeout time.Duration) bool {
	if s.ended == nil {
		if !sleep(ctx.Done(), timeout-time.Since(s.opened)) {
			return false
		}
		s.open(ctx)
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-s.arrived:
		s.failures.succeeded()
		return true
	case err := <-s.ended:
		if err != nil && ctx.Err() == nil {
			s.failures.failed(err)
		}
		s.close() // the lookup that follows selects an endpoint that works
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}
