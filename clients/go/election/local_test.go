package election

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLocalElectionsTakeTurnsAndShareTheCheckpoint(t *testing.T) {
	ctx, leases := context.Background(), make(chan *Lease, 8)
	work := func(_ context.Context, lease *Lease) error { leases <- lease; return nil }
	join := func() *Election {
		e := must(New(t.Name(), localOptions))
		t.Cleanup(func() { succeed(t, e.Close()) })
		succeed(t, e.Supervise(work, nil))
		return e
	}
	first := join()
	old := <-leases
	succeed(t, old.WriteCheckpoint(ctx, "first"))
	second, third := join(), join()
	if must(second.IfLeader(ctx, work)) || must(third.IfLeader(ctx, work)) {
		t.Fatal("two elections lead")
	}
	succeed(t, second.Close())
	if must(third.Leader(ctx)).FencingToken != old.FencingToken() {
		t.Fatal("the withdrawal of a follower ended the lease")
	}
	succeed(t, first.Close())
	next := <-leases
	if text := must(next.ReadCheckpoint(ctx)); text != "first" || next.FencingToken() <= old.FencingToken() {
		t.Errorf("got the checkpoint %q, and token %d after %d", text, next.FencingToken(), old.FencingToken())
	}
	succeed(t, third.Status().LastError)
}

func TestARetiredJobRecordIsNotACheckpoint(t *testing.T) {
	table := fromJSON[struct {
		Warning string
		Reads   []struct {
			Stored  string
			Ignored bool
		}
	}](vectors("checkpoints.json"))
	var output strings.Builder
	ctx, leases, opts := context.Background(), make(chan *Lease, 1), localOptions
	opts.Logger = slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{Level: slog.LevelWarn}))
	e := must(New(t.Name(), opts))
	defer func() { succeed(t, e.Close()) }()
	succeed(t, e.Supervise(func(_ context.Context, lease *Lease) error { leases <- lease; return nil }, nil))
	lease := <-leases
	for _, row := range nonEmpty(t, table.Reads) {
		succeed(t, lease.WriteCheckpoint(ctx, row.Stored))
		output.Reset()
		want := row.Stored
		if row.Ignored {
			want = ""
		}
		if got := must(lease.ReadCheckpoint(ctx)); got != want || strings.Contains(output.String(), table.Warning) != row.Ignored {
			t.Errorf("%+v: got %q and the log %q", row, got, output.String())
		}
	}
}

func TestOneLocalMemberOwnsEveryShard(t *testing.T) {
	t.Setenv("ELECTION_BEARER_FILE", "/nonexistent/bearer") // must be ignored
	var token int64
	for range 2 {
		shards := must(NewShards(t.Name(), 4, Options{Endpoints: []string{localEndpoint}, Metadata: "web:80"}))
		succeed(t, shards.Supervise(nil, nil))
		for !slices.Equal(shards.Held(), []int{0, 1, 2, 3}) {
			time.Sleep(10 * time.Millisecond)
		}
		owner, status := must(shards.Owner(context.Background(), 3)), shards.Status()
		if owner.FencingToken <= token || owner.Metadata != "web:80" || !status.Leading || status.LastError != nil {
			t.Errorf("Owner() = %+v after token %d, Status() = %+v", owner, token, status)
		}
		token = owner.FencingToken
		succeed(t, shards.Close())
		if _, err := shards.Owner(context.Background(), 3); !errors.Is(err, ErrNoLeader) {
			t.Errorf("Owner() = %v after Close, want ErrNoLeader", err)
		}
	}
}

func TestLocalIsNeverAFallbackAndKeepsTheSizeLimit(t *testing.T) {
	for _, row := range []struct{ endpoints, metadata, message string }{
		{"127.0.0.1:1,local://", "", "local:// must be the only endpoint"},
		{" local:// ,127.0.0.1:1", "", "local:// must be the only endpoint"},
		{"local://name", "", `or local://, got "local://name"`},
		{" local://,", strings.Repeat("x", 1025), "metadata: must be between 0 and 1024 bytes, got 1025"},
	} {
		t.Setenv("ELECTION_ENDPOINTS", row.endpoints)
		e, err := New(t.Name(), Options{Metadata: row.metadata})
		if err == nil {
			err = e.Run(context.Background(), func(context.Context, *Lease) error { return nil })
		}
		if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), row.message) {
			t.Errorf("%q: got %v, want %q", row.endpoints, err, row.message)
		}
	}
}
