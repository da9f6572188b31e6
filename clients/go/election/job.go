package election

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const maxCheckJitter = 250 // ms

var errSharedName = errors.New("its lease is held but it has no record; another election may have its name")

// A job reads its record, and holds its lease only to register itself or to run. At most one check
// is in progress at a time. It outlasts the replacements and the removal of its definition, so that
// their runs cannot overlap.
type job struct {
	jobSession
	owner *Jobs
	name  string

	// The owner's mutex protects these fields.
	definition *jobDefinition // the latest one; nil if the job is removed
	removal    *removal       // nil if it has a definition
	changes    []planChange   // that the plan has yet to adopt
	removed    chan struct{}  // ends the current check's wait for a slot; replaced between checks
	timerEntry

	running atomic.Bool // until AfterRun has returned

	// The other fields belong to the current check.
	plan         *plan // nil before the first check of a definition
	function     JobFunc
	timeout      time.Duration
	cleanedUp    chan struct{} // closed when AfterRun has returned
	freeSlot     func()        // may be called more than once
	stopCounting func()        // likewise; exempts a check that waits for the application from the timer's limit
	unregistered stopwatch     // since a campaign to register the job was lost
	hadRecord    bool          // a missing record was then lost by the store
	reported     string        // the last problem, which is logged only once
}

// check does what the record or the removal calls for. It returns the times of its end and of the
// next check. ctx cancels a run.
func (j *job) check(ctx context.Context, removal *removal) (checkedAt, nextCheck millis) {
	began := j.owner.now()
	var until millis
	var err error
	if removal != nil {
		until, err = removal.advance(j, began)
	} else {
		until, err = j.tryCheck(ctx)
	}
	// ErrConfig means that the agent rejects the job's name or options.
	if errorIs(err, errNotARecord) || errorIs(err, errSharedName) || errorIs(err, ErrConfig) {
		j.health.recordError(err)
		problem := err.Error()
		if errorIs(err, ErrConfig) {
			problem = "rejected" // the message differs for each agent
		}
		if j.reported != problem {
			j.reported = problem
			j.opts.Logger.Error("job cannot run", "error", err)
		}
	} else if err != nil && j.owner.closed.Err() == nil {
		j.failed(err)
	}
	if j.running.Load() { // AfterRun must not overlap the next run
		<-j.cleanedUp
		j.running.Store(false)
	}
	checkedAt = max(began, j.owner.now()) // the clock may have been set back after the decision
	if until == 0 && removal != nil {
		until = checkedAt + pauseAfter(checkedAt-removal.at)
	} else if until == 0 {
		until = checkedAt + j.plan.pause(checkedAt)
	}
	return checkedAt, until + millis(rand.IntN(maxCheckJitter+1))
}

// tryCheck, campaignAndAct and act return the time of the next check, or 0 for a pause.
func (j *job) tryCheck(ctx context.Context) (millis, error) {
	d, err := j.read()
	mayRun := d.action == actionRun
	j.freeSlot = func() {}
	if slots := j.owner.slots; mayRun && slots != nil {
		select {
		case slots <- struct{}{}:
		default:
			j.stopCounting()
			select {
			case slots <- struct{}{}: // a channel serves the longest-waiting sender first
			case <-j.removed:
				return 0, nil
			case <-j.owner.closed.Done():
				return 0, nil
			}
			d, err = j.read() // another process has probably run the job, and a read costs less
		}
		j.freeSlot = sync.OnceFunc(func() { <-slots })
		defer j.freeSlot()
	}
	if err != nil || d.action == actionWait {
		return d.until, err
	}
	return j.campaignAndAct(ctx, mayRun)
}

func (j *job) read() (d decision, err error) {
	j.adoptChanges()
	stored, err := j.readRecord(j.owner.closed, noRetries)
	if err != nil {
		return d, err
	}
	if stored != (record{}) {
		j.hadRecord = true
	}
	if d = j.plan.decide(stored, j.owner.now()); d.action == actionWait {
		j.reported = ""
		j.succeeded()
	}
	return d, nil
}

func (j *job) campaignAndAct(ctx context.Context, mayRun bool) (millis, error) {
	defer j.giveUp(j.owner.closed)
	err := j.acquire(ctx, j.owner.closed, j.timeout)
	if j.isHeld() {
		return j.act(j.lease, mayRun)
	}
	if err == nil && j.lease == nil && !j.hadRecord {
		if j.unregistered == nil {
			j.unregistered = j.opts.Clock.start()
		} else if j.unregistered() >= j.opts.Term {
			err = errSharedName
		}
	}
	return 0, err
}

func (j *job) act(lease *Lease, mayRun bool) (millis, error) {
	// Another process may have acted between the first read and the campaign.
	stored, err := j.readRecord(j.owner.closed, lease.Remaining)
	if err != nil {
		return 0, err
	}
	j.plan.disrupted(millis(j.owner.disruptedAt.Load()))
	d := j.plan.decideAsLeader(stored, j.owner.now())
	if d.action == actionWait || !j.adoptFunction() || j.owner.closed.Err() != nil || !lease.IsValid() {
		return d.until, nil
	}
	if d.action == actionRun && !mayRun {
		return j.owner.now(), nil
	}
	if err := j.writeRecord(d.record, lease.Remaining); err != nil {
		return 0, err
	}
	j.reported = ""
	if stored = d.record; d.action == actionRun {
		var ok bool
		if stored, ok = j.run(stored); !ok {
			return 0, nil
		}
	}
	now := j.owner.now()
	return max(j.plan.decide(stored, now).until, now), nil
}

func (j *job) time(t millis) time.Time { return time.UnixMilli(int64(t)).In(j.plan.schedule.zone) }
