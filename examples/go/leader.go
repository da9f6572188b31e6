// Work on one process at a time. Usage: go run leader.go NAME ELECTION ENDPOINT...
//
// For a secured agent, set ELECTION_BEARER and ELECTION_TLS_CA.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"election-agent.example/clients/go/election"
)

func work(ctx context.Context, lease *election.Lease) error {
	for lease.IsValid() {
		fmt.Println("working, with token", lease.FencingToken())
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
	return nil
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: leader NAME ELECTION ENDPOINT...")
	}
	e, err := election.New(os.Args[2], election.Options{Name: os.Args[1], Endpoints: os.Args[3:]})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := e.Run(ctx, work); !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
