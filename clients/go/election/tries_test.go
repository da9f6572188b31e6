package election

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func noWork(context.Context, *Lease) error { return nil }

func localElection(t *testing.T) *Election {
	e := must(New(t.Name(), localOptions))
	t.Cleanup(func() { succeed(t, e.Close()) })
	return e
}

func TestOnlyAnotherCandidateIsAConflict(t *testing.T) {
	table := fromJSON[struct {
		Losses []struct {
			reply
			MayHaveWon bool `json:"may_have_won"`
			Conflict   bool
		}
	}](vectors("tries.json"))
	for _, row := range nonEmpty(t, table.Losses) {
		if isConflict(row.reply, "me", row.MayHaveWon) != row.Conflict {
			t.Errorf("%+v: got the opposite", row)
		}
	}
}

func TestTryRunResignsAfterAPanicOrGoexit(t *testing.T) {
	e := localElection(t)
	for _, end := range []func(){func() { panic("out of paper") }, runtime.Goexit} {
		var kept *Lease
		err := catchPanic(func() error {
			_, err := e.TryRun(t.Context(), func(_ context.Context, lease *Lease) error { kept = lease; end(); return nil })
			return err
		})
		if !errors.As(err, new(*panicError)) || kept.IsValid() || kept.Remaining() > 0 || !must(e.TryRun(t.Context(), noWork)) {
			t.Errorf("got %v, want a panic that leaves no lease", err)
		}
	}
}

func TestTryRunReportsTheFailureOfCanceledWork(t *testing.T) {
	e, failure := localElection(t), errors.New("out of paper")
	ctx, cancel := context.WithCancel(t.Context())
	ran, err := e.TryRun(ctx, func(ctx context.Context, _ *Lease) error { cancel(); <-ctx.Done(); return failure })
	if !ran || !errors.Is(err, failure) {
		t.Errorf("TryRun() = %v, %v, want the work's error", ran, err)
	}
	if ran, err = e.TryRun(ctx, noWork); ran || !errors.Is(err, context.Canceled) {
		t.Errorf("TryRun() = %v, %v, want context.Canceled", ran, err)
	}
	ran, err = e.TryRun(t.Context(), func(ctx context.Context, lease *Lease) error {
		_ = lease.Watchdog(ctx, time.Millisecond, func(ctx context.Context) error { return idle(ctx, lease) })
		return nil
	})
	if !ran || !errors.Is(err, ErrWatchdog) {
		t.Errorf("TryRun() = %v, %v, want ErrWatchdog", ran, err)
	}
}

func TestConcurrentTriesExcludeEachOtherUntilClose(t *testing.T) {
	e := localElection(t)
	var active, runs atomic.Int64
	work := func(context.Context, *Lease) error {
		if active.Add(1) > 1 {
			t.Error("two calls overlap")
		}
		defer active.Add(-1)
		runs.Add(1)
		runtime.Gosched()
		return nil
	}
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			var err error
			for ; err == nil; runtime.Gosched() {
				_, err = e.TryRun(t.Context(), work)
			}
			if !errors.Is(err, ErrClosed) {
				t.Errorf("TryRun() = %v, want ErrClosed", err)
			}
		})
	}
	for runs.Load() < 100 && !t.Failed() {
		time.Sleep(time.Millisecond)
	}
	succeed(t, e.Close())
	if _, err := e.Leader(t.Context()); !errors.Is(err, ErrNoLeader) {
		t.Errorf("Leader() = %v after Close, want ErrNoLeader", err)
	}
	callers.Wait()
}

func TestTryRunIsAnotherCandidateBesideSupervise(t *testing.T) {
	e := localElection(t)
	succeed(t, e.Supervise(nil, nil))
	if !must(e.IfLeader(t.Context(), noWork)) || must(e.TryRun(t.Context(), noWork)) || !e.IsLeader() {
		t.Error("TryRun has run beside the leader, or has ended its lease")
	}
}

func TestTriesShareAConnection(t *testing.T) {
	var connections, requests atomic.Int64
	agent := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			requests.Add(1)
			fmt.Fprint(w, `{"elected": true, "token": "1", "expires_in": 600000}`)
		} else {
			fmt.Fprint(w, "{}")
		}
	}))
	agent.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	agent.Start()
	defer agent.Close()
	t.Setenv("ELECTION_PRIVATE_ENDPOINT", agent.URL) // so that a slow resignation gets no copy
	e := must(New(t.Name(), Options{Endpoints: []string{agent.URL}, Term: 10 * time.Minute}))
	defer e.Close()
	for range 3 {
		must(e.TryRun(t.Context(), noWork))
	}
	if connections.Load() != 1 || requests.Load() != 3 {
		t.Errorf("got %d connections for %d campaigns, want 1 for 3", connections.Load(), requests.Load())
	}
}
