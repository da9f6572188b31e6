package election

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

// connect returns an election that must be vacant at the end of the test. It uses local://, unless
// EA_TEST_AGENT is the URL of an agent.
func connect(t *testing.T) *Election {
	t.Helper()
	agent := os.Getenv("EA_TEST_AGENT")
	if agent == "" {
		agent = localEndpoint
	}
	e, err := New(t.Name(), Options{Endpoints: []string{agent}, Term: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if leader, err := e.Leader(context.Background()); !errors.Is(err, ErrNoLeader) {
			t.Errorf("Leader() = %v, %v; want ErrNoLeader", leader, err)
		}
	})
	return e
}

func TestPanicResignsAndReachesTheCaller(t *testing.T) {
	e := connect(t)
	defer func() {
		if got := recover(); got != "boom" {
			t.Errorf("recover() = %v, want boom", got)
		}
	}()
	_ = e.Run(context.Background(), func(context.Context, *Lease) error { panic("boom") })
}

func TestRunReturnsTheContextError(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	err := connect(t).Run(ctx, func(ctx context.Context, _ *Lease) error {
		cancel()
		<-ctx.Done()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Run() = %v, want context.Canceled", err)
	}
}

func TestSuperviseIsExclusiveAndCloseIsFinal(t *testing.T) {
	e := connect(t)
	if err := e.Supervise(nil, nil); err != nil {
		t.Fatal(err)
	}
	if err := e.Supervise(nil, nil); !errors.Is(err, ErrRunning) {
		t.Errorf("second Supervise() = %v, want ErrRunning", err)
	}
	if err := errors.Join(e.Close(), e.Run(context.Background(), idle)); err != nil {
		t.Error(err)
	}
}

func TestShutdownCancelsAJobAndWaitsForIt(t *testing.T) {
	e := connect(t)
	if err := e.Supervise(nil, nil); err != nil {
		t.Fatal(err)
	}
	if err := e.Supervise(nil, nil); !errors.Is(err, ErrRunning) {
		t.Errorf("second Supervise() = %v, want ErrRunning", err)
	}
	for !e.IsLeader() {
		time.Sleep(10 * time.Millisecond)
	}
	ran, err := e.IfLeader(context.Background(), func(ctx context.Context, _ *Lease) error {
		brief, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
		defer cancel()
		if err := e.Shutdown(brief); !errors.Is(err, ErrCloseTimeout) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Shutdown() = %v, want ErrCloseTimeout and DeadlineExceeded", err)
		}
		<-ctx.Done()
		return context.Cause(ctx)
	})
	if !ran || !errors.Is(err, ErrClosed) {
		t.Errorf("IfLeader() = %v, %v; want true, ErrClosed", ran, err)
	}
	if err := e.Close(); err != nil || e.Status().Running {
		t.Errorf("Close() = %v, Status() = %+v", err, e.Status())
	}
}

func TestWatchEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	changes := connect(t).Watch(ctx)
	if leader, open := <-changes; leader != nil || !open {
		t.Errorf("first value = %v, %v; want nil, true", leader, open)
	}
	cancel()
	if _, open := <-changes; open {
		t.Error("the channel is still open")
	}
}

func TestLeaderFailsOverDespiteShortDeadlines(t *testing.T) {
	vacant := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"code":"NOT_FOUND"}`, http.StatusNotFound)
	}))
	defer vacant.Close()
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	e, err := New(t.Name(), Options{Endpoints: []string{frozen.Addr().String(), vacant.URL}})
	if err != nil {
		t.Fatal(err)
	}
	for timeout := 10 * time.Millisecond; timeout < lookupTimeout; timeout += timeout / 2 {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		_, err = e.Leader(ctx)
		cancel()
		if errors.Is(err, ErrNoLeader) {
			return
		}
	}
	t.Errorf("Leader() = %v, want ErrNoLeader", err)
}

func TestLateRenewalDoesNotReviveTheLease(t *testing.T) {
	var now time.Duration
	clock := Clock(func() (time.Duration, time.Duration) { return 0, now })
	lease := NewLease(context.Background(), 1)
	lease.extend(clock.start(), time.Second)
	now += time.Second
	lease.extend(clock.start(), time.Second)
	if lease.IsValid() || lease.Remaining() != 0 {
		t.Errorf("IsValid() = %v, Remaining() = %v", lease.IsValid(), lease.Remaining())
	}
}

// uptime is independent of the system call that the library uses.
func uptime(t *testing.T) time.Duration {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has a boot clock")
	}
	text, err := os.ReadFile("/proc/uptime")
	if err != nil {
		t.Fatal(err)
	}
	value, err := time.ParseDuration(strings.Fields(string(text))[0] + "s")
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func TestSystemClockAndTimerAgreeWithUptime(t *testing.T) {
	const resolution, pause = 10 * time.Millisecond, 100 * time.Millisecond
	clock := systemClock()
	before := uptime(t)
	first, boot := clock()
	if after := uptime(t); boot < before || boot > after+resolution {
		t.Errorf("boot clock = %v, want between %v and %v", boot, before, after)
	}
	if !sleep(nil, pause) {
		t.Error("sleep() = false without a cancellation")
	}
	last, _ := clock()
	if elapsed := uptime(t) - before; last-first < pause || last-first > elapsed+resolution {
		t.Errorf("monotonic clock advanced by %v, want between %v and %v", last-first, pause, elapsed)
	}
}

func TestJitterCoversItsRange(t *testing.T) {
	low, high := time.Hour, time.Duration(0)
	for range 200 {
		delay := jitter(100, 200)
		low, high = min(low, delay), max(high, delay)
	}
	if low < 100 || low >= 120 || high <= 180 || high > 200 {
		t.Errorf("jitter(100, 200) ranged from %d to %d", low, high)
	}
}
