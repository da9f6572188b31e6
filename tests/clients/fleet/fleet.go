// Command fleet runs many candidates or jobs with default settings, and prints a line for each event.
//
//	fleet leaders COUNT PREFIX   prints "started", "renewed" and "stopped", with the election's name
//	fleet jobs COUNT SCHEDULE    prints "ready", and then "completed", with the job's name and time
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"election-agent.example/clients/go/election"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func lead(name string) {
	// Candidates with different TLS configurations share no connections and no renewal group, like
	// separate processes.
	e, err := election.New(name, election.Options{TLSConfig: &tls.Config{}})
	check(err)
	check(e.Run(context.Background(), func(ctx context.Context, lease *election.Lease) error {
		fmt.Println("started", name)
		for last := lease.Remaining(); ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
			remaining := lease.Remaining()
			if remaining > last {
				fmt.Println("renewed", name)
			}
			last = remaining
		}
		fmt.Println("stopped", name)
		return nil
	}))
}

func runJobs(count int, schedule string) {
	jobs, err := election.NewJobs(election.JobsOptions{})
	check(err)
	for i := 0; i < count; i++ {
		name := fmt.Sprint("job-", i)
		check(jobs.Add(name, schedule, func(_ context.Context, _ *election.Lease, at time.Time) error {
			fmt.Println("completed", name, at.Unix())
			return nil
		}, election.JobOptions{}))
	}
	check(jobs.Supervise())
	for !jobs.Status().StoreReached {
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Println("ready")
}

func main() {
	count, err := strconv.Atoi(os.Args[2])
	check(err)
	if os.Args[1] == "jobs" {
		runJobs(count, os.Args[3])
	} else {
		for i := 0; i < count; i++ {
			go lead(fmt.Sprint(os.Args[3], i))
			time.Sleep(5 * time.Second / time.Duration(count))
		}
	}
	select {}
}
