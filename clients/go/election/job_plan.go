package election

const (
	second millis = 1000
	minute        = 60 * second

	checkInterval            = 5 * minute
	maxClockAhead            = 5 * minute
	maxZoneDifference        = 3 * 60 * minute // between two versions of a zone's rules
	minLateness, maxLateness = 5 * minute, 12 * 60 * minute
	minPause, maxPause       = second, 5 * second
	maxBackoffExponent       = 12 // over seven years
	takeoverDelay            = 5 * second
	maxDeferral              = minute
	maxDeferralGap           = 10 * second
	historyLength            = 30
	serviceRunner            = "service"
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

type outcome struct {
	result, errorText string
	duration          millis
}

// A plan decides when one process runs a job, and what the record becomes. Only the latest past
// time of the schedule can run, and after it a time that an operator has requested, or that was due
// under the previous schedule. It sends no request and has no clock, and one goroutine uses it at a time.
type plan struct {
	jobRules
	host       string
	addedAt    millis
	finished   millis // a scheduled time, in case the record is lost
	carried    millis // a time that was due when the schedule changed, until it is over
	returnedAt millis // if this process has removed the job before; the retirement may not be stored

	requestedAt, disruptedAt, takeoverAt millis

	deferredFor                     millis // the start of the attempt whose takeover is delayed
	firstDeferredAt, lastDeferredAt millis

	seen attempt // the latest one, in case the record is lost

	wasListed bool // whether it has read a record that was not retired
}

// jobRules are the arguments of a job that affect its record.
type jobRules struct {
	schedule     *schedule
	attempts     int64
	overdueAfter millis // 0 selects the default
}

func newPlan(rules jobRules, name string, now millis) *plan {
	return &plan{jobRules: rules, host: cutText(name, maxHostBytes), addedAt: now, disruptedAt: now}
}

// change replaces the rules as of now. A new schedule starts at its next time.
func (p *plan) change(rules jobRules, now millis) {
	if rules.schedule.text != p.schedule.text {
		if due := p.latest(now); p.addedAt < due && p.finished != due {
			p.carried = due
		}
		p.addedAt = now
	}
	p.jobRules = rules
}

func (p *plan) decide(stored record, now millis) decision {
	p.addedAt, p.returnedAt = min(p.addedAt, now), min(p.returnedAt, now) // the clock may have been set back
	scheduled, r := p.latest(now), stored
	if stored != (record{}) && !stored.forgotten {
		p.wasListed = true
	}
	// A process that adds a retired job lists it again. An old replica must not do that.
	if (r.forgotten && !p.wasListed) || (0 < r.nextAt && r.nextAt <= p.returnedAt) {
		r = r.asNew()
	} else {
		r = p.withDueRun(r, now)
	}
	r = p.registered(p.withCarriedRun(r, now), scheduled)
	r = p.withDeadline(p.postponed(r, scheduled), scheduled)
	p.requestedAt = r.requestedAt
	if !p.hasLostAttempt(r.attempt, now) {
		p.seen = r.attempt
	}

	// Only shortly after a scheduled time, so that a process whose own clock is far behind does not
	// repeat a run each time that it checks.
	trusted := r
	if now-scheduled < minute {
		trusted = r.withoutFuture(now)
	}
	if trusted.isFinished(scheduled) {
		p.finished = scheduled
	} else if p.hasRunEarlier(trusted, scheduled) {
		p.addedAt = max(p.addedAt, scheduled) // in case the record loses localTime
	}
	startAt, mayStart := p.startAt(trusted, scheduled)
	mayStart = mayStart && p.isOwed(trusted, scheduled)
	isPending := r.requestedAt > scheduled || (r.requestedAt > 0 && p.finished != scheduled)
	if !mayStart && isPending && !trusted.isFinished(r.requestedAt) {
		scheduled = r.requestedAt
		startAt, mayStart = p.startAt(trusted, scheduled)
	}

	until := min(p.next(now), now+checkInterval)
	if mayStart {
		until = min(until, max(startAt, r.pausedUntil))
	}
	switch {
	case until <= now:
		return decision{action: actionRun, record: p.start(trusted, scheduled, now)}
	case r != stored:
		r.forgotten = false
		return decision{action: actionRegister, record: r}
	}
	return decision{action: actionWait, until: until}
}

// disrupted sets the time of the process's last failed request, or else of its start.
func (p *plan) disrupted(t millis) {
	if t != p.disruptedAt {
		p.disruptedAt, p.takeoverAt = t, 0
	}
}

// decideAsLeader is like decide, but a runner that may have shared an outage can take its lease back.
func (p *plan) decideAsLeader(stored record, now millis) decision {
	d, last := p.decide(stored, now), stored.attempt
	isLost := p.hasLostAttempt(last, now) // which also proves an outage
	if isLost {
		last = p.seen
	}
	if d.action != actionRun || last.result != "running" || (!isLost && p.disruptedAt < last.startedAt) {
		return d
	}
	// The clock may have been set back.
	if p.takeoverAt == 0 || p.deferredFor != last.startedAt || p.takeoverAt > now+takeoverDelay {
		p.takeoverAt = now + takeoverDelay
	}

	// Another job may stay unavailable, so its failures must not delay a takeover forever.
	// While this process keeps winning the lease, the runner could have won it too.
	if gap := now - p.lastDeferredAt; p.deferredFor != last.startedAt || gap < 0 || gap > maxDeferralGap {
		p.deferredFor, p.firstDeferredAt = last.startedAt, now
	}
	p.lastDeferredAt = now
	if until := min(p.takeoverAt, p.firstDeferredAt+maxDeferral); now < until {
		return decision{action: actionWait, until: until}
	}
	return d
}

// hasLostAttempt reports whether the record is older than a running attempt that this process has read.
func (p *plan) hasLostAttempt(stored attempt, now millis) bool {
	return p.seen.result == "running" && stored.startedAt < p.seen.startedAt && p.seen.startedAt <= now+maxClockAhead
}

// finish returns the stored record with the outcome of a run, or false if the outcome is obsolete.
func (p *plan) finish(run, stored record, o outcome, candidate string, now millis) (record, bool) {
	setDefault(&stored, run)
	own, succeeded := run.attempt, o.result == "succeeded"
	r := p.registered(stored, own.startedAt)
	r.forgotten = false
	switch last := r.attempt; {
	case r.isFinished(own.period):
		return record{}, false
	case last.isSame(own):
		if !succeeded {
			own.number = last.number // 0 if an operator has requested a retry
		}
	case succeeded || last.period < own.period: // the latter if the store has lost the attempt
		r = r.withAttempt(own)
	default:
		return record{}, false
	}
	own.result, own.status, own.duration, own.errorText = o.result, exitStatuses[o.result], o.duration, errorLine(o.errorText)
	r.attempt = own
	if !succeeded { // dueAt stays, so that a failing job becomes overdue
		r.lastFailure = attempt{}
		return p.withRetry(r), true
	}
	r.retryAt, r.maxAttempts = 0, 0
	r.success = success{own.period, now, p.host, candidate}
	r.dueAt, r.overdueAt, r.nextAt = p.dueAt(own.startedAt)+o.duration, p.overdueAt(own.startedAt), p.next(own.startedAt)
	if r.requestedAt <= own.period {
		r.requestedAt = 0
	}
	if r.pausedUntil <= own.startedAt {
		r.pausedUntil = 0
	}
	return r, true
}

// isReplaced reports whether another attempt has followed the run, which must then hold no lease.
func isReplaced(run, stored record) bool {
	own, last := run.attempt, stored.attempt
	if stored.isFinished(own.period) {
		return true
	}
	// A store that has lost the attempt has an earlier time, or the attempt before a retry.
	return last.period == own.period && !last.isSame(own) && !last.isSame(run.lastFailure)
}

func (a attempt) isSame(other attempt) bool {
	return a.host == other.host && a.startedAt == other.startedAt
}

// pause returns the time to wait after a lost campaign or an error.
func (p *plan) pause(now millis) millis {
	scheduled := p.latest(now)
	if p.requestedAt <= now {
		scheduled = max(scheduled, p.requestedAt)
	}
	return min(pauseAfter(now-scheduled), p.next(now)-now)
}

func (p *plan) latest(t millis) millis { return millis(p.schedule.latest(int64(t/second))) * second }

func (p *plan) next(t millis) millis { return millis(p.schedule.next(int64(t/second))) * second }

// withDueRun turns the run that another schedule still owes into a request, which outlasts it.
func (p *plan) withDueRun(r record, now millis) record {
	if r.schedule == p.schedule.text || r.runner != serviceRunner || r.forgotten {
		return r
	}
	// A time after this process was added is left to the replicas that have the other schedule,
	// unless they have started it. They may have been removed before that time.
	trusted := r.withoutFuture(now)
	changedAt := max(p.addedAt, trusted.attempt.period)
	s, err := parseSchedule(r.schedule, "", int64(changedAt/second))
	if err != nil { // this host may lack the time zone
		return r
	}
	other := newPlan(jobRules{schedule: s, attempts: p.attempts}, p.host, changedAt)
	due := other.latest(changedAt)
	hasCome := due == trusted.attempt.period || r.nextAt <= due // dueAt depends on the zone data
	if _, mayStart := other.startAt(trusted, due); mayStart && hasCome && other.isOwed(trusted, due) {
		r.requestedAt = max(r.requestedAt, due)
	}
	return r
}

// withCarriedRun is like withDueRun, but the record may never have had the previous schedule.
func (p *plan) withCarriedRun(r record, now millis) record {
	trusted := r.withoutFuture(now)
	if _, mayStart := p.startAt(trusted, p.carried); !mayStart || trusted.isFinished(p.carried) || r.isAbandoned(p.carried) {
		p.carried = 0
	}
	r.requestedAt = max(r.requestedAt, p.carried)
	return r
}

// withDeadline applies another overdueAfter to the next run, unless the job is behind.
func (p *plan) withDeadline(r record, scheduled millis) record {
	isBehind := r.nextAt != p.next(scheduled) || r.attempt.isUnsuccessful()
	if !isBehind && !r.forgotten && !p.isOwed(r, scheduled) {
		r.overdueAt = p.overdueAt(scheduled)
	}
	return r
}

func (p *plan) registered(r record, scheduled millis) record {
	if r.schedule != p.schedule.text || r.dueAt == 0 {
		r.schedule, r.dueAt, r.overdueAt = p.schedule.text, p.dueAt(scheduled)+r.attempt.duration, p.overdueAt(scheduled)
		r.attempt.localTime = 0 // of another zone
	} else if r.runner == serviceRunner {
		return r
	}
	r.runner, r.nextAt = serviceRunner, p.next(scheduled)
	if r.attempt.result == "" || r.attempt.period != r.requestedAt {
		r.retryAt, r.maxAttempts = 0, 0
	}
	return r
}

// isOwed reports whether the time must run. A new or rescheduled job does not run on deployment,
// but a missed run does.
func (p *plan) isOwed(r record, scheduled millis) bool {
	switch {
	case p.finished == scheduled || r.isFinished(scheduled) || p.hasRunEarlier(r, scheduled) || r.isAbandoned(scheduled):
		return false
	case p.addedAt < scheduled || r.attempt.period == scheduled:
		return true
	case 0 < r.nextAt && r.nextAt <= scheduled: // dueAt includes the duration of the last run
		return true
	}
	return r.dueAt < p.dueAt(scheduled)
}

// postponed corrects the due time of a host whose zone data has earlier times. It would look like a
// missed run, and make the job overdue once that host is gone.
func (p *plan) postponed(r record, scheduled millis) record {
	deadline, early := p.dueAt(scheduled), p.next(scheduled)-r.nextAt
	isSameNext := 0 < early && early <= maxZoneDifference && r.nextAt-scheduled > maxZoneDifference
	isUpToDate := isSameNext && r.dueAt+early >= deadline
	if dueAt := deadline + r.attempt.duration; r.dueAt < dueAt && (isUpToDate || p.hasRunEarlier(r, scheduled)) {
		r.dueAt, r.overdueAt = dueAt, p.overdueAt(scheduled)
	}
	return r
}

// hasRunEarlier reports whether a host with other zone data has just completed the same local time.
func (p *plan) hasRunEarlier(r record, scheduled millis) bool {
	last := r.attempt
	if last.result != "succeeded" || last.period >= scheduled || last.localTime == 0 || last.localTime != p.localTime(scheduled) {
		return false
	}
	// Any other schedule repeats a local time, unless the hosts' times would alternate.
	return p.schedule.zoned.fixed || p.latest(scheduled-1) < last.period
}

func (p *plan) localTime(t millis) millis {
	return millis(p.schedule.localTime(int64(t/second))) * second
}

// startAt returns when this process may start an attempt, and whether an attempt is left.
func (p *plan) startAt(r record, scheduled millis) (millis, bool) {
	last := r.attempt
	if last.period != scheduled {
		return scheduled, true
	}
	if last.number == 0 { // an operator has requested a retry
		return scheduled, true
	}
	// A running attempt is retried too, because only the lease shows whether it is alive.
	retryAt := last.backoffEnd()
	if last.host == p.host { // other hosts go first
		retryAt += 2 * pauseAfter(retryAt-scheduled)
	}
	return retryAt, last.number < p.attempts
}

func (a attempt) backoffEnd() millis {
	backoff := second
	for i := min(a.number-1, maxBackoffExponent); i > 0; i-- {
		backoff *= 5
	}
	return a.startedAt + a.duration + backoff
}

// withRetry records what follows a failure. The start does so too, because the process can die.
func (p *plan) withRetry(r record) record {
	r.retryAt, r.maxAttempts = 0, 0
	if r.attempt.number >= p.attempts {
		r.maxAttempts = p.attempts
	} else if r.attempt.number > 0 {
		r.retryAt = r.attempt.backoffEnd()
	}
	return r
}

func (p *plan) start(r record, scheduled, now millis) record {
	number := int64(1)
	if r.attempt.period == scheduled {
		number += r.attempt.number
	}
	if r.requestedAt < scheduled {
		r.requestedAt = 0
	}
	r.nextAt, r.forgotten = p.next(now), false
	running := attempt{result: "running", host: p.host, number: number, period: scheduled, invokedAt: scheduled, startedAt: now}
	running.localTime = p.localTime(scheduled)
	return p.withRetry(r.withAttempt(running))
}

// dueAt returns the default deadline of the first scheduled time after t.
func (p *plan) dueAt(t millis) millis {
	next := p.next(t)
	return next + min(max((p.next(next)-next)/2, minLateness), maxLateness)
}

func (p *plan) overdueAt(t millis) millis {
	if p.overdueAfter == 0 {
		return 0
	}
	return p.next(t) + p.overdueAfter
}

// pauseAfter returns the time between two tries of something that has been due for this long.
func pauseAfter(elapsed millis) millis { return min(max(elapsed/10, minPause), maxPause) }

func (a attempt) isUnsuccessful() bool { return a.result != "" && a.result != "succeeded" }

// asNew drops what the job owes. Its success and its pause stay, so that no run starts by mistake.
func (r record) asNew() record {
	if r.attempt.isUnsuccessful() {
		r = r.withAttempt(attempt{})
	}
	r.forgotten, r.dueAt, r.retryAt, r.maxAttempts = false, 0, 0, 0
	return r
}

// isAbandoned reports whether the time had failed before the job was retired and added again.
func (r record) isAbandoned(scheduled millis) bool {
	return r.attempt.result == "" && !r.forgotten && r.lastFailure.result != "" && r.lastFailure.period == scheduled
}

// withAttempt replaces the attempt, and moves the old one into the history and the last failure.
func (r record) withAttempt(next attempt) record {
	last := r.attempt
	if last.result != "" && last.period != next.period {
		r.history += r.historyLetter()
		r.history = r.history[max(0, len(r.history)-historyLength):]
	}
	if last.result == "running" {
		last.result = "lost"
	}
	if last.isUnsuccessful() {
		r.lastFailure = last
	}
	r.attempt = next
	return r
}

func (r record) historyLetter() string {
	switch {
	case r.attempt.result != "succeeded":
		return "f"
	case r.attempt.number > 1 || r.lastFailure.period == r.attempt.period:
		return "r"
	}
	return "s"
}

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
