package election

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// In this file, times are Unix times in seconds. A local time is a Unix time plus the UTC offset.
const (
	maxScheduleBytes = 200
	secondsPerDay    = 86400
	maxInterval      = 366 * secondsPerDay
	horizon          = 41 * maxInterval // February 29 can take 40 years to fall on a given day of the week
	sunday           = 7
)

const dayFieldsMessage = "schedule restricts both day of month and day of week, which other schedulers combine" +
	" differently; restrict only the day of week, and check the date in the function"

var (
	intervalSyntax = regexp.MustCompile(`^(\d+h)?(\d+m)?(\d+s)?$`)
	cronMacros     = map[string]string{
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
		"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
	}
)

// A schedule is a cron expression of `electctl run --schedule`, or an interval.
type schedule struct {
	text  string // as stored in the record
	zone  *time.Location
	zoned *cron // nil unless the text names a zone
	// first returns the first scheduled time from start to end, or any time after end if there is none.
	first func(start, end int64) int64
}

// parseSchedule also rejects a schedule without a time in the 41 years before or after now.
func parseSchedule(text, zone string, now int64) (s *schedule, err error) {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\n\v\f\r", r) })
	if zone != "" {
		words = append([]string{"CRON_TZ=" + zone}, words...)
	}
	s = &schedule{text: strings.Join(words, " "), zone: time.UTC}
	if len(s.text) > maxScheduleBytes {
		return nil, fmt.Errorf("must be at most %d bytes, got %d", maxScheduleBytes, len(s.text))
	}
	hasZone := false
	for ; len(words) > 0 && (strings.HasPrefix(words[0], "CRON_TZ=") || strings.HasPrefix(words[0], "TZ=")); words = words[1:] {
		if hasZone {
			return nil, errors.New("the time zone is specified twice")
		}
		_, zone, hasZone = strings.Cut(words[0], "=")
		if s.zone, err = loadZone(zone); err != nil {
			return nil, err
		}
	}
	switch {
	case len(words) == 0 || !strings.EqualFold(words[0], "@every"):
		var c *cron
		c, err = parseCron(words, s.zone)
		s.first = c.first
		if hasZone {
			s.zoned = c
		}
	case hasZone:
		err = errors.New("@every takes no time zone")
	default:
		s.first, err = parseInterval(strings.Join(words[1:], " "))
	}
	if err == nil && (s.next(now) > now+horizon || s.latest(now) < now-horizon) {
		err = errors.New("the expression never matches in this time zone")
	}
	return s, err
}

// next returns the first scheduled time after t.
func (s *schedule) next(t int64) int64 { return s.first(t+1, t+horizon) }

// latest returns the last scheduled time at or before t.
func (s *schedule) latest(t int64) int64 {
	low, high := t-horizon, t
	for low <= high {
		middle := low + (high-low)/2
		if found := s.first(middle, high); found <= high {
			low = found + 1
		} else {
			high = middle - 1
		}
	}
	return low - 1
}

// localTime returns the local time of a scheduled time, or 0 for other times and without a zone.
func (s *schedule) localTime(t int64) int64 {
	if s.zoned == nil || s.next(t-1) != t {
		return 0
	}
	// If a clock change has skipped the match, it precedes the time that the clock shows.
	local := (t + s.zoned.offset(t)) / 60 * 60
	for !s.zoned.matchesBetween(local, local+1) {
		local -= 60
	}
	return local
}

// dayFieldsWarning returns the fields of dayFieldsMessage, which are empty if it does not apply.
func (s *schedule) dayFieldsWarning(t int64) (mustMatch, next string) {
	words := strings.Fields(s.text)
	if len(words) < len(cronFields) {
		return "", ""
	}
	mustMatch = "either"
	for _, word := range []string{words[len(words)-3], words[len(words)-1]} {
		if word == "*" || word == "?" || word == "*/1" {
			return "", ""
		}
		if word[0] == '*' {
			mustMatch = "both"
		}
	}
	var times [3]string
	for i := range times {
		t = s.next(t)
		times[i] = time.Unix(t, 0).UTC().Format(time.RFC3339)
	}
	return mustMatch, strings.Join(times[:], ", ")
}

func loadZone(name string) (*time.Location, error) {
	if n := len(name); n >= 2 && name[0] == name[n-1] && (name[0] == '"' || name[0] == '\'') {
		name = name[1 : n-1]
	}
	if slices.Contains([]string{"UTC", "GMT", "Etc/UTC", "Etc/GMT"}, name) { // needs no zone data
		return time.UTC, nil
	}
	if zone, err := time.LoadLocation(name); err == nil && name != "" && name != "Local" {
		return zone, nil
	}
	return nil, fmt.Errorf(`unknown time zone %q; use a name such as Europe/Berlin, and import _ "time/tzdata" if the system has no zone data`, name)
}

// parseInterval returns the search for the multiples of an interval since 1970.
func parseInterval(text string) (func(start, end int64) int64, error) {
	duration, err := time.ParseDuration(text)
	interval := int64(duration / time.Second)
	if err != nil || !intervalSyntax.MatchString(text) || interval == 0 || interval > maxInterval {
		return nil, fmt.Errorf("@every: expected integers with the units h, m and s, such as 90s or 1h30m, from 1s to 8784h, got %q", text)
	}
	return func(start, _ int64) int64 { return start + modulo(-start, interval) }, nil
}

// A cron has five fields, and the daylight saving rules of cron(8). If the minute or hour field
// starts with "*", the job follows the wall clock. Otherwise its time is fixed: a skipped time runs
// at the moment of the change, and a repeated time runs once.
type cron struct {
	seconds                []int64 // since midnight, ascending
	days, months, weekdays valueSet
	fixed, needsBothDays   bool
	zone                   *time.Location
}

func parseCron(words []string, zone *time.Location) (*cron, error) {
	text := strings.ToLower(strings.Join(words, " "))
	if macro, ok := cronMacros[text]; ok {
		words = strings.Fields(macro)
	} else if len(words) == 1 || strings.HasPrefix(text, "@") {
		return nil, errors.New("expected 5 fields, @hourly, @daily, @midnight, @weekly, @monthly, @yearly, @annually or @every")
	} else if len(words) != len(cronFields) {
		hint := ""
		if len(words) == 6 || len(words) == 7 {
			hint = "; remove the seconds field (first in Spring and Quartz) and the year field (sixth in EventBridge, seventh in Quartz)," +
				" and write days of the week as names, because 1 is Sunday in Quartz and EventBridge" +
				"; for an interval in seconds, use @every, as in @every 10s"
		}
		return nil, fmt.Errorf("expected 5 fields (minute, hour, day of month, month, day of week), got %d%s", len(words), hint)
	}
	var sets [len(cronFields)]valueSet
	var starred [len(cronFields)]bool
	for i, word := range words {
		if word == "?" {
			word = "*"
		}
		starred[i] = word[0] == '*'
		for item := range strings.SplitSeq(word, ",") {
			values, err := cronFields[i].parse(item)
			if err != nil {
				return nil, fmt.Errorf("%s %q: %w", cronFields[i].name, item, err)
			}
			sets[i] |= values
		}
	}
	c := &cron{
		days: sets[2], months: sets[3], weekdays: sets[4] | sets[4]>>sunday,
		fixed: !starred[0] && !starred[1], needsBothDays: starred[2] || starred[4], zone: zone,
	}
	for minute := range 24 * 60 {
		if sets[0].has(minute%60) && sets[1].has(minute/60) {
			c.seconds = append(c.seconds, int64(minute)*60)
		}
	}
	if !c.matchesBetween(0, 28*366*secondsPerDay) { // dates and days of the week repeat every 28 years
		return nil, errors.New("no month in the expression has that day")
	}
	return c, nil
}

// first advances to a match, to midnight or to a clock change in each iteration.
func (c *cron) first(start, end int64) int64 {
	for offset := c.offset(start - 1); start <= end; {
		local, matches := c.seekInDay(start + offset)
		switch target := local - offset; {
		case c.offset(target) != offset:
			before := offset
			start = c.findChange(start-1, target)
			if offset = c.offset(start); c.fixed && c.matchesBetween(start+before, start+offset) {
				return start
			}
		case !matches:
			start = target
		case c.fixed && c.isRepeated(target):
			start = target + 1
		default:
			return target
		}
	}
	return start
}

func (c *cron) matchesDay(local int64) bool {
	date := time.Unix(local, 0).UTC()
	day, weekday := c.days.has(date.Day()), c.weekdays.has(int(date.Weekday()))
	return c.months.has(int(date.Month())) && ((day && weekday) || (!c.needsBothDays && (day || weekday)))
}

// seekInDay returns the day's first match from local on and true, or the day's end and false.
func (c *cron) seekInDay(local int64) (int64, bool) {
	midnight := local - modulo(local, secondsPerDay)
	if i, _ := slices.BinarySearch(c.seconds, local-midnight); i < len(c.seconds) && c.matchesDay(midnight) {
		return midnight + c.seconds[i], true
	}
	return midnight + secondsPerDay, false
}

func (c *cron) matchesBetween(local, end int64) bool {
	for matches := false; local < end && !matches; {
		local, matches = c.seekInDay(local)
	}
	return local < end
}

func (c *cron) offset(t int64) int64 {
	_, offset := time.Unix(t, 0).In(c.zone).Zone()
	return int64(offset)
}

// findChange returns the first time after low, up to high, that has another UTC offset.
func (c *cron) findChange(low, high int64) int64 {
	for offset := c.offset(low); high-low > 1; {
		if middle := low + (high-low)/2; c.offset(middle) == offset {
			low = middle
		} else {
			high = middle
		}
	}
	return high
}

// isRepeated reports whether the local time occurs for the second time, after a clock change.
func (c *cron) isRepeated(t int64) bool {
	offset, earlier := c.offset(t), c.offset(t-secondsPerDay)
	return earlier > offset && c.offset(t-(earlier-offset)) == earlier
}

type valueSet uint64

func (s valueSet) has(value int) bool { return s>>value&1 != 0 }

type cronField struct {
	name      string
	low, high int
	names     string // of the values, starting at low
}

var cronFields = [...]cronField{
	{"minute", 0, 59, ""},
	{"hour", 0, 23, ""},
	{"day of month", 1, 31, ""},
	{"month", 1, 12, "january february march april may june july august september october november december"},
	{"day of week", 0, sunday, "sunday monday tuesday wednesday thursday friday saturday"},
}

// parse takes "*", "A" or "A-B", each with an optional "/STEP".
func (f cronField) parse(item string) (values valueSet, err error) {
	if strings.Contains(item, "~") {
		return 0, errors.New("random ranges are not supported; choose one value")
	}
	span, stepText, hasStep := strings.Cut(item, "/")
	step, ok := parseDigits(stepText)
	if hasStep && (!ok || step == 0) {
		return 0, errors.New("the step must be a positive integer")
	}
	low, high := f.low, f.high
	if first, last, isRange := strings.Cut(span, "-"); span != "*" {
		if low, err = f.parseValue(first); err == nil && isRange {
			high, err = f.parseValue(last)
		} else if !hasStep {
			high = low
		}
	}
	if err != nil {
		return 0, err
	}
	if f.high == sunday && high == 0 && low > 0 {
		high = sunday // as in fri-sun
	}
	if low > high {
		return 0, errors.New("the range ends before it starts; use a list of two ranges")
	}
	for value := low; value <= high; value += max(step, 1) {
		values |= 1 << value
	}
	return values, nil
}

func (f cronField) parseValue(text string) (int, error) {
	for i, name := range strings.Fields(f.names) {
		if lower := strings.ToLower(text); lower == name || lower == name[:3] {
			return f.low + i, nil
		}
	}
	if value, ok := parseDigits(text); ok && f.low <= value && value <= f.high {
		return value, nil
	}
	if f.names != "" {
		return 0, fmt.Errorf("expected values from %d to %d, or names", f.low, f.high)
	}
	return 0, fmt.Errorf("expected values from %d to %d", f.low, f.high)
}

// parseDigits accepts no sign, and no number that could overflow a 32-bit int in a sum.
func parseDigits(text string) (int, bool) {
	value, err := strconv.ParseUint(text, 10, 30)
	return int(value), err == nil
}

func modulo(a, b int64) int64 { return (a%b + b) % b }
