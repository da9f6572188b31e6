// Holds a lease in each way that the library offers. lease_holders.py describes the interface.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"time"

	"election-agent.example/clients/go/election"
)

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { panic("the logger has failed") }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func report(event, holder string) { fmt.Println(time.Now().UnixMicro(), event, holder) }

func work(ctx context.Context, holder string, lease *election.Lease) error {
	save := func(ctx context.Context, value string) {
		if holder != "job" && lease.WriteCheckpoint(ctx, value) == nil {
			report(value, holder)
		}
	}
	report("start", holder)
	for {
		select {
		case <-time.After(time.Second):
			save(ctx, "progress")
		case <-ctx.Done():
			report("over", holder)
			save(context.WithoutCancel(ctx), "saved")
			return nil
		}
	}
}

func stop(holder string) {
	for _, err := os.Stat(holder); err != nil; _, err = os.Stat(holder) {
		time.Sleep(50 * time.Millisecond)
	}
	report("stopped", holder)
}

func workAndStop(holder string) election.Work {
	return func(ctx context.Context, lease *election.Lease) error {
		defer stop(holder)
		return work(ctx, holder, lease)
	}
}

func main() {
	term, priority := must(time.ParseDuration(os.Getenv("TERM_MS")+"ms")), must(strconv.Atoi(os.Getenv("PRIORITY")))
	options := election.Options{Name: os.Getenv("NAME"), ExactName: os.Getenv("EXACT_NAME") != "", Term: term}
	if os.Getenv("FAILING_LOGGER") != "" {
		options.Logger = slog.New(slog.NewTextHandler(failingWriter{}, nil))
	}
	jobs := must(election.NewJobs(election.JobsOptions{Options: options}))
	options.Grace = term / 3
	shards := must(election.NewShards("shard", 1, options))
	options.Priority = &priority
	create := func(name string) *election.Election { return must(election.New(name, options)) }
	running, supervised, guarded := create("run"), create("supervise"), create("if_leader")

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_ = running.Run(ctx, workAndStop("run"))
		report("returned", "run")
	}()
	check(supervised.Supervise(func(ctx context.Context, lease *election.Lease) error {
		return work(ctx, "supervise", lease)
	}, func() { stop("supervise") }))
	check(guarded.Supervise(nil, nil))
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			must(guarded.IfLeader(context.Background(), workAndStop("if_leader")))
		}
	}()
	check(shards.Supervise(func(ctx context.Context, _ int, lease *election.Lease) error {
		return work(ctx, "shard", lease)
	}, func(int) { stop("shard") }))
	check(jobs.Add("job", os.Getenv("SCHEDULE"), func(ctx context.Context, lease *election.Lease, _ time.Time) error {
		return workAndStop("job")(ctx, lease)
	}, election.JobOptions{}))
	check(jobs.Supervise())

	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		if commands.Text() == "cancel" {
			cancel()
			continue
		}
		var closing sync.WaitGroup
		for _, shutdown := range []func(context.Context) error{running.Shutdown, supervised.Shutdown, guarded.Shutdown, shards.Shutdown} {
			closing.Add(1)
			go func(shutdown func(context.Context) error) {
				defer closing.Done()
				check(shutdown(context.Background()))
			}(shutdown)
		}
		expired, expire := context.WithCancel(context.Background())
		expire()
		_ = jobs.Shutdown(expired)
		closing.Wait()
		report("closed", "all")
	}
}
