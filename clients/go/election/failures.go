package election

import (
	"maps"
	"regexp"
	"time"
)

const (
	repeatInterval = time.Minute
	maxCauses      = 32
)

// varying matches the parts of an error that change while its cause does not: the local address of
// a connection, and a countdown.
var varying = regexp.MustCompile(`\S+->|retry in \d+ m?s`)

// A failureLog counts consecutive request failures, and logs each of their causes once a minute.
type failureLog struct {
	opts   *Options
	count  int
	logged map[string]stopwatch
}

func (f *failureLog) failed(err error) {
	f.count++
	f.log(err)
}

// failedQuietly counts a rate limit that the library has caused, and that a retry overcomes.
func (f *failureLog) failedQuietly(err error) {
	f.count++
	f.opts.Logger.Debug("rate limit reached; retrying", "error", err)
}

// log reports a failure without counting it.
func (f *failureLog) log(err error) {
	if f.logged == nil {
		f.logged = map[string]stopwatch{}
	}
	maps.DeleteFunc(f.logged, func(_ string, age stopwatch) bool { return age() >= repeatInterval })
	cause := varying.ReplaceAllString(err.Error(), "")
	if f.logged[cause] == nil && len(f.logged) < maxCauses {
		f.logged[cause] = f.opts.Clock.start()
		f.opts.Logger.Warn("request to agent failed; retrying", "error", err)
	}
}

func (f *failureLog) succeeded() {
	if len(f.logged) > 0 {
		f.opts.Logger.Info("connection to agent restored")
	}
	f.count, f.logged = 0, nil
}
