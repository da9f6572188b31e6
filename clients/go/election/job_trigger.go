package election

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	triggerSuffix        = ".trigger" // follows the process's own name, which a token rule may require
	triggerTimeout       = 10 * time.Second
	triggerOvertime      = 2 * time.Second // after the deadline, to tell a busy job from an outage
	maxTriggerWait       = time.Second     // in the agent's queue
	triggerPollInterval  = 100 * time.Millisecond
	triggerRetryInterval = 500 * time.Millisecond
	reclaimTime          = 5 * time.Second // in which a runner takes its lease back, if it can reach the store
)

// ErrJobBusy means that [Jobs.Trigger] has requested no run, because the job is paused or still running.
var ErrJobBusy = errors.New("election: job is paused or still running")

var (
	errNotAService  = errors.New("it is not the job of a service")
	errUnregistered = obstacle{"it is not registered yet"}
	errUnattended   = obstacle{"its last run has lost its lease, but may still be running"}
)

// An obstacle is a reason why a request has to wait.
type obstacle struct{ reason string }

func (o obstacle) Error() string { return ErrJobBusy.Error() + ": " + o.reason }

func (o obstacle) Unwrap() error { return ErrJobBusy }

// Trigger requests a run now, and returns once the request is stored. Any replica can run it, and
// this process needs neither the job nor Supervise. If the last run has failed, it is retried with
// new attempts.
//
// Trigger waits for a current run or an outage until the deadline of ctx, or for 10 seconds if it
// has none. Pending requests then get 2 more seconds. It returns [ErrJobBusy] if the job is paused
// or still running, and [ErrConfig] if there is no such job. After [ErrUnavailable], [ErrAuth] or a
// cancellation, the request may have been stored.
func (j *Jobs) Trigger(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	e, err := newElection(name, j.opts.Options)
	if err != nil {
		return err
	}
	if !e.opts.ExactName {
		e.opts.Name += triggerSuffix
	}
	t := trigger{jobSession: newJobSession(e), now: j.now, unattended: map[millis]stopwatch{}}
	j.mu.Lock()
	// It need not have started, because another goroutine may be about to call Run.
	t.isOwn = j.jobs[name] != nil && j.jobs[name].definition != nil && !isClosed(j.finished)
	j.mu.Unlock()
	if err := t.send(ctx); err != nil {
		return fmt.Errorf("cannot trigger job %q: %w", name, err)
	}
	j.observed(electionEvent{Election: name}) // local:// has no events, and those of an exact name are not recognized
	return nil
}

// requested returns the record with a request, or false if it already has one. It follows the rules
// of `electctl jobs run`.
func (r record) requested(now millis) (record, bool, error) {
	last, at := r.attempt, r.requestedAt
	switch {
	case r.runner != serviceRunner:
		return r, false, errNotAService
	case now < r.pausedUntil:
		return r, false, fmt.Errorf("%w: it is paused until %s", ErrJobBusy, r.pausedUntil.format())
	case at > r.success.invokedAt && (at > last.period || (at == last.period && last.number == 0)):
		return r, false, nil
	case last.isUnsuccessful() && !r.forgotten:
		r.attempt.number, r.requestedAt, r.retryAt, r.maxAttempts = 0, last.period, 0, 0
	default: // a time that is not later than the last run would count as finished
		at = max(now, max(last.period, r.success.invokedAt)+second)
		r.requestedAt = at - at%second
	}
	return r, true, nil
}

// A trigger is one call of Trigger. It has a lease of its own, whose end wakes the replicas.
type trigger struct {
	jobSession
	now        func() millis
	isOwn      bool // this process has the job, and so registers it
	isWriting  bool
	unattended map[millis]stopwatch // running attempts without a lease, by their start
}

func (t *trigger) send(ctx context.Context) error {
	shared.open()
	defer shared.close()
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		deadline = time.Now().Add(triggerTimeout)
	}
	requests, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(triggerOvertime))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if errorIs(ctx.Err(), context.Canceled) {
			cancel()
		}
	})()
	for {
		err := t.try(requests, min(max(time.Until(deadline), 0), maxTriggerWait))
		if errorIs(err, ErrLost) {
			err = fmt.Errorf("%w: the lease ended before the request was stored", ErrUnavailable)
		}
		interval := triggerPollInterval
		switch {
		case errorIs(err, context.DeadlineExceeded) && !errorIs(err, ErrUnavailable):
			return fmt.Errorf("%w: no response in time: %w", ErrUnavailable, err)
		case errorIs(err, ErrUnavailable) && !t.isWriting: // a request that was stored may even have been served
			interval = triggerRetryInterval
		case !errorAs(err, new(obstacle)):
			return err
		}
		sleep(ctx.Done(), min(interval, time.Until(deadline)))
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
		if time.Until(deadline) <= 0 {
			return fmt.Errorf("%w: %w", err, context.DeadlineExceeded)
		}
	}
}

// try returns nil if the job has a request.
func (t *trigger) try(ctx context.Context, wait time.Duration) error {
	first, _, isNeeded, err := t.read(ctx)
	if !isNeeded || err != nil {
		return err
	}
	if t.awaitsRunner(first) {
		return errUnattended
	}
	defer t.resignInBackground()
	switch err := t.acquireBriefly(ctx, wait); {
	case err != nil:
		return err
	case t.isHeld():
		return t.write(ctx)
	case t.rival == "":
		return fmt.Errorf("%w: cannot take the lease; the agent may be in standby", ErrUnavailable)
	}
	return obstacle{fmt.Sprintf("its lease is held by %q", t.rival)}
}

// write reads the record again, because another process may have acted before the campaign.
func (t *trigger) write(ctx context.Context) error {
	stored, requested, isNeeded, err := t.read(ctx)
	if !isNeeded || err != nil {
		return err
	}
	if last := stored.attempt; last.result == "running" && t.unattended[last.startedAt] == nil {
		t.unattended[last.startedAt] = t.opts.Clock.start()
	}
	if t.awaitsRunner(stored) {
		return errUnattended
	}
	t.isWriting = true
	return t.lease.putCheckpoint(ctx, requested.format(), t.lease.Remaining)
}

// read returns the stored record, and the one with the request if that is needed.
func (t *trigger) read(ctx context.Context) (stored, requested record, isNeeded bool, err error) {
	switch stored, err = t.readRecord(ctx, noRetries); {
	case err != nil:
	case !t.isOwn && (stored == record{} || stored.forgotten):
		err = fmt.Errorf("%w: there is no such job", ErrConfig)
	case stored == record{}:
		err = errUnregistered
	default:
		requested, isNeeded, err = stored.requested(t.now())
	}
	return stored, requested, isNeeded, err
}

func (t *trigger) awaitsRunner(r record) bool {
	elapsed := t.unattended[r.attempt.startedAt]
	return r.attempt.result == "running" && elapsed != nil && elapsed() < reclaimTime
}

// resignInBackground is like giveUp, but does not keep the caller waiting through an outage.
func (t *trigger) resignInBackground() {
	if lease := t.endLease(); lease != nil {
		sendRelease(t.client, fields{"leader": lease.leader, "token": lease.token})
		t.past, t.name = lease.token, ""
	}
}
