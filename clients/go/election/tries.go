package election

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	maxReservation    = 2 * time.Second
	undecidedInterval = 50 * time.Millisecond
)

// TryRun campaigns once. If that has won, it calls work on this goroutine and resigns, also after a
// panic. It returns whether the work was called, and the work's error. The work's context is canceled
// with ctx and when leadership ends. TryRun needs neither Run nor Supervise.
//
// The result is false without an error only if another candidate has the election, which can be
// another call in this process. An outage or a hold-off causes [ErrUnavailable], a rejected campaign
// [ErrConfig] or [ErrAuth], and a closed election [ErrClosed]. If ctx ends the campaign, TryRun
// withdraws it and returns ctx.Err(). A resignation or a withdrawal can outlast ctx by a few seconds.
func (e *Election) TryRun(ctx context.Context, work Work) (bool, error) {
	if work == nil {
		return false, fmt.Errorf("%w: the work must not be nil", ErrConfig)
	}
	stopped, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	t := &try{session: e.newSession(), stop: stop, finished: make(chan struct{})}
	if !e.tries.begin(t) {
		return false, ErrClosed
	}
	defer e.tries.end(t)
	defer func() {
		if t.mayHaveWon {
			sendRelease(t.client, t.withdrawal())
		}
	}()

	lease, err := t.campaignEverywhere(stopped)
	if lease != nil {
		defer sendRelease(t.client, fields{"leader": lease.leader, "token": lease.token})
		defer lease.revoke(ErrClosed)
		if lease.IsValid() {
			defer beginLeadership(t.session, lease).end()
			err := work(lease.ctx, lease)
			return true, cmp.Or(err, lease.timedOut())
		}
		err = fmt.Errorf("%w: the lease was granted too late", ErrUnavailable)
	}
	if err != nil && stopped.Err() != nil {
		return false, cmp.Or(ctx.Err(), ErrClosed)
	}
	if err != nil {
		e.health.recordError(err)
	}
	return false, err
}

// A try is one call of TryRun, and a candidate of its own.
type try struct {
	*session
	stop       context.CancelCauseFunc
	finished   chan struct{}
	mayHaveWon bool // a campaign has an unknown outcome, and can still arrive
}

// campaignEverywhere tries each endpoint once, and returns neither a lease nor an error for a conflict.
// The name stays, so that an agent can recover a lease whose response was lost.
func (t *try) campaignEverywhere(ctx context.Context) (*Lease, error) {
	t.rename()
	t.beginCampaign()
	var failure error
	for failures := 0; failures < t.client.roundLength() && ctx.Err() == nil; failures++ {
		lease, err := t.campaignHere(ctx)
		if err == nil {
			return lease, nil
		}
		if failure == nil || isRejection(err) {
			failure = err
		}
	}
	return nil, cmp.Or(failure, ctx.Err())
}

func (t *try) campaignHere(ctx context.Context) (*Lease, error) {
	index := t.client.current.Load()
	r, sent, err := t.campaignUntilDecided(ctx)
	if errorIs(err, ErrLost) { // the name is another kind's
		t.client.advance(index)
		return nil, fmt.Errorf("%w: %s", ErrConfig, err.Error())
	}
	if err != nil {
		t.mayHaveWon = t.mayHaveWon || !wasNotExecuted(err)
		return nil, err
	}
	t.succeeded()
	switch {
	case r.elected():
		// A campaign that does not wait has a usable deadline, so no renewal has to confirm it.
		lease := t.newLease(ctx, r.Token)
		lease.extend(sent, time.Duration(r.ExpiresIn)*time.Millisecond)
		return lease, nil
	case isConflict(r, t.name, t.mayHaveWon):
		return nil, nil
	}
	t.client.skip(index)
	return nil, fmt.Errorf("%w: no agent grants the lease; it may be in standby", ErrUnavailable)
}

// campaignUntilDecided also returns the time since its last request. An exact name passes through the
// agent's queue, which can keep a vacancy for another candidate.
func (t *try) campaignUntilDecided(ctx context.Context) (reply, stopwatch, error) {
	for began := t.opts.Clock.start(); ; {
		sent := t.opts.Clock.start()
		r, err := t.sendCampaign(ctx, 0, maxWaitMargin, 0)
		isDecided := r.elected() || r.Leader != "" || r.Blocked != ""
		if err != nil || isDecided || began() >= maxReservation || !sleep(ctx.Done(), undecidedInterval) {
			return r, sent, err
		}
	}
}

// isConflict reports whether a lost campaign shows that another candidate may be working.
func isConflict(r reply, name string, mayHaveWon bool) bool {
	if r.Blocked == "standby" || (mayHaveWon && r.Leader == name) {
		return false
	}
	return r.Leader != "" || r.Blocked == "lock_delay"
}

func wasNotExecuted(err error) bool {
	var op *net.OpError
	return isRejection(err) || isOverload(err) || (errorAs(err, &op) && op.Op == "dial")
}

// tries tracks the calls of TryRun on one election.
type tries struct {
	mu     sync.Mutex
	active map[*try]bool
	last   *client // of the latest call, which knows the endpoint and the bearer token that work
	closed bool
}

// begin returns false if the election is closed. Otherwise the caller must call end.
func (ts *tries) begin(t *try) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.closed {
		return false
	}
	if ts.last == nil {
		ts.active, ts.last = map[*try]bool{}, t.client
		shared.open() // keeps the connections between the calls
	}
	shared.open() // keeps them for a resignation after Close
	// With a shared client, the failures of other calls could make this one skip an endpoint.
	t.client, t.forTry = ts.last.withPath(ts.last.path()), true
	ts.active[t] = true
	return true
}

func (ts *tries) end(t *try) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.last = t.client.withPath(t.client.path()) // a copy, because a pending release can move t.client
	delete(ts.active, t)
	shared.close()
	close(t.finished)
}

// close cancels the calls, and returns a channel for each, which is closed when it has returned.
func (ts *tries) close() (pending []<-chan struct{}) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if !ts.closed && ts.last != nil {
		shared.close()
	}
	ts.closed = true
	for t := range ts.active {
		t.stop(ErrClosed)
		pending = append(pending, t.finished)
	}
	return pending
}
