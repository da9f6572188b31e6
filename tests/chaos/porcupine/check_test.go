package main

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func parseLease(text string) lease {
	slash := strings.LastIndex(text, "/")
	leader, digits := text[:slash], text[slash+1:]
	token, _ := strconv.ParseUint(digits, 10, 64)
	return lease{leader, token}
}

// parse reads calls of the form "METHOD ARGUMENT... ok|no|? [REPORTED]". Those that "&" joins are concurrent, and ";" orders them.
func parse(text string) (h history) {
	methods := map[string]method{"campaign": campaign, "renew": renew, "resign": resign, "handover": handover, "get": getLeader,
		"write": writeCheckpoint, "read": readCheckpoint, "delete": deleteAsLeader, "delete-vacant": deleteIfVacant}
	outcomes := map[string]outcome{"ok": succeeded, "no": rejected, "?": unknown}
	for i, group := range strings.Split(text, ";") {
		for _, one := range strings.Split(group, "&") {
			words := strings.Fields(one)
			c := call{method: methods[words[0]], sent: time.Duration(2 * i), received: time.Duration(2*i + 1)}
			for _, word := range words[1:] {
				switch {
				case outcomes[word] != "":
					c.outcome = outcomes[word]
				case c.outcome != "":
					c.reported = parseLease(word)
				case strings.Contains(word, "/"):
					c.lease = parseLease(word)
				case c.method == campaign || c.method == handover:
					c.candidate = word
				default:
					c.value = word
				}
			}
			if c.method == "" || c.outcome == "" {
				panic("invalid call: " + one)
			}
			h = append(h, c)
		}
	}
	return h
}

func TestModels(t *testing.T) {
	const all, redis, quorum, none = "linearizable redis redis-quorum", "redis redis-quorum", "redis-quorum", ""
	const elected = "campaign a ok a/5; "
	for _, row := range []struct{ name, history, acceptedBy, anomaly string }{
		{"new election", "get no; read no; renew a/5 no", all, ""},
		{"whole lease", elected + "renew a/5 ok a/5; campaign a ok a/5; campaign b no a/5; get ok a/5; resign a/5 ok; get no", all, ""},
		{"handover", elected + "write a/5 x ok; handover a/5 b ok b/6; read x ok; write a/5 y no; resign a/5 no", all, ""},
		{"concurrent calls", elected + "campaign b ok b/6 & resign a/5 ok & get ok a/5", all, ""},
		{"two leaders", "campaign a ok a/5 & campaign b ok b/6", none, ""},
		{"grant of another candidate's lease", elected + "campaign b ok a/5", none, ""},
		{"two successors", elected + "handover a/5 b ok b/6 & handover a/5 c ok c/7", none, ""},
		{"reused token", elected + "handover a/5 b ok b/5", none, ""},
		{"grant without a token", "campaign a ok a/0", none, ""},
		{"renewal changes the token", elected + "renew a/5 ok a/6", none, ""},
		{"campaign changes the token", elected + "campaign a ok a/6", none, ""},
		{"leader loses to itself", elected + "campaign a no a/5", none, ""},
		{"loss without a leader", "campaign a no", none, ""},
		{"leader without a grant", "get ok a/5", none, ""},
		{"missing leader", elected + "get no", none, ""},
		{"rejected renewal", elected + "renew a/5 no", none, ""},
		{"rejected resignation", elected + "resign a/5 no", none, ""},
		{"rejected handover takes effect", elected + "handover a/5 b no; get ok b/6", none, ""},
		{"lost checkpoint", elected + "write a/5 x ok; read no", none, ""},
		{"stale checkpoint", elected + "write a/5 x ok; write a/5 y ok; read x ok", none, ""},

		{"unknown call never takes effect", elected + "resign a/5 ?; get ok a/5", all, ""},
		{"unknown call takes effect later", "campaign a ?; get no; get ok a/5", all, ""},
		{"unknown call takes effect before it is sent", "get ok a/5; campaign a ?", none, ""},
		{"unknown write takes effect twice", elected + "write a/5 x ?; read x ok; write a/5 y ok; read x ok", none, ""},
		{"release of an undelivered grant", "campaign a ?; get ok a/5; get no", all, ""},
		{"release of a delivered grant", "campaign a ?; campaign a ok a/5; get no", none, ""},

		{"second resignation", elected + "resign a/5 ok; resign a/5 ok", quorum, "repeated resignation"},
		{"second resignation ends the successor", elected + "handover a/5 b ok b/6; resign a/5 ok; get no", none, ""},
		{"resignation of another lease", elected + "resign b/4 ok", none, ""},

		{"successor during a rejected resignation", elected + "resign a/5 no & campaign b ok b/6", quorum, "unconfirmed resignation"},
		{"unknown successor during a rejected resignation", elected + "resign a/5 no & campaign b ?; get ok b/6", quorum, "unconfirmed resignation"},
		{"successor before a rejected resignation", elected + "campaign b ok b/6; resign a/5 no", none, ""},
		{"successor after a rejected resignation", elected + "resign a/5 no; campaign b ok b/6", none, ""},
		{"successor during a resignation of another lease", elected + "resign a/4 no & campaign b ok b/6", none, ""},
		{"lost campaign during a rejected resignation", elected + "resign a/5 no & campaign b no a/5", none, ""},
		{"repeated campaign during a rejected resignation", elected + "resign a/5 no & campaign a ok a/5", none, ""},
		{"lease continues after a rejected resignation", elected + "resign a/5 no & campaign b ?; get ok a/5", none, ""},

		{"no leader during a handover", elected + "handover a/5 b ok b/6 & get no", quorum, "early rejection"},
		{"no leader before a handover", elected + "get no; handover a/5 b ok b/6", none, ""},
		{"no leader after a handover", elected + "handover a/5 b ok b/6; get no", none, ""},
		{"no leader before a resigned lease's successor", elected + "handover a/5 b ? & resign a/5 ok; get no; get ok b/6", quorum,
			"early rejection, repeated resignation"},
		{"no leader after a resigned lease's successor", elected + "handover a/5 b ok b/6 & resign a/5 ok; get no", none, ""},
		{"rejection after a failed handover", elected + "handover a/5 b ?; renew a/5 no; get ok a/5", redis, "early rejection"},
		{"rejected resignations end the lease", elected + "resign a/5 no & resign a/5 no; get no", quorum, "early rejection"},
		{"second leader after rejected handovers", elected + "handover a/5 b no & handover a/5 c no; campaign d ok d/6", none, ""},

		{"rollback of a handover", elected + "handover a/5 b ?; get ok b/6; get ok a/5", redis, "provisional grant"},
		{"rollback of a claim", "campaign a ok a/6 & get ok a/5", redis, "provisional grant"},
		{"rollback of a renewed lease", "campaign a ok a/6 & renew a/5 ok a/5", none, ""},
		{"rollback after a resignation", elected + "handover a/5 b ?; get ok b/6; get no & resign a/5 ?", redis, "provisional grant"},
		{"rollback loses the old lease", elected + "handover a/5 b ?; get ok b/6; campaign c ok c/7", none, ""},

		{"new token beside a failed handover", elected + "handover a/5 b ? & campaign a ok a/6", quorum, "replaced token"},
		{"same token beside a failed handover", elected + "handover a/5 b ? & campaign a ok a/5", all, ""},
		{"new token before a failed handover", elected + "campaign a ok a/6; handover a/5 b no", none, ""},

		{"write completes after its lease", elected + "write a/5 x ?; handover a/5 b ok b/6; read no; read x ok", quorum, "late checkpoint"},
		{"write replaces the successor's", elected + "write a/5 x ?; handover a/5 b ok b/6; write b/6 y ok; read x ok", none, ""},
		{"write is sent after its lease", elected + "resign a/5 ok; write a/5 x ?; read x ok", none, ""},

		{"deletion by the leader", elected + "write a/5 x ok; delete b/4 no; read x ok; delete a/5 ok; read no", all, ""},
		{"deletion under another lease", elected + "write a/5 x ok; delete b/4 ok", none, ""},
		{"deleted value returns", elected + "write a/5 x ok; delete a/5 ok; read x ok", none, ""},
		{"deletion in a vacant election", elected + "write a/5 x ok; resign a/5 ok; delete-vacant ok; read no", all, ""},
		{"deletion beside a leader", elected + "write a/5 x ok; delete-vacant ok", none, ""},
		{"rejected deletion takes effect", elected + "write a/5 x ok; delete-vacant no; read no", none, ""},
		{"late write after a deletion", elected + "write a/5 x ?; resign a/5 ok; delete-vacant ok; read x ok", none, ""},
		{"deletion completes after its lease", elected + "write a/5 x ok; delete-vacant ?; read x ok; read no", quorum, "late checkpoint"},
		{"lease of a deletion", "delete-vacant ok & get ok election-agent/deleting.1/5; campaign a ok a/6", all, ""},
		{"lease of no deletion", "get ok election-agent/deleting.1/5", none, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			var acceptedBy []string
			for _, name := range strings.Fields(all) {
				if v := check(parse(row.history), anomalies[name], time.Hour); v.Violation == "" {
					acceptedBy = append(acceptedBy, name)
					if got := strings.Join(v.Anomalies, ", "); got != row.anomaly {
						t.Errorf("%s needs the anomalies %q, want %q", name, got, row.anomaly)
					}
				}
			}
			if got := strings.Join(acceptedBy, " "); got != row.acceptedBy {
				t.Errorf("accepted by %q, want %q", got, row.acceptedBy)
			}
		})
	}
}

func TestNoAnomalyExcusesALeaseAfterItsAcknowledgedEnd(t *testing.T) {
	everything := []anomaly{{"everything", func(call, history) history { return parse("get ?") }}}
	for _, end := range []string{"resign a/5 ok", "handover a/5 b ok b/6", "campaign b ok b/6", "renew b/6 ok b/6"} {
		for _, use := range []string{"campaign a ok a/5", "campaign c no a/5", "renew a/5 ok a/5", "get ok a/5", "write a/5 x ok", "handover a/5 c ok c/7"} {
			for separator, want := range map[string]bool{"; ": true, " & ": false} {
				if violation := check(parse(end+separator+use), everything, time.Hour).Violation; (violation != "") != want {
					t.Errorf("%s: got violation %q", end+separator+use, violation)
				}
			}
		}
	}
}

func TestATimeoutIsUndecidedButStillFindsARevival(t *testing.T) {
	for text, isUndecided := range map[string]bool{"get no": true, "resign a/5 ok; get ok a/5": false} {
		if v := check(parse(text), nil, 0); v.Undecided != isUndecided || (v.Violation == "") != isUndecided {
			t.Errorf("%s: got %+v", text, v)
		}
	}
}

func TestManyUnknownCampaignsDoNotHideAViolation(t *testing.T) {
	if v := check(parse(strings.Repeat("campaign a ?; ", 30)+"get ok b/5"), nil, time.Minute); v.Violation == "" {
		t.Errorf("got %+v", v)
	}
}

func TestAReportMarksTheCallsThatTheViolationNeeds(t *testing.T) {
	h := parse("campaign a ok a/5; get ok a/5; get no")
	if violation := check(h, nil, time.Hour).Violation; !strings.HasSuffix(violation, "\n* "+h[0].String()+"\n  "+h[1].String()+"\n* "+h[2].String()) {
		t.Error(violation)
	}
}
