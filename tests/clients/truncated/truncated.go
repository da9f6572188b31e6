// Leads with a title as its metadata, and stores the title in two checkpoints. The argument is the
// number of bytes to remove from the end of the title.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"election-agent.example/clients/go/election"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	removed, err := strconv.Atoi(os.Args[1])
	check(err)
	title := "order \U0001F4E6"
	title = title[:len(title)-removed]
	e, err := election.New("job", election.Options{Metadata: title})
	check(err)
	check(e.Run(context.Background(), func(ctx context.Context, lease *election.Lease) error {
		check(lease.WriteCheckpoint(ctx, "1 "+title))
		check(lease.WriteCheckpoint(ctx, "2 "+title))
		fmt.Println("written")
		<-ctx.Done()
		return nil
	}))
}
