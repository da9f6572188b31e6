// Porcupine sends concurrent requests to the agents whose URLs are its arguments, and checks the history of each election for
// linearizability. It prints one line of JSON per history. When standard input is closed, it completes the current histories and exits.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const checkTimeout = 20 * time.Second

type result struct {
	Election int64          `json:"election"` // numbered from 1, in the order in which they start
	Calls    map[string]int `json:"calls"`    // by method and outcome
	verdict
}

func main() {
	modelName := flag.String("model", "linearizable", "linearizable, redis or redis-quorum")
	elections := flag.Int("elections", 1, "elections at a time")
	seed := flag.Int64("seed", 1, "seed of the clients' choices")
	term := flag.Duration("term", 30*time.Second, "term of each lease, which limits the duration of a history")
	flag.Parse()
	accepted, ok := anomalies[*modelName]
	if !ok || flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}

	var started atomic.Int64
	var stopping atomic.Bool
	var group sync.WaitGroup
	for range *elections {
		group.Add(1)
		go func() {
			defer group.Done()
			for !stopping.Load() {
				r := result{Election: started.Add(1), Calls: map[string]int{}}
				w := workload{agents: flag.Args(), election: fmt.Sprint("e", r.Election), term: *term}
				h := w.run(rand.New(rand.NewSource(*seed<<20 + r.Election)))
				for _, c := range h {
					r.Calls[fmt.Sprintf("%s %s", c.method, c.outcome)]++
				}
				r.verdict = check(h, accepted, checkTimeout)
				if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
					log.Fatal(err)
				}
			}
		}()
	}
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		log.Fatal(err)
	}
	stopping.Store(true)
	group.Wait()
}
