package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"math/rand"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	handovers = 300
	// A multiple of the renewal interval spreads the renewals evenly. A faster start can saturate this process.
	fleetRampUp = 2 * term / 3
)

// A pair is the leader and the waiter of one election.
type pair struct {
	stopLeader context.CancelFunc
	elected    chan time.Time
}

// runFleet runs a pair in each election until its input ends. It responds to the line "handover"
// with the median time in milliseconds, and to any other line with "LEADING LOST".
func runFleet() {
	pairs := make([]pair, *elections)
	for i := range pairs {
		pairs[i] = startPair(fmt.Sprint("election-", i))
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if input.Text() == "handover" {
			fmt.Println(medianHandover(pairs[:min(handovers, len(pairs))]).Seconds() * 1000)
		} else {
			fmt.Println(leading.Load(), lost.Load())
		}
	}
}

// startPair starts each candidate at a random time and at a random server, like a separate process.
func startPair(name string) pair {
	ctx, stop := context.WithCancel(context.Background())
	elected, servers := make(chan time.Time, 1), strings.Split(*address, ",")
	run := func(ctx context.Context, within time.Duration) {
		time.Sleep(time.Duration(rand.Int63n(int64(within))))
		clients[*client](candidate{servers[rand.Intn(len(servers))], name, elected}, ctx)
	}
	go run(ctx, fleetRampUp)
	go func() {
		<-elected
		run(context.Background(), time.Second)
	}()
	return pair{stop, elected}
}

// medianHandover measures the time from stopping a leader to the start of its successor's work.
func medianHandover(pairs []pair) time.Duration {
	var times []time.Duration
	for _, p := range pairs {
		if len(p.elected) > 0 { // the first leader has lost its lease
			continue
		}
		time.Sleep(time.Duration(5+rand.Intn(20)) * time.Millisecond)
		began := time.Now()
		p.stopLeader()
		select {
		case at := <-p.elected:
			times = append(times, at.Sub(began))
		case <-time.After(time.Second):
			log.Print("a handover took more than 1 s, and counts as 1 s")
			times = append(times, time.Second)
		}
	}
	if len(times) == 0 {
		log.Fatal("every leader lost its lease before the handover")
	}
	slices.Sort(times)
	return times[len(times)/2]
}
