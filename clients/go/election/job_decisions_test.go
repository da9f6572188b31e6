package election

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// clients/python/tests/test_job_decisions.py describes the format.
type decisionTable struct {
	Records, Cases map[string]json.RawMessage
}

type decisionCase struct {
	Schedule, Host string
	Attempts       int64
	OverdueAfter   millis `json:"overdue_after_ms"`
	WasRemoved     bool   `json:"was_removed"`
	Added          time.Time
	Steps          []struct {
		Now, Wait                       time.Time
		Record, Register, Run, Finished json.RawMessage
		Change, Retired, Requested      json.RawMessage
		Refused                         string
		Leader, Disrupted               bool
		Replaced                        *bool
		Result, Error, Message          string
		Pause                           int64
		Duration                        int64 `json:"duration_ms"`
		NeedsMemory                     bool  `json:"needs_memory"`
	}
}

func loadDecisions() decisionTable {
	expand := func(short []byte) []byte {
		return must(time.Parse("@2 15:04:05", string(short))).AddDate(2025, 2, 0).AppendFormat(nil, "2006-01-02T15:04:05.000Z")
	}
	return fromJSON[decisionTable](regexp.MustCompile(`@\d+ [\d:.]+`).ReplaceAllFunc(vectors("job_decisions.json"), expand))
}

// text returns the checkpoint that a value of the table stands for.
func (table decisionTable) text(value json.RawMessage) string {
	var name string
	if json.Unmarshal(value, &name) != nil {
		return string(value)
	}
	if named, found := table.Records[name]; found {
		return string(named)
	}
	return name
}

func TestJobDecisions(t *testing.T) {
	table := loadDecisions()
	for title, text := range nonEmpty(t, table.Cases) {
		c := decisionCase{Schedule: "0 2 * * *", Host: "a", Attempts: 7}
		if err := json.Unmarshal(text, &c); err != nil {
			t.Fatal(err)
		}
		t.Run(title, func(t *testing.T) { table.check(t, c) })
	}
}

func (c decisionCase) rules() jobRules {
	return jobRules{must(parseSchedule(c.Schedule, "", c.Added.Unix())), c.Attempts, c.OverdueAfter}
}

func (table decisionTable) check(t *testing.T, c decisionCase) {
	p := newPlan(c.rules(), c.Host, millis(c.Added.UnixMilli()))
	if c.WasRemoved {
		p.returnedAt = p.addedAt
	}
	var stored string
	var run record
	for _, step := range c.Steps {
		expect := func(got, want any) {
			t.Helper()
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("at %v:\n got %v\nwant %v", step.Now, got, want)
			}
		}
		expectRecord := func(got record, want json.RawMessage) {
			t.Helper()
			stored = table.text(want)
			expect(fromJSON[any]([]byte(got.format())), fromJSON[any]([]byte(stored)))
		}
		expectWrite := func(got record, ok bool, want json.RawMessage) {
			t.Helper()
			if expect(ok, string(want) != "null"); ok {
				expectRecord(got, want)
			}
		}
		if step.Record != nil {
			stored = table.text(step.Record)
		}
		now := millis(step.Now.UnixMilli())
		decide := func(r record, now millis) decision {
			if restarted := newPlan(p.jobRules, c.Host, now).decide(r, now); restarted.action != actionRegister {
				if differs := restarted.action != p.decide(r, now).action; differs != step.NeedsMemory {
					t.Fatalf("at %v: a restart changes the decision: %v", step.Now, differs)
				}
			}
			if step.Leader {
				return p.decideAsLeader(r, now)
			}
			return p.decide(r, now)
		}
		switch parsed, err := parseRecord(stored); {
		case step.Error != "" || err != nil:
			if step.Error == "" || !strings.Contains(fmt.Sprint(err), step.Error) {
				t.Fatalf("%s: got the error %v, want %q", stored, err, step.Error)
			}
		case step.Disrupted:
			p.disrupted(now)
		case step.Change != nil:
			expect(json.Unmarshal(step.Change, &c), nil)
			p.change(c.rules(), now)
		case step.Retired != nil:
			retired, ok := parsed.retired()
			expectWrite(retired, ok, step.Retired)
		case step.Requested != nil:
			requested, ok, err := parsed.requested(now)
			expect(err, nil)
			expectWrite(requested, ok, step.Requested)
		case step.Refused != "":
			if _, _, err := parsed.requested(now); !strings.Contains(fmt.Sprint(err), step.Refused) {
				t.Fatalf("at %v: got the error %v, want %q", step.Now, err, step.Refused)
			}
		case step.Pause != 0:
			expect(p.pause(now), millis(step.Pause))
		case step.Replaced != nil:
			expect(isReplaced(run, parsed), *step.Replaced)
		case step.Finished != nil:
			if step.Record == nil {
				parsed = run
			}
			finished, ok := p.finish(run, parsed, outcome{step.Result, step.Message, millis(step.Duration)}, "a.1", now)
			expectWrite(finished, ok, step.Finished)
		case step.Register != nil:
			d := decide(parsed, now)
			expect(d.action, actionRegister)
			expectRecord(d.record, step.Register)
		case step.Run != nil:
			d := decide(parsed, now)
			expect(d.action, actionRun)
			expectRecord(d.record, step.Run)
			run = d.record
		default:
			d := decide(parsed, now)
			expect(d.action, actionWait)
			expect(d.until, millis(step.Wait.UnixMilli()))
		}
	}
}

func TestADamagedRecordIsAnErrorOrGivesADecision(t *testing.T) {
	seed, _ := strconv.ParseUint(os.Getenv("EA_TEST_SEED"), 10, 64)
	random := rand.New(rand.NewPCG(seed, 0))
	text := string(loadDecisions().Records["succeeded on 1"])
	now := millis(time.Date(2025, 3, 2, 2, 0, 0, 0, time.UTC).UnixMilli())
	daily := must(parseSchedule("0 2 * * *", "", 0))
	damage := append(strings.Split(`09-"{}[],:.eZ\`, ""), "", "null", "1e99")
	var rejected, ran bool
	for range 300 {
		at := random.IntN(len(text))
		damaged, err := parseRecord(text[:at] + damage[random.IntN(len(damage))] + text[min(at+random.IntN(4), len(text)):])
		if err != nil {
			rejected = true
		} else if newPlan(jobRules{schedule: daily, attempts: 7}, "a", now-1).decide(damaged, now).action == actionRun {
			ran = true
		}
	}
	if !rejected || !ran {
		t.Errorf("rejected = %v, ran = %v; want both", rejected, ran)
	}
}
