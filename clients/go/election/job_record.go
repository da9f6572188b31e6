package election

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"time"
)

const (
	maxHostBytes      = 64
	maxCandidateBytes = 240
	maxErrorBytes     = 120
	shortErrorBytes   = 40
	maxRecordNumber   = 1 << 40
)

var (
	errNotARecord    = errors.New("the checkpoint is not a job record")
	controlCharacter = regexp.MustCompile(`[[:cntrl:]]`)
	recordTime       = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3,})?Z$`)
)

// millis is a duration or a Unix time in milliseconds. An unknown time is 0.
type millis int64

func (t millis) format() string {
	return time.UnixMilli(int64(t)).UTC().Format("2006-01-02T15:04:05.000Z")
}

// A record is the state of a job, which `electctl run` also stores in the checkpoint.
type record struct {
	schedule string
	dueAt    millis // the job is overdue after this time; 0 if it is not registered
	success  success
	attempt  attempt

	runner      string // "service" or "command"
	nextAt      millis // the next scheduled time, for readers that cannot evaluate the schedule
	requestedAt millis // one more time, from `electctl jobs run` or the previous schedule
	pausedUntil millis
	overdueAt   millis  // for readers: replaces dueAt, from which 1.2 infers a missed run
	retryAt     millis  // for readers: the earliest retry, unless the attempt succeeds
	maxAttempts int64   // for readers: the limit, if the attempt has reached it
	lastFailure attempt // before the attempt, and only while that has not failed
	history     string  // a letter for each time that ran before that of the attempt
	forgotten   bool    // retired, so lists and alerts omit the job
}

// A success has no invokedAt if the job has never succeeded.
type success struct {
	invokedAt, finishedAt millis
	host, candidate       string
}

// An attempt has no result if the job has never been started.
type attempt struct {
	result, host, errorText        string
	status                         int64
	number                         int64  // 1 for the first attempt at this scheduled time
	period                         millis // the scheduled time
	invokedAt, startedAt, duration millis
	localTime                      millis // the period in the runner's time zone data, if the schedule names a zone
}

// parseRecord ignores unknown members, as electctl does. Its errors do not quote the text.
func parseRecord(text string) (r record, err error) {
	if text == "" {
		return r, nil
	}
	root := recordObject{err: &err}
	if json.Unmarshal([]byte(text), &root.members) != nil || root.members == nil {
		return r, fmt.Errorf("%w: it is not a JSON object", errNotARecord)
	}
	job := root.object("job")
	r.success = success{root.time("invoked_at"), root.time("finished_at"), root.text("host"), root.text("candidate")}
	root.require("finished_at", r.success.finishedAt != 0 || r.success.invokedAt == 0)
	root.require("invoked_at", r.success.invokedAt != 0 || r.success.finishedAt == 0)
	r.schedule, r.dueAt = job.text("schedule"), job.time("due_at")
	// The first format has only the success. Other values with these times belong to an application.
	hasSuccess := r.success.invokedAt != 0 && root.members["host"] != nil && root.members["candidate"] != nil
	job.require("due_at", r.dueAt != 0 || hasSuccess)
	r.attempt, r.lastFailure = job.attempt("attempt"), job.attempt("last_failure")
	r.runner, r.history = job.text("runner"), job.text("history")
	r.nextAt, r.requestedAt, r.pausedUntil = job.time("next_at"), job.time("requested_at"), job.time("paused_until")
	r.overdueAt, r.retryAt, r.maxAttempts = job.time("overdue_at"), job.time("retry_at"), job.number("max_attempts")
	r.forgotten = string(job.members["forgotten"]) == "true"
	return r, err
}

// format omits more and more of the members that no decision needs, until the record fits.
func (r record) format() string {
	for _, shorten := range []func(){
		func() {
			r.attempt.errorText = cutText(r.attempt.errorText, shortErrorBytes)
			r.lastFailure.errorText = cutText(r.lastFailure.errorText, shortErrorBytes)
		},
		func() { r.success.candidate = "" },
		func() { r.lastFailure = attempt{} },
		func() {
			r.history, r.nextAt, r.overdueAt, r.retryAt, r.maxAttempts, r.attempt.errorText = "", 0, 0, 0, 0, ""
		},
		func() { r.success.host = "" },
	} {
		if text := compactJSON(r.members()); len(text) <= maxTextBytes {
			return text
		}
		shorten()
	}
	return compactJSON(r.members())
}

func (r record) members() fields {
	job := fields{"schedule": r.schedule, "runner": r.runner, "history": r.history}
	maps.DeleteFunc(job, func(_ string, text any) bool { return text == "" })
	if r.forgotten {
		job["forgotten"] = true
	}
	if r.maxAttempts != 0 {
		job["max_attempts"] = r.maxAttempts
	}
	for name, t := range map[string]millis{
		"due_at": r.dueAt, "overdue_at": r.overdueAt, "next_at": r.nextAt,
		"requested_at": r.requestedAt, "paused_until": r.pausedUntil, "retry_at": r.retryAt,
	} {
		if t != 0 {
			job[name] = t.format()
		}
	}
	for name, a := range map[string]attempt{"attempt": r.attempt, "last_failure": r.lastFailure} {
		if a.result != "" {
			job[name] = a.members()
		}
	}
	root := fields{"job": job}
	if s := r.success; s.invokedAt != 0 {
		root["invoked_at"], root["finished_at"] = s.invokedAt.format(), s.finishedAt.format()
		root["host"], root["candidate"] = s.host, cutText(s.candidate, maxCandidateBytes)
	}
	return root
}

func (a attempt) members() fields {
	members := fields{
		"result": a.result, "host": a.host, "status": a.status, "number": a.number,
		"period": a.period.format(), "invoked_at": a.invokedAt.format(), "started_at": a.startedAt.format(),
		"duration_ms": a.duration,
	}
	if a.errorText != "" {
		members["error"] = a.errorText
	}
	if a.localTime != 0 && a.result == "succeeded" { // it would only take space in a failure
		members["local_time"] = a.localTime.format()
	}
	return members
}

// errorLine returns the first line. Control characters become spaces, because agents reject a NUL.
func errorLine(text string) string {
	if end := strings.IndexAny(text, "\r\n"); end >= 0 {
		text = text[:end]
	}
	return controlCharacter.ReplaceAllString(cutText(text, maxErrorBytes), " ")
}

func compactJSON(root fields) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(root) // strings and integers cannot fail
	return strings.TrimSpace(text.String())
}

// cutText returns at most size bytes of the text, without splitting a character.
func cutText(text string, size int) string {
	return strings.ToValidUTF8(text[:min(len(text), size)], "")
}

// A recordObject reads members more strictly than a struct would, which accepts null and names in
// any case. A missing member is empty or 0. The first invalid member sets err.
type recordObject struct {
	members map[string]json.RawMessage
	err     *error
}

func (o recordObject) require(name string, valid bool) {
	if !valid && *o.err == nil {
		*o.err = fmt.Errorf("%w: %q is missing or invalid", errNotARecord, name)
	}
}

func (o recordObject) decode(name string, value any) {
	raw := o.members[name]
	o.require(name, raw == nil || (string(raw) != "null" && json.Unmarshal(raw, value) == nil))
}

func (o recordObject) object(name string) recordObject {
	member := recordObject{err: o.err}
	o.decode(name, &member.members)
	return member
}

func (o recordObject) attempt(name string) attempt {
	a := o.object(name)
	if a.members != nil {
		a.require("result", a.text("result") != "")
		a.require("period", a.members["period"] != nil)
	}
	return attempt{
		result: a.text("result"), host: a.text("host"), status: a.number("status"), number: a.number("number"),
		period: a.time("period"), invokedAt: a.time("invoked_at"), startedAt: a.time("started_at"),
		duration: millis(a.number("duration_ms")), errorText: a.text("error"), localTime: a.time("local_time"),
	}
}

func (o recordObject) text(name string) (value string) {
	o.decode(name, &value)
	return value
}

func (o recordObject) number(name string) (value int64) {
	o.decode(name, &value)
	o.require(name, 0 <= value && value <= maxRecordNumber)
	return value
}

func (o recordObject) time(name string) millis {
	if o.members[name] == nil {
		return 0
	}
	text := o.text(name)
	value, err := time.Parse(time.RFC3339, text)
	o.require(name, err == nil && recordTime.MatchString(text))
	return millis(value.UnixMilli())
}
