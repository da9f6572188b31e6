// Spreads eight shards over the running copies of this program, and polls each tenant in the copy
// that owns its shard. See docs/guides/shards.md.
package main

import (
	"context"
	"fmt"
	"log"
	"os/signal"
	"syscall"
	"time"

	"election-agent.example/clients/go/election"
)

func poll(ctx context.Context, shard int, lease *election.Lease) error {
	for ; lease.IsValid(); time.Sleep(time.Second) {
		for _, tenant := range []string{"acme", "initech"} {
			if election.ShardOf(tenant, 8) == shard {
				fmt.Println("polling", tenant, "in shard", shard)
			}
		}
	}
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	shards, err := election.NewShards("tenants", 8, election.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if err := shards.Run(ctx, poll); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}
