package election

import (
	"context"
	"fmt"
	"time"
)

const (
	defaultAttempts = 7 // spans about an hour
	maxOverdueAfter = 366 * 24 * time.Hour
)

// A JobOption is an optional argument of [Jobs.AddWith], [Jobs.Put] and [Jobs.PutFunc].
type JobOption struct{ apply func(*jobArguments) }

// OverdueAfter makes the job overdue unless it has succeeded this long after its scheduled time. It
// must be between 1 ms and 366 days, or 0 for the default, which depends on the schedule.
func OverdueAfter(d time.Duration) JobOption {
	return JobOption{func(a *jobArguments) { a.overdueAfter = d }}
}

// jobArguments are those of Add or Put, except for the name and the function.
type jobArguments struct {
	JobOptions
	schedule     string
	overdueAfter time.Duration
}

func newJobArguments(schedule string, opts JobOptions, options []JobOption) jobArguments {
	a := jobArguments{JobOptions: opts, schedule: schedule}
	setDefault(&a.Attempts, defaultAttempts)
	for _, option := range options {
		if option.apply != nil {
			option.apply(&a)
		}
	}
	return a
}

// validate does not parse the schedule.
func (a jobArguments) validate() error {
	switch {
	case a.Attempts < 1:
		return fmt.Errorf("the number of attempts must be at least 1, got %d", a.Attempts)
	case a.Timeout < 0:
		return fmt.Errorf("the timeout must be positive, got %v", a.Timeout)
	case a.overdueAfter != 0 && (a.overdueAfter < time.Millisecond || a.overdueAfter > maxOverdueAfter):
		return fmt.Errorf("OverdueAfter must be between 1ms and 366 days, got %v", a.overdueAfter)
	}
	return nil
}

// A jobDefinition is the result of Add or Put.
type jobDefinition struct {
	arguments jobArguments
	rules     jobRules
	function  JobFunc
}

// A planChange is a definition that the next check adopts, as of the time at which it was made.
type planChange struct {
	rules      jobRules
	timeout    time.Duration
	at         millis
	wasRemoved bool
}

// Add adds a job, whose name is also that of its election. The schedule is a cron expression with
// five fields, a name such as "@daily", or an interval such as "@every 30s". Like [Jobs.Put] and
// [Jobs.Remove], it may be called at any time, also from a job, and does not wait for an agent.
//
// Add returns [ErrConfig] for an invalid argument or a repeated name.
func (j *Jobs) Add(name, schedule string, function JobFunc, opts JobOptions) error {
	return j.AddWith(name, schedule, function, opts)
}

// AddWith is like [Jobs.Add], with further options.
func (j *Jobs) AddWith(name, schedule string, function JobFunc, opts JobOptions, options ...JobOption) error {
	return j.define(name, newJobArguments(schedule, opts, options), function, false)
}

// AddFunc is like [Jobs.Add], for a function that cannot be canceled. Such a function has succeeded
// when it returns nil, even if its lease has ended meanwhile. lastSuccess is as [Lease.LastSuccess].
func (j *Jobs) AddFunc(name, schedule string, function func(scheduledAt, lastSuccess time.Time) error, opts JobOptions) error {
	return j.Add(name, schedule, withoutLease(function), opts)
}

// Put is like [Jobs.AddWith], but replaces a job of the same name. A current run finishes with its
// old function, and a run that is already due is kept. If only the function differs, Put causes no
// request. After an error, the job is unchanged.
func (j *Jobs) Put(name, schedule string, function JobFunc, opts JobOptions, options ...JobOption) error {
	return j.define(name, newJobArguments(schedule, opts, options), function, true)
}

// PutFunc is like [Jobs.Put], for a function like that of [Jobs.AddFunc].
func (j *Jobs) PutFunc(name, schedule string, function func(scheduledAt, lastSuccess time.Time) error, opts JobOptions, options ...JobOption) error {
	return j.Put(name, schedule, withoutLease(function), opts, options...)
}

func withoutLease(function func(scheduledAt, lastSuccess time.Time) error) JobFunc {
	if function == nil {
		return nil
	}
	return func(_ context.Context, lease *Lease, at time.Time) error { return function(at, lease.LastSuccess()) }
}

// Remove starts no further run of the job in this process, and lets a current one finish. While Run
// or Supervise is active, the job's record is retired in the background, even if this process has
// never had the job. The only error is [ErrConfig].
func (j *Jobs) Remove(name string) error {
	now := j.now()
	return j.changeJob(name, newElection, func(one *job) error {
		if one.removal == nil {
			one.definition, one.removal = nil, &removal{at: now, isPending: true}
			j.timer.markStale(one)
			select {
			case one.removed <- struct{}{}:
			default:
			}
		}
		return nil
	})
}

func (j *Jobs) define(name string, a jobArguments, function JobFunc, replaces bool) error {
	if function == nil {
		return fmt.Errorf("%w: job %q: the function must not be nil", ErrConfig, name)
	}
	if err := a.validate(); err != nil {
		return fmt.Errorf("%w: job %q: %w", ErrConfig, name, err)
	}
	if replaces && j.replaceFunction(name, a, function) {
		return nil
	}
	now := j.now()
	parsed, err := parseSchedule(a.schedule, a.Zone, int64(now/second))
	if err != nil {
		return fmt.Errorf("%w: invalid schedule for job %q: %w", ErrConfig, name, err)
	}
	rules := jobRules{parsed, int64(a.Attempts), millis(a.overdueAfter.Milliseconds())}
	var defined *job
	err = j.changeJob(name, New, func(one *job) error {
		if one.definition != nil && !replaces {
			return fmt.Errorf("%w: job %q has already been added", ErrConfig, name)
		}
		one.changes = append(one.changes, planChange{rules, a.Timeout, now, one.removal != nil})
		one.definition, one.removal = &jobDefinition{a, rules, function}, nil
		j.timer.markStale(one)
		defined = one
		return nil
	})
	if err != nil {
		return err
	}
	if mustMatch, next := parsed.dayFieldsWarning(int64(now / second)); mustMatch != "" {
		defined.opts.Logger.Warn(dayFieldsMessage, "must_match", mustMatch, "next", next)
	}
	return nil
}

// replaceFunction returns false unless the job already has these arguments.
func (j *Jobs) replaceFunction(name string, a jobArguments, function JobFunc) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	one := j.jobs[name]
	isSame := one != nil && one.definition != nil && one.definition.arguments == a
	if isSame {
		one.definition.function = function
	}
	return isSame
}

// changeJob calls change with the mutex. If the job is new, create returns its election.
func (j *Jobs) changeJob(name string, create func(string, Options) (*Election, error), change func(*job) error) error {
	j.mu.Lock()
	if j.jobs[name] == nil {
		j.mu.Unlock() // create reads files, and can log
		e, err := create(name, j.opts.Options)
		if err != nil {
			return err
		}
		one := &job{jobSession: newJobSession(e), owner: j, name: name}
		one.onFailure = j.requestFailed
		if j.mu.Lock(); j.jobs[name] == nil {
			j.jobs[name] = one
		}
	}
	defer j.mu.Unlock()
	return change(j.jobs[name])
}

func (j *job) adoptChanges() {
	j.owner.mu.Lock()
	changes := j.changes
	j.changes = nil
	j.owner.mu.Unlock()
	for _, c := range changes {
		if j.plan == nil || c.wasRemoved {
			j.plan = newPlan(c.rules, j.opts.Name, c.at)
		} else {
			j.plan.change(c.rules, c.at)
		}
		if c.wasRemoved {
			j.plan.returnedAt = c.at
		}
		j.timeout = c.timeout
	}
}

// adoptFunction returns false if the plan is outdated. The next check then follows immediately.
func (j *job) adoptFunction() bool {
	j.owner.mu.Lock()
	defer j.owner.mu.Unlock()
	isCurrent := j.definition != nil && len(j.changes) == 0
	if isCurrent {
		j.function = j.definition.function
	}
	return isCurrent
}
