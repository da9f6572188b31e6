package election

import (
	"context"
	"errors"
	"math/rand"
	"net/http"
	"time"
)

const maxCheckJitter = 250 // ms

var (
	errSharedName = errors.New("its lease is held but it has no record; another election may have its name")
	errAborted    = errors.New("the run was canceled before it completed")
)

// A job reads its record, and holds its lease only to register itself or to run. At most one check
// is in progress at a time.
type job struct {
	*session
	owner    *Jobs
	plan     *plan
	function JobFunc
	timeout  time.Duration

	checking             bool // belongs to the timer
	checkedAt, nextCheck millis
	unregistered         stopwatch // since a campaign to register the job was lost
	reported             string    // the last problem, which is logged only once
}

// check does what the record calls for, and sets the time of the next check. ctx cancels a run.
func (j *job) check(ctx context.Context) {
	began := j.owner.now()
	until, err := j.tryCheck(ctx)
	if errors.Is(err, errNotARecord) || errors.Is(err, errSharedName) {
		j.health.recordError(err)
		if j.reported != err.Error() {
			j.reported = err.Error()
			j.opts.Logger.Error("job cannot run", "error", err)
		}
	} else if err != nil && j.owner.closed.Err() == nil {
		j.failed(err)
	}
	j.checkedAt = max(began, j.owner.now()) // the clock may have been set back after the decision
	if until == 0 {
		until = j.checkedAt + j.plan.pause(j.checkedAt)
	}
	j.nextCheck = until + millis(rand.Intn(maxCheckJitter+1))
}

// tryCheck, hold and act return the time of the next check, or 0 for a pause.
func (j *job) tryCheck(ctx context.Context) (millis, error) {
	stored, err := j.readRecord(j.owner.closed, func() time.Duration { return 0 })
	if err != nil {
		return 0, err
	}
	exists := stored != record{}
	if exists {
		j.unregistered, j.reported = nil, ""
	}
	if d := j.plan.decide(stored, j.owner.now()); d.action == actionWait {
		j.succeeded()
		return d.until, nil
	}
	token, err := j.campaignOnce(j.owner.closed)
	if token != 0 {
		return j.hold(ctx, token)
	}
	if err == nil && !exists {
		if j.unregistered == nil {
			j.unregistered = j.opts.Clock.start()
		} else if j.unregistered() >= j.opts.Term {
			err = errSharedName
		}
	}
	return 0, err
}

func (j *job) hold(ctx context.Context, token int64) (millis, error) {
	lease := j.newLease(ctx, token)
	defer func() {
		lease.revoke(ErrClosed)
		j.resign(j.owner.closed, token, func() {})
		j.name = "" // the next lease gets a new one
	}()
	// A grant has no usable deadline, because it may have been delayed.
	if err := j.renew(j.owner.closed, lease); err != nil || !lease.IsValid() {
		return 0, err
	}
	defer beginLeadership(j.session, lease).end()
	return j.act(lease)
}

func (j *job) act(lease *Lease) (millis, error) {
	// Another process may have acted between the first read and the campaign.
	stored, err := j.readRecord(j.owner.closed, lease.Remaining)
	if err != nil {
		return 0, err
	}
	d := j.plan.decide(stored, j.owner.now())
	if d.action == actionWait || j.owner.closed.Err() != nil || !lease.IsValid() {
		return d.until, nil
	}
	if err := lease.writeRecord(d.record); err != nil {
		return 0, err
	}
	if d.action == actionRun && !j.run(lease, &d.record) {
		return 0, nil
	}
	now := j.owner.now()
	return max(j.plan.decide(d.record, now).until, now), nil
}

// run calls the function, puts the result into the record, and reports whether that was stored.
func (j *job) run(lease *Lease, r *record) bool {
	elapsed, logger := j.opts.Clock.start(), j.opts.Logger
	result, failure := j.call(lease, r.attempt.period)
	*r = j.plan.finish(*r, result, millis(elapsed().Milliseconds()), lease.leader, j.owner.now())
	err := lease.writeRecord(*r)
	if err != nil {
		j.health.recordError(err)
		logger.Error("cannot record the result of the job; the run may be repeated", "result", result, "error", err)
	}
	args := []any{"scheduled_at", r.attempt.period.format(), "attempt", r.attempt.number}
	if failure == nil {
		logger.Debug("job succeeded", args...)
	} else {
		j.health.recordError(failure)
		message := "job failed; it will be retried"
		if r.attempt.number >= j.plan.attempts {
			message = "job failed; no attempts left"
		}
		logger.With(args...).With("result", result).Error(message, errorArgs(failure)...)
	}
	if afterRun := j.owner.opts.AfterRun; afterRun != nil {
		if err := catchPanic(func() error { return afterRun(context.WithoutCancel(lease.ctx)) }); err != nil {
			logger.Error("after_run failed", errorArgs(err)...)
		}
	}
	return err == nil
}

// call returns the result for the record, and an error unless that is a success.
func (j *job) call(lease *Lease, scheduled millis) (string, error) {
	step := func(ctx context.Context) error {
		if !lease.IsValid() {
			return nil
		}
		return j.function(ctx, lease, j.time(scheduled))
	}
	err := catchPanic(func() error {
		if j.timeout > 0 {
			return lease.Watchdog(lease.ctx, j.timeout, step)
		}
		return step(lease.ctx)
	})
	switch {
	case lease.timedOut() != nil:
		return "timeout", lease.timedOut()
	case !lease.IsValid(): // work that stops early can also return nil
		if err == nil {
			err = errAborted
		}
		return "aborted", err
	case err != nil:
		return "failed", err
	}
	return "succeeded", nil
}

func (j *job) time(t millis) time.Time { return time.UnixMilli(int64(t)).In(j.plan.schedule.zone) }

// readRecord needs no lease. It returns the zero record if there is none.
func (j *job) readRecord(ctx context.Context, left func() time.Duration) (record, error) {
	c := j.client.checkpoint()
	r, err := c.callDuringOutage(ctx, http.MethodGet, nil, left)
	if err != nil && !errors.Is(err, ErrLost) {
		return record{}, err
	}
	j.client.current.Store(c.current.Load()) // so that a campaign starts at the agent that responded
	j.health.recordContact()
	return parseRecord(r.Value)
}

// writeRecord retries until the lease expires, even after a cancellation.
func (l *Lease) writeRecord(r record) error {
	return l.putCheckpoint(context.WithoutCancel(l.ctx), r.format(), l.Remaining)
}
