package election

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxTimerSleep      = 10 * second // the wall clock can be set at any time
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
	if len(j.jobs) > 0 && !j.observer.opts.isLocal() {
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
	for name, one := range j.jobs {
		if one.running.Load() {
			names = append(names, name)
		}
	}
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

// checkUntilClosed is the timer of all jobs. Its result is closed when the last check has ended.
func (j *Jobs) checkUntilClosed(ctx context.Context, events <-chan electionEvent) <-chan struct{} {
	var checks sync.WaitGroup
	checked := make(chan *job, len(j.jobs))
	all := recheck{clock: j.observer.opts.Clock}
	for j.closed.Err() == nil {
		now, wait, allStale := j.now(), maxTimerSleep, all.isDue()
		for _, one := range j.jobs {
			one.stale = one.stale || allStale
			switch {
			case one.checking:
			case !one.stale && one.checkedAt <= now && now < one.nextCheck: // the clock may have been set back
				wait = min(wait, one.nextCheck-now)
			default:
				one.checking, one.stale = true, false
				checks.Add(1)
				go func(one *job) {
					defer checks.Done()
					one.check(ctx)
					checked <- one
				}(one)
			}
		}
		timer := time.NewTimer(time.Duration(wait) * time.Millisecond)
		select {
		case one := <-checked:
			one.checking = false
		case event := <-events:
			if event.endsSnapshot() {
				all.pending = true
			} else if one := j.jobs[event.Election]; one != nil {
				one.stale = true
			}
		case <-timer.C:
		case <-j.closed.Done():
		}
		timer.Stop()
	}
	idle := make(chan struct{})
	go func() {
		checks.Wait()
		close(idle)
	}()
	return idle
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
