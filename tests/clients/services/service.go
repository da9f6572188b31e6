// A web service with a scheduler and shards. tests/integration/harness/replicas.py describes its
// settings and output.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"election-agent.example/clients/go/election"
)

// now reads CLOCK_MONOTONIC, which all processes share.
func now() int64 {
	var ts syscall.Timespec
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, 1, uintptr(unsafe.Pointer(&ts)), 0)
	return ts.Nano()
}

func work(ctx context.Context, name string, lease *election.Lease) error {
	for at := now(); lease.IsValid(); at = now() {
		fmt.Println("work", name, lease.FencingToken(), os.Getpid(), at)
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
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
	term, err := time.ParseDuration(os.Getenv("TERM_MS") + "ms")
	check(err)
	scheduler, err := election.New("scheduler", election.Options{Term: term})
	check(err)
	shards, err := election.NewShards("tenants", 3, election.Options{Term: term, FailBackDelay: 10 * time.Minute})
	check(err)
	check(scheduler.Supervise(func(ctx context.Context, lease *election.Lease) error {
		return work(ctx, "scheduler", lease)
	}, nil))
	check(shards.Supervise(func(ctx context.Context, shard int, lease *election.Lease) error {
		return work(ctx, strconv.Itoa(shard), lease)
	}, nil))

	http.HandleFunc("/", func(response http.ResponseWriter, request *http.Request) {
		leader, _ := scheduler.Leader(request.Context())
		_, _ = fmt.Fprint(response, leader.FencingToken)
	})
	server := http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), ReadHeaderTimeout: time.Minute}
	go func() { check(server.ListenAndServe()) }()

	<-terminated
	check(scheduler.Close())
	check(shards.Close())
}
