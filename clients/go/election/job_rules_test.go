package election

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// With the argument "rules", the test binary serves the protocol in tests/clients/job_programs.py.
func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != "rules" {
		os.Exit(m.Run())
	}
	var r rules
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		response, err := r.respond(strings.Split(lines.Text(), "\t"))
		if err != nil {
			response = "error\t" + err.Error()
		}
		fmt.Println(response)
	}
}

type rules struct {
	plan *plan
	run  record
	work *workFailures
	now  time.Duration
}

func (r *rules) respond(words []string) (string, error) {
	number := func(index int) int64 {
		value, err := strconv.ParseInt(words[index], 10, 64)
		if err != nil {
			panic(err)
		}
		return value
	}
	r.now = time.Duration(number(1)) * time.Millisecond
	switch now := millis(number(1)); words[0] {
	case "times":
		s, err := parseSchedule(words[2], "", number(1))
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("%d\t%d", s.latest(number(1)), s.next(number(1))), nil
	case "add":
		s, err := parseSchedule(words[2], words[3], int64(now/second))
		if err != nil {
			return "", err
		}
		r.plan = newPlan(s, words[4], int(number(5)), now)
		return "added\t" + s.text, nil
	case "decide":
		stored, err := parseRecord(words[2])
		if err != nil {
			return "", err
		}
		switch d := r.plan.decide(stored, now); d.action {
		case actionRegister:
			return "register\t" + d.record.format(), nil
		case actionRun:
			r.run = d.record
			return "run\t" + d.record.format(), nil
		default:
			return fmt.Sprint("wait\t", d.until), nil
		}
	case "finish":
		return "finished\t" + r.plan.finish(r.run, words[2], millis(number(3)), words[4], now).format(), nil
	case "pause":
		return fmt.Sprint("pause\t", r.plan.pause(now)), nil
	case "supervise":
		clock := func() (time.Duration, time.Duration) { return r.now, r.now }
		r.work = newWorkFailures(&Options{Term: time.Duration(number(2)) * time.Millisecond, Clock: clock}, words[3] == "shards")
		return "ok", nil
	case "began":
		r.work.began(words[2])
		return "ok", nil
	case "failed", "returned":
		return fmt.Sprint(r.work.ended(words[2], words[0] == "failed").Milliseconds()), nil
	case "failures":
		if r.work.yields() {
			return fmt.Sprint(r.work.count(), "\tyields"), nil
		}
		return fmt.Sprint(r.work.count(), "\tpreempts"), nil
	}
	return "", fmt.Errorf("unknown command %q", words[0])
}
