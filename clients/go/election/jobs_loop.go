package election

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	minRecheckInterval = time.Minute
	slowClose          = 5 * time.Second
)

func (j *Jobs) serve(ctx context.Context) {
	defer close(j.finished)
	shared.open()
	defer shared.close()
	ctx, cancelRuns := context.WithCancelCause(ctx)
	defer cancelRuns(nil)

	events := make(chan electionEvent)
	if !j.observer.opts.isLocal() {
		go followCommands(j.closed, j.observer, events)
	}
	j.disruptedAt.Store(int64(j.now()))
	idle := j.checkUntilClosed(ctx, events)
	defer time.AfterFunc(slowClose, j.reportRuns).Stop()
	select {
	case <-idle:
	case <-j.canceled.Done():
		cancelRuns(ErrClosed)
		if sleep(idle, j.stopTimeout) {
			j.result = ErrCloseTimeout
			j.logger.Warn(closeTimeoutMessage)
		}
	}
}

func (j *Jobs) reportRuns() {
	var names []string
	j.mu.Lock()
	for name, one := range j.jobs {
		if one.running.Load() {
			names = append(names, name)
		}
	}
	j.mu.Unlock()
	if slices.Sort(names); len(names) > 0 && j.canceled.Err() == nil {
		j.logger.Warn("close is waiting for jobs", "jobs", strings.Join(names, ", "))
	}
}

// A recheck decides when snapshots cause a check of all jobs.
type recheck struct {
	clock       Clock
	pending     bool
	hasObserved bool // the first snapshot does not count as a reconnection
	elapsed     stopwatch
}

func (r *recheck) isDue() bool {
	if !r.pending || (r.elapsed != nil && r.elapsed() < minRecheckInterval) {
		return false
	}
	if r.hasObserved {
		r.elapsed = r.clock.start()
	}
	r.pending, r.hasObserved = false, true
	return true
}

// checkUntilClosed starts each check when it is due. Its result is closed when the last check has ended.
func (j *Jobs) checkUntilClosed(ctx context.Context, events <-chan electionEvent) <-chan struct{} {
	all := recheck{clock: j.observer.opts.Clock}
	for j.closed.Err() == nil {
		timer := time.NewTimer(j.startDueChecks(ctx, all.isDue()))
		select {
		case event := <-events:
			all.pending = all.pending || event.endsSnapshot()
			j.observed(event)
		case <-j.timer.changed:
		case <-timer.C:
		case <-j.closed.Done():
		}
		timer.Stop()
	}
	idle := make(chan struct{})
	go func() {
		defer close(idle)
		for j.startLastChecks(ctx) {
			<-j.timer.changed
		}
	}()
	return idle
}

func (j *Jobs) observed(event electionEvent) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if event.endsSnapshot() {
		j.hasObserved = true
	} else if one := j.jobs[event.Election]; one != nil {
		j.timer.markStale(one)
	}
}

// startDueChecks returns the time until the next check.
func (j *Jobs) startDueChecks(ctx context.Context, allStale bool) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := j.now() // with the mutex, or the end of a check could look like a clock that was set back
	if j.timer.wasSetBack(now) || allStale {
		for _, one := range j.jobs {
			if allStale || (!one.checking && now < one.checkedAt) {
				j.timer.markStale(one)
			}
		}
	}
	j.timer.advance(now, now)
	for j.timer.mayStart() {
		j.startCheck(ctx, j.timer.pop())
	}
	return j.timer.untilNext(now)
}

// startLastChecks gives each removal that is not stored one more try. It reports whether any check is
// in progress.
func (j *Jobs) startLastChecks(ctx context.Context) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.timer.advance(j.now(), math.MaxInt64)
	for j.timer.mayStart() {
		if one := j.timer.pop(); one.removal != nil && one.removal.isPending {
			j.startCheck(ctx, one)
		}
	}
	return j.timer.checks > 0 || len(j.timer.due) > 0
}

// startCheck requires the mutex.
func (j *Jobs) startCheck(ctx context.Context, one *job) {
	j.timer.began(one)
	removal := one.removal
	one.removed = make(chan struct{}, 1)
	one.stopCounting = sync.OnceFunc(func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.timer.busy--
		j.timer.wake()
	})
	go func() {
		defer time.AfterFunc(maxBusyTime, one.stopCounting).Stop()
		checkedAt, nextCheck := one.check(ctx, removal)
		one.stopCounting()
		j.mu.Lock()
		defer j.mu.Unlock()
		j.timer.ended(one, checkedAt)
		if one.removal != nil && one.removal.isFinal {
			j.storeReached = j.storeReached || !one.health.get().LastContact.IsZero()
			delete(j.jobs, one.name)
		} else {
			j.timer.push(one, nextCheck)
		}
	}()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
