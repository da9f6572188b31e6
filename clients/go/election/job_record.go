package election

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

const (
	maxHostBytes      = 64
	maxCandidateBytes = 240
	maxRecordNumber   = 1 << 40
)

var (
	errNotARecord = errors.New("the checkpoint is not a job record")
	recordTime    = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3,})?Z$`)
)

// millis is a duration or a Unix time in milliseconds. An unknown time is 0.
type millis int64

func (t millis) format() string {
	return time.UnixMilli(int64(t)).UTC().Format("2006-01-02T15:04:05.000Z")
}

// A record is the state of a job, which `electctl run` also stores in the checkpoint. It lacks the
// member "forgotten", so every write clears that.
type record struct {
	schedule string
	dueAt    millis // the job is overdue after this time; 0 if it is not registered
	success  success
	attempt  attempt
}

// A success has no invokedAt if the job has never succeeded.
type success struct {
	invokedAt, finishedAt millis
	host, candidate       string
}

// An attempt has no result if the job has never been started.
type attempt struct {
	result, host                   string
	status                         int64
	number                         int64  // 1 for the first attempt at this scheduled time
	period                         millis // the scheduled time
	invokedAt, startedAt, duration millis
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
	job.require("due_at", r.dueAt != 0 || r.success.invokedAt != 0) // an older electctl stores only the success
	if a := job.object("attempt"); a.members != nil {
		r.attempt = attempt{
			result: a.text("result"), host: a.text("host"), status: a.number("status"), number: a.number("number"),
			period: a.time("period"), invokedAt: a.time("invoked_at"), startedAt: a.time("started_at"),
			duration: millis(a.number("duration_ms")),
		}
		a.require("result", r.attempt.result != "")
		a.require("period", a.members["period"] != nil)
	}
	return r, err
}

func (r record) format() string {
	job := fields{"schedule": r.schedule, "due_at": r.dueAt.format()}
	root := fields{"job": job}
	if s := r.success; s.invokedAt != 0 {
		root["invoked_at"], root["finished_at"] = s.invokedAt.format(), s.finishedAt.format()
		root["host"], root["candidate"] = s.host, cutText(s.candidate, maxCandidateBytes)
	}
	if a := r.attempt; a.result != "" {
		job["attempt"] = fields{
			"result": a.result, "host": a.host, "status": a.status, "number": a.number,
			"period": a.period.format(), "invoked_at": a.invokedAt.format(), "started_at": a.startedAt.format(),
			"duration_ms": a.duration,
		}
	}
	if len(compactJSON(root)) > maxTextBytes { // long names with many escapes
		root["candidate"] = ""
	}
	return compactJSON(root)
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
