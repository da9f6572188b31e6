package election

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Every agent enforces these limits, whatever its settings. local:// only warns about them, because
// an error would break programs that never run elsewhere.
const (
	maxNameBytes  = 253
	maxGroupBytes = 230
	suffixBytes   = 13
	minTerm       = 100 * time.Millisecond
	maxTerm       = 24 * 24 * time.Hour
	maxOption     = time.Hour
)

var validKind = regexp.MustCompile(`^[A-Za-z0-9._-]{1,63}$`)

// warnAboutLimits takes the name of an election, or of a group if sharded is set.
func (o *Options) warnAboutLimits(election string, sharded bool) {
	checkName := func(option, name string, limit int) {
		if len(name) > limit || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
			warnLocalOnly(o.Logger, "%s: must be 1 to %d bytes of UTF-8 without control characters", option, limit)
		}
	}
	checkDuration := func(option string, value, low, high time.Duration) {
		if value = value.Truncate(time.Millisecond); value < low || value > high {
			warnLocalOnly(o.Logger, "%s: must be between %v and %v, got %v", option, low, high, value)
		}
	}
	if !validKind.MatchString(o.Kind) {
		warnLocalOnly(o.Logger, "Kind: must be 1 to 63 characters of A-Z a-z 0-9 . _ -")
	}
	if sharded && (len(election) > maxGroupBytes || strings.Contains(election, "/")) {
		warnLocalOnly(o.Logger, `group: must be at most %d bytes without "/"`, maxGroupBytes)
	}
	checkName("election", election, maxNameBytes)
	switch {
	case o.ExactName:
		checkName("Name", o.Name, maxNameBytes)
	case sharded: // the member and the shard's candidate each add a suffix
		checkName("Name", o.Name, maxNameBytes-2*suffixBytes)
	default:
		checkName("Name", o.Name, maxNameBytes-suffixBytes)
	}
	if *o.Priority < 0 || *o.Priority > worstPriority {
		warnLocalOnly(o.Logger, "Priority: must be between 0 and %d, got %d", worstPriority, *o.Priority)
	}
	checkDuration("Term", o.Term, minTerm, maxTerm)
	checkDuration("FailBackDelay", o.FailBackDelay, 0, maxOption)
	checkDuration("MinTenure", o.MinTenure, 0, maxOption)
	checkDuration("LockDelay", o.LockDelay, 0, maxOption)
	if !isValidText(o.Metadata) {
		warnLocalOnly(o.Logger, "Metadata: must be valid Unicode without NUL")
	}
}

// isValidText reports whether an agent would store the text unchanged.
func isValidText(text string) bool { return utf8.ValidString(text) && !strings.Contains(text, "\x00") }

func warnLocalOnly(logger *slog.Logger, format string, args ...any) {
	logger.Warn("value works only with local://", "error", fmt.Sprintf(format, args...))
}
