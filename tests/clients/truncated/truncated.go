// Leads with a title as its metadata, and stores the title in its second checkpoint. The argument
// is the number of bytes to remove from the end of the title.
package main

import (
	"context"
	"errors"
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
		check(lease.WriteCheckpoint(ctx, "previous"))
		if err := lease.WriteCheckpoint(ctx, title); errors.Is(err, election.ErrConfig) {
			fmt.Println("rejected:", err)
		} else {
			check(err)
		}
		stored, err := lease.ReadCheckpoint(ctx)
		check(err)
		fmt.Println("exact:", stored == title)
		<-ctx.Done()
		return nil
	}))
}
