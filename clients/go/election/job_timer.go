package election

import (
	"container/heap"
	"time"
)

const (
	maxTimerSleep = 10 * second     // the wall clock can be set at any time
	maxBusyChecks = 512             // thousands would each open a connection, overload the agent and time out
	maxBusyTime   = time.Second     // so that a slow or silent store does not keep the other jobs waiting
	maxPatience   = 5 * 60 * second // after that, a rare job no longer yields to frequent ones
)

// A jobTimer orders the jobs by the time of their next check, so that a change costs the same with
// any number of jobs. The mutex of Jobs protects it.
type jobTimer struct {
	changed chan struct{} // wakes the goroutine that starts the checks
	queue   checkQueue    // the jobs that wait for the time of their check
	due     checkQueue    // the jobs that wait for the limit
	checks  int           // in progress
	busy    int           // the checks that count toward maxBusyChecks
	latest  millis        // no check in the queue has ended after this time
}

// A timerEntry is the timer's state of one job.
type timerEntry struct {
	checkedAt millis
	queue     *checkQueue // nil during a check
	rank      millis      // orders that queue
	position  int         // in that queue
	checking  bool
	stale     bool // the record or the definition may have changed since the last check began
}

// markStale causes a check now, or after the current one.
func (t *jobTimer) markStale(one *job) {
	if one.stale = true; !one.checking && one.queue != &t.due {
		t.push(one, 0)
		t.wake()
	}
}

func (t *jobTimer) wake() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

func (t *jobTimer) push(one *job, nextCheck millis) {
	if one.rank = nextCheck; one.stale {
		one.rank = 0
	}
	if one.queue != nil {
		heap.Fix(&t.queue, one.position)
	} else {
		heap.Push(&t.queue, one)
	}
}

// advance makes the checks due whose time is at most until. The job with the nearest next time goes
// first, because that time would replace its run.
func (t *jobTimer) advance(now, until millis) {
	for len(t.queue) > 0 && t.queue[0].rank <= until {
		one := heap.Pop(&t.queue).(*job)
		if one.rank = now + maxPatience; one.definition != nil {
			one.rank = min(one.rank, millis(one.definition.rules.schedule.next(int64(now/second)))*second)
		}
		heap.Push(&t.due, one)
	}
}

func (t *jobTimer) pop() *job { return heap.Pop(&t.due).(*job) }

func (t *jobTimer) mayStart() bool { return len(t.due) > 0 && t.busy < maxBusyChecks }

// untilNext returns the time until another check is due.
func (t *jobTimer) untilNext(now millis) time.Duration {
	wait := maxTimerSleep
	if len(t.queue) > 0 {
		wait = min(wait, max(0, t.queue[0].rank-now))
	}
	return time.Duration(wait) * time.Millisecond
}

// wasSetBack reports whether a check may have ended after now. The caller must mark those jobs as stale.
func (t *jobTimer) wasSetBack(now millis) bool {
	wasSetBack := now < t.latest
	t.latest = min(t.latest, now)
	return wasSetBack
}

func (t *jobTimer) began(one *job) {
	one.checking, one.stale = true, false
	t.checks++
	t.busy++
}

func (t *jobTimer) ended(one *job, checkedAt millis) {
	one.checking, one.checkedAt = false, checkedAt
	t.checks--
	t.latest = max(t.latest, checkedAt)
	t.wake()
}

// A checkQueue implements [heap.Interface].
type checkQueue []*job

func (q checkQueue) Len() int { return len(q) }

func (q checkQueue) Less(a, b int) bool { return q[a].rank < q[b].rank }

func (q checkQueue) Swap(a, b int) {
	q[a], q[b] = q[b], q[a]
	q[a].position, q[b].position = a, b
}

func (q *checkQueue) Push(element any) {
	one := element.(*job)
	one.position, one.queue = len(*q), q
	*q = append(*q, one)
}

func (q *checkQueue) Pop() any {
	last := len(*q) - 1
	one := (*q)[last]
	one.queue = nil
	(*q)[last], *q = nil, (*q)[:last] // the array must not keep a removed job alive
	return one
}
