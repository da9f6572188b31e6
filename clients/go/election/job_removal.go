package election

import (
	"context"
	"time"
)

// A replica that removes the job later can list it again with a run, and then crash.
const lastRemovalCheck = 5 * minute

// A removal is one call of Remove. The checks of its job advance it.
type removal struct {
	at        millis
	isPending bool // Shutdown must try to store it
	isFinal   bool // the job needs no further check
}

// retired returns the record to write, or false if there is nothing to retire. The attempt stays, or
// a replica that still has the job would get new attempts.
func (r record) retired() (record, bool) {
	isListed := r != (record{}) && !r.forgotten
	r.forgotten, r.requestedAt = true, 0
	return r, isListed
}

// advance returns the time of the next check, or 0 for a pause.
func (r *removal) advance(j *job, now millis) (millis, error) {
	stop := j.owner.closed
	isLastTry := stop.Err() != nil
	if isLastTry {
		stop, r.isPending = context.Background(), false
	}
	switch isDone, err := r.retire(stop, j); {
	case isDone:
		j.succeeded()
	case err != nil && (isLastTry || errorIs(err, ErrConfig) || errorIs(err, errNotARecord)):
		j.opts.Logger.Warn("cannot retire the job; if it is listed, run electctl jobs forget", "error", err)
	default:
		return 0, err
	}
	r.at = min(r.at, now) // the clock may have been set back
	r.isPending, r.isFinal = false, now >= r.at+lastRemovalCheck
	return r.at + lastRemovalCheck, nil
}

// retire returns false without an error if another process has the lease, or the job has been added
// again. stop cancels only the first read, because an abandoned campaign could defeat the last try.
func (r *removal) retire(stop context.Context, j *job) (bool, error) {
	stored, err := j.readRecord(stop, noRetries)
	if _, isListed := stored.retired(); err != nil || !isListed {
		return err == nil, err
	}
	defer j.giveUp(j.owner.closed)
	ctx := context.Background()
	if err := j.acquireBriefly(ctx, 0); !j.isHeld() {
		return false, err
	}
	stored, err = j.readRecord(ctx, func() time.Duration {
		if j.owner.closed.Err() != nil {
			return 0
		}
		return j.lease.Remaining()
	})
	if err != nil || !r.applies(j) {
		return false, err
	}
	if retired, isListed := stored.retired(); isListed {
		err = j.writeRecord(retired, noRetries)
	}
	return err == nil, err
}

func (r *removal) applies(j *job) bool {
	j.owner.mu.Lock()
	defer j.owner.mu.Unlock()
	return j.removal == r
}
