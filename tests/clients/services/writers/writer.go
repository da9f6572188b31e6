// A service whose work writes to PostgreSQL. tests/integration/harness/writers.py describes it, and
// adds the import of the driver.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"election-agent.example/clients/go/election"
)

func work(ctx context.Context, pool *sql.DB, name string, lease *election.Lease) error {
	ctx = context.WithoutCancel(ctx)
	database, err := pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = database.Close() }()
	checkpoint, err := lease.ReadCheckpoint(ctx)
	if err != nil {
		return err
	}
	step, _ := strconv.Atoi(checkpoint)
	for isLast := false; !isLast; {
		time.Sleep(100 * time.Millisecond)
		if isLast = !lease.IsValid(); isLast {
			time.Sleep(500 * time.Millisecond)
		}
		step++
		row := []any{name, lease.FencingToken(), os.Getenv("REPLICA"), step}
		if _, err := database.ExecContext(ctx, "INSERT INTO work VALUES ($1, $2, $3, $4)", row...); err != nil {
			return err
		}
		if err := lease.WriteCheckpoint(ctx, strconv.Itoa(step)); err != nil {
			return err
		}
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	pool, err := sql.Open("postgres", os.Getenv("DATABASE")+"?sslmode=disable")
	check(err)
	pool.SetMaxIdleConns(0)
	term, err := time.ParseDuration(os.Getenv("TERM_MS") + "ms")
	check(err)
	scheduler, err := election.New("scheduler", election.Options{Term: term})
	check(err)
	shards, err := election.NewShards("tenants", 3, election.Options{Term: term, FailBackDelay: 10 * time.Minute})
	check(err)
	check(scheduler.Supervise(func(ctx context.Context, lease *election.Lease) error {
		return work(ctx, pool, "scheduler", lease)
	}, nil))
	check(shards.Supervise(func(ctx context.Context, shard int, lease *election.Lease) error {
		return work(ctx, pool, strconv.Itoa(shard), lease)
	}, nil))
	fmt.Println("started")

	<-terminated
	check(scheduler.Close())
	check(shards.Close())
}
