package election

import (
	"crypto/tls"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"
)

const (
	shortestInterval = 4500 * time.Millisecond // with the default term
	groupPeriod      = 4750 * time.Millisecond
	longestInterval  = 4950 * time.Millisecond
)

// A cadenceRig has a registry with a fake clock, which must be empty once all leases have ended.
type cadenceRig struct {
	groupRegistry
	t   *testing.T
	now time.Duration
}

func newCadenceRig(t *testing.T) *cadenceRig {
	r := &cadenceRig{t: t}
	r.clock = func() (time.Duration, time.Duration) { return r.now, r.now }
	r.random = rand.New(rand.NewPCG(1, 0)).Float64
	t.Cleanup(func() {
		if len(r.sets) > 0 {
			t.Errorf("%d sets of groups remain", len(r.sets))
		}
	})
	return r
}

func (r *cadenceRig) newLease(opts Options) *cadence {
	if opts.Endpoints == nil {
		opts.Endpoints = []string{"http://a", "http://b"}
	}
	lease := r.newCadence(must(newElection("job", opts)).client)
	r.t.Cleanup(lease.close)
	return lease
}

// start returns leases that have all been renewed twice at the same moment.
func (r *cadenceRig) start(count int, opts Options) []*cadence {
	var leases []*cadence
	for range count {
		leases = append(leases, r.newLease(opts))
	}
	planAll(leases)
	planAll(leases)
	return leases
}

func planAll(leases []*cadence) {
	for _, lease := range leases {
		lease.plan(0, true)
	}
}

func wantGroups(t *testing.T, leases []*cadence, want ...int) {
	t.Helper()
	sizes := map[time.Duration]int{}
	for _, lease := range leases {
		sizes[lease.interval]++
	}
	if got := slices.Sorted(maps.Values(sizes)); !slices.Equal(got, want) {
		t.Errorf("got groups of %v, want %v", got, want)
	}
}

func wantPlans(t *testing.T, leases []*cadence, batchWait, shortest, longest time.Duration) {
	t.Helper()
	for _, lease := range leases {
		if lease.batchWait != batchWait || lease.interval < shortest || lease.interval > longest {
			t.Fatalf("got a wait of %v after %v, want %v after %v to %v", lease.batchWait, lease.interval, batchWait, shortest, longest)
		}
	}
}

func singles(count int) []int { return slices.Repeat([]int{1}, count) }

func responseError(status int, body string) error {
	_, err := decode(http.MethodPatch, "http://a", status, []byte(body))
	return err
}

func TestFirstPeriodicRenewalDoesNotWait(t *testing.T) {
	r := newCadenceRig(t)
	r.start(2, Options{})
	wantPlans(t, []*cadence{r.newLease(Options{})}, 0, shortestInterval, longestInterval)
}

func TestSingleLeaseWaitsButIsNeverEarly(t *testing.T) {
	wantPlans(t, newCadenceRig(t).start(1, Options{}), longBatchWait, shortestInterval, groupPeriod)
}

func TestGroupsHaveAtMost24Members(t *testing.T) {
	leases := newCadenceRig(t).start(50, Options{})
	wantGroups(t, leases, 2, 24, 24)
	wantPlans(t, leases, longBatchWait, 0, groupPeriod)
}

func TestMembersMeetAtOneInstant(t *testing.T) {
	r := newCadenceRig(t)
	leases := r.start(2, Options{})
	r.now += leases[0].interval + longBatchWait
	leases[0].plan(r.now-longBatchWait, true)
	r.now += time.Second
	leases[1].plan(r.now, true)
	if got, want := leases[1].interval, groupPeriod-longBatchWait-time.Second; leases[0].interval != groupPeriod || got != want {
		t.Errorf("got %v and %v, want %v and %v", leases[0].interval, got, groupPeriod, want)
	}
}

func TestNewLeaseTakesFreePlace(t *testing.T) {
	r := newCadenceRig(t)
	leases := r.start(25, Options{})
	leases[1].close()
	wantGroups(t, slices.Concat(leases[:1], leases[2:], r.start(1, Options{})), 1, 24)
}

func TestOnlyLeasesWithSameConnectionsAndTermShareGroup(t *testing.T) {
	r := newCadenceRig(t)
	leases := slices.Concat(
		r.start(2, Options{}),
		r.start(3, Options{Endpoints: []string{"http://b", "a"}}),
		r.start(2, Options{Endpoints: []string{"http://a"}}),
		r.start(4, Options{Term: 30 * time.Second}),
		r.start(6, Options{TLSConfig: &tls.Config{}}),
	)
	wantGroups(t, leases, 2, 4, 5, 6)
}

// The benchmarks imitate separate processes in this way.
func TestLeaseWithOwnTLSConfigIsSingle(t *testing.T) {
	r := newCadenceRig(t)
	var leases []*cadence
	for range 2 * maxGroups * groupSize {
		leases = append(leases, r.start(1, Options{TLSConfig: &tls.Config{}})...)
	}
	planAll(leases)
	wantPlans(t, leases, longBatchWait, shortestInterval, groupPeriod)
	wantGroups(t, leases, singles(len(leases))...)
}

func TestShortTermsAndLocalElectionsFormNoGroups(t *testing.T) {
	r := newCadenceRig(t)
	leases := slices.Concat(r.start(3, Options{Term: 4900 * time.Millisecond}), r.start(3, Options{Endpoints: []string{localEndpoint}}))
	wantGroups(t, leases, singles(6)...)
	wantPlans(t, leases, 0, 0, longestInterval)
}

func TestLongTermsWaitButFormNoGroups(t *testing.T) {
	r := newCadenceRig(t)
	leases := r.start(3, Options{Term: 81 * time.Second})
	wantGroups(t, leases, singles(3)...)
	wantPlans(t, leases, 250*time.Millisecond, 24300*time.Millisecond, 26750*time.Millisecond)
	wantGroups(t, r.start(3, Options{Term: 80 * time.Second}), 3)
}

func TestMoreLeasesThanGroupsCanHoldDoNotWait(t *testing.T) {
	leases := newCadenceRig(t).start(385, Options{})
	wantPlans(t, leases, 0, 0, longestInterval)
	leases[384].close()
	planAll(leases[:384])
	wantGroups(t, leases[:384], slices.Repeat([]int{24}, 16)...)
}

func TestRateLimitDissolvesGroups(t *testing.T) {
	for _, row := range []struct {
		count, status      int
		body               string
		dissolves, isQuiet bool
	}{
		{24, 429, `{"code":"EXHAUSTED"}`, true, true},
		{24, 429, "<html>", true, true},
		{24, 503, "<html>", true, false},
		{24, 503, `{"code":14}`, true, false},
		{24, 503, `{"code":"LEAVING"}`, false, false},
		{24, 502, "<html>", false, false},
		{24, 412, `{"code":"UNAVAILABLE"}`, false, false},
		{1, 429, `{"code":"EXHAUSTED"}`, false, false},
		{1, 503, "<html>", false, false},
	} {
		t.Run(http.StatusText(row.status), func(t *testing.T) {
			r := newCadenceRig(t)
			leases, err := r.start(row.count, Options{}), responseError(row.status, row.body)
			if got := leases[0].failed(err); got != row.isQuiet || !errorIs(err, ErrUnavailable) {
				t.Errorf("%v: got %v, want %v", err, got, row.isQuiet)
			}
			planAll(leases)
			sizes, wait := []int{row.count}, longBatchWait
			if row.dissolves {
				sizes, wait = singles(row.count), 0
			}
			wantGroups(t, leases, sizes...)
			wantPlans(t, append(leases, r.start(1, Options{})...), wait, 0, longestInterval)
		})
	}
}

func TestGroupAtSharedAgentGrowsSlowlyAndEndsAtLimit(t *testing.T) {
	r := newCadenceRig(t)
	var leases []*cadence
	for range 6 {
		leases = append(leases, r.newLease(Options{}))
	}
	renewAll := func(burst time.Duration) {
		r.now = burst*groupPeriod + longBatchWait
		for _, lease := range leases {
			lease.plan(burst*groupPeriod, false)
		}
	}
	renewAll(-7)
	renewAll(0)
	renewAll(1)
	wantGroups(t, leases, 1, 1, 1, 3)
	for _, burst := range []time.Duration{2, 3, 4} {
		renewAll(burst)
		wantPlans(t, leases, longBatchWait, 0, groupPeriod)
		leases[1].report(burst*groupPeriod, true)
		r.now += longBatchWait
		leases[5].report(burst*groupPeriod, true) // an applicant
	}
	renewAll(5)
	wantPlans(t, leases, 0, 0, longestInterval)
}

func TestBurstsOfGroup(t *testing.T) {
	type step struct {
		Sent             time.Duration
		Admits           *bool
		Healthy, Exceeds bool
	}
	type table struct {
		Bursts map[string]struct{ Steps []step }
	}
	for name, row := range nonEmpty(t, fromJSON[table](vectors("routine.json")).Bursts) {
		group := newRenewalGroup(15 * time.Second)
		for i, s := range row.Steps {
			sent := s.Sent * time.Millisecond
			if s.Admits != nil && group.admits(sent) != *s.Admits || s.Admits == nil && group.exceedsLimit(sent, s.Healthy) != s.Exceeds {
				t.Errorf("%s: wrong result in step %d", name, i)
			}
		}
	}
}

func TestFormerMembersRenewEarlyOnce(t *testing.T) {
	leases := newCadenceRig(t).start(48, Options{})
	leases[0].failed(responseError(429, ""))
	planAll(leases)
	if !slices.ContainsFunc(leases, func(c *cadence) bool { return c.interval < groupPeriod/2 }) {
		t.Error("no lease has moved to the first half of the period")
	}
	planAll(leases)
	wantPlans(t, leases, 0, shortestInterval, longestInterval)
}

func TestRateLimitIsReportedOneTermAfterGroupsHaveEnded(t *testing.T) {
	r := newCadenceRig(t)
	lease := r.start(2, Options{})[0]
	for _, r.now = range []time.Duration{0, 14900 * time.Millisecond, 15100 * time.Millisecond} {
		if got, want := lease.failed(responseError(429, "")), r.now < 15*time.Second; got != want {
			t.Errorf("after %v: got %v, want %v", r.now, got, want)
		}
	}
}

func TestLeasesJoinAndLeaveConcurrently(t *testing.T) {
	r := newCadenceRig(t)
	r.random = rand.Float64 // safe for concurrent use
	var goroutines sync.WaitGroup
	for range 2 * maxGroups * groupSize {
		lease := r.newLease(Options{})
		goroutines.Go(func() {
			lease.plan(0, true)
			lease.failed(responseError(429, ""))
			lease.plan(0, true)
			lease.close()
		})
	}
	goroutines.Wait()
}
