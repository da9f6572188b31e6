package election

const (
	second millis = 1000
	minute        = 60 * second

	checkInterval            = 5 * minute
	maxClockAhead            = 5 * minute
	minLateness, maxLateness = 5 * minute, 12 * 60 * minute
	minPause, maxPause       = second, 5 * second
	maxBackoffExponent       = 12 // over seven years
)

var exitStatuses = map[string]int64{"succeeded": 0, "failed": 1, "aborted": 75, "timeout": 124}

type action int

const (
	actionWait     action = iota // do nothing before until
	actionRegister               // write the record
	actionRun                    // write the record, which has the running attempt, and call the function
)

type decision struct {
	action action
	until  millis
	record record
}

// A plan decides when one process runs a job, and what the record becomes. Only the latest past
// time of the schedule can run. It has no I/O and no clock, and one goroutine uses it at a time.
type plan struct {
	schedule *schedule
	attempts int64
	host     string
	addedAt  millis
	finished millis // a scheduled time, in case the record is lost
}

func newPlan(s *schedule, name string, attempts int, now millis) *plan {
	return &plan{schedule: s, attempts: int64(attempts), host: cutText(name, maxHostBytes), addedAt: now}
}

func (p *plan) decide(r record, now millis) decision {
	p.addedAt = min(p.addedAt, now) // the clock may have been set back
	scheduled := p.latest(now)
	isRegistered := r.schedule == p.schedule.text && r.dueAt != 0
	if !isRegistered {
		r.schedule, r.dueAt = p.schedule.text, p.dueAt(scheduled)+r.attempt.duration
	}

	// Only shortly after a scheduled time, so that a process whose own clock is far behind does not
	// repeat a run each time that it checks.
	trusted := r
	if now-scheduled < minute {
		trusted = r.withoutFuture(now)
	}
	if trusted.isFinished(scheduled) {
		p.finished = scheduled
	}
	startAt, isOwed := p.startAt(trusted, scheduled)

	until := min(p.next(now), now+checkInterval)
	switch {
	case isOwed && startAt <= now:
		return decision{action: actionRun, record: p.start(trusted, scheduled, now)}
	case !isRegistered:
		return decision{action: actionRegister, record: r}
	case isOwed:
		until = min(until, startAt)
	}
	return decision{action: actionWait, until: until}
}

// finish returns the record of a run with its result.
func (p *plan) finish(r record, result string, duration millis, candidate string, now millis) record {
	r.attempt.result, r.attempt.status, r.attempt.duration = result, exitStatuses[result], duration
	if result == "succeeded" { // otherwise dueAt stays, so that a failing job becomes overdue
		r.success = success{r.attempt.period, now, p.host, candidate}
		r.dueAt = p.dueAt(r.attempt.period) + duration
	}
	return r
}

// pause returns the time to wait after a lost campaign or an error.
func (p *plan) pause(now millis) millis {
	return min(pauseAfter(now-p.latest(now)), p.next(now)-now)
}

func (p *plan) latest(t millis) millis { return millis(p.schedule.latest(int64(t/second))) * second }

func (p *plan) next(t millis) millis { return millis(p.schedule.next(int64(t/second))) * second }

// startAt returns when this process may start an attempt, and whether a run is owed.
func (p *plan) startAt(r record, scheduled millis) (millis, bool) {
	last := r.attempt
	if p.finished == scheduled {
		return 0, false
	}
	if last.period != scheduled {
		// A new or rescheduled job does not run on deployment, but a missed run does.
		return scheduled, p.addedAt < scheduled || r.dueAt < p.dueAt(scheduled)
	}
	// A running attempt is retried too, because only the lease shows whether it is alive.
	backoff := second
	for i := min(last.number-1, maxBackoffExponent); i > 0; i-- {
		backoff *= 5
	}
	retryAt := last.startedAt + last.duration + backoff
	if last.host == p.host { // other hosts go first
		retryAt += 2 * pauseAfter(retryAt-scheduled)
	}
	return retryAt, last.number < p.attempts
}

func (p *plan) start(r record, scheduled, now millis) record {
	number := int64(1)
	if r.attempt.period == scheduled {
		number += r.attempt.number
	}
	r.attempt = attempt{result: "running", host: p.host, number: number, period: scheduled, invokedAt: scheduled, startedAt: now}
	return r
}

// dueAt returns the deadline of the scheduled time that follows this one.
func (p *plan) dueAt(scheduled millis) millis {
	next := p.next(scheduled)
	return next + min(max((p.next(next)-next)/2, minLateness), maxLateness)
}

func pauseAfter(sinceScheduled millis) millis { return min(max(sinceScheduled/10, minPause), maxPause) }

// withoutFuture drops what a host with a wrong clock has recorded. It would stop the job until that time.
func (r record) withoutFuture(now millis) record {
	if r.success.invokedAt > now+maxClockAhead {
		r.success = success{}
	}
	if r.attempt.period > now+maxClockAhead {
		r.attempt = attempt{}
	}
	return r
}

// isFinished also checks the attempt, because electctl can be invoked slightly early.
func (r record) isFinished(scheduled millis) bool {
	return r.success.invokedAt >= scheduled || r.attempt.period > scheduled ||
		(r.attempt.period == scheduled && r.attempt.result == "succeeded")
}
