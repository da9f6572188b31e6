package election

import (
	"sync"
	"time"
)

const (
	maxRestartDelay = time.Minute
	maxTimeToFail   = 5 * time.Minute // a call that ran for longer was working
	minYieldTerms   = 10
	maxYieldTerms   = 100
)

// A series is the consecutive failures in one election.
type series struct {
	count       int
	first, last stopwatch
	recovery    time.Duration // a call that runs for this long ends the series
	yieldsFor   time.Duration
}

// workFailures counts consecutive failures of supervised work, and decides when a process yields
// to others. The shards of a member share it, because a member that yields is assigned other shards.
type workFailures struct {
	opts    *Options
	sharded bool

	mu      sync.Mutex
	series  map[string]series
	running map[string]stopwatch
}

func newWorkFailures(opts *Options, sharded bool) *workFailures {
	return &workFailures{opts: opts, sharded: sharded, series: map[string]series{}, running: map[string]stopwatch{}}
}

func (w *workFailures) began(election string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[election] = w.opts.Clock.start()
}

// ended returns the time to wait before the next campaign.
func (w *workFailures) ended(election string, failed bool) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	term, ran := w.opts.Term, w.running[election]()
	delete(w.running, election)
	s, found := w.series[election]
	if !found || ran >= s.recovery || s.last() >= 2*s.yieldsFor {
		delete(w.series, election)
		s = series{first: w.opts.Clock.start(), recovery: term}
	}
	if !failed {
		return 0
	}
	if ran <= maxTimeToFail {
		s.recovery = max(s.recovery, 2*ran)
	}
	age := s.first()
	s.count++
	s.last = w.opts.Clock.start()
	s.yieldsFor = max(s.recovery, minYieldTerms*term, min(age, maxYieldTerms*term))
	w.series[election] = s
	if w.sharded && age >= term {
		return term // the agent offers a shard to other members only after a vacancy
	}
	delay := min(time.Second<<min(s.count-1, 16), term, maxRestartDelay)
	return jitter(delay/2, delay)
}

// count returns the length of the longest series that has a recent failure.
func (w *workFailures) count() (longest int) {
	for _, s := range w.unresolved() {
		if s.last() < max(minYieldTerms*w.opts.Term, s.recovery) {
			longest = max(longest, s.count)
		}
	}
	return longest
}

// yields reports whether campaigns must not preempt a leader.
func (w *workFailures) yields() bool {
	for _, s := range w.unresolved() {
		if s.count > 1 && s.last() < s.yieldsFor {
			return true
		}
	}
	return false
}

// unresolved returns the series after which no call has begun and run for long enough.
func (w *workFailures) unresolved() (result []series) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ages := make([]time.Duration, 0, len(w.running))
	for _, elapsed := range w.running {
		ages = append(ages, elapsed())
	}
	for _, s := range w.series {
		resolved, quiet := false, s.last()
		for _, age := range ages {
			resolved = resolved || (s.recovery <= age && age <= quiet)
		}
		if !resolved {
			result = append(result, s)
		}
	}
	return result
}
