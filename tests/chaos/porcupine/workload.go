package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	clients        = 5 // per election
	callsPerClient = 10
	maxUnknown     = 8 // each change with an unknown outcome can double the search
	retryInterval  = 50 * time.Millisecond
)

// A workload records the history of one new election.
type workload struct {
	agents   []string
	election string
	term     time.Duration

	start   time.Time
	mutex   sync.Mutex
	history history
	leases  []lease // all that were reported, oldest first
	unknown int
}

// window is the time in which no lease can expire. A later response counts as unknown, so a slow machine only shortens the history.
func (w *workload) window() time.Duration {
	return w.term * 9 / 10
}

func (w *workload) run(random *rand.Rand) history {
	w.start = time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), w.window())
	defer cancel()
	// Each history omits some methods. Without handovers, for example, leases last longer and fewer anomalies are accepted.
	methods := []method{campaign, getLeader}
	for _, m := range []method{campaign, renew, resign, handover, writeCheckpoint, readCheckpoint, deleteAsLeader, deleteIfVacant} {
		if random.Intn(3) > 0 {
			methods = append(methods, m)
		}
	}
	var group sync.WaitGroup
	for id := range clients {
		random := rand.New(rand.NewSource(random.Int63()))
		group.Add(1)
		go func() {
			defer group.Done()
			w.runClient(ctx, id, methods, random)
		}()
	}
	group.Wait()
	if ctx.Err() == nil {
		w.finish(ctx)
	}
	slices.SortFunc(w.history, func(a, b call) int { return cmp.Compare(a.sent, b.sent) })
	return w.history
}

func (w *workload) runClient(ctx context.Context, id int, methods []method, random *rand.Rand) {
	for n := 0; n < callsPerClient && ctx.Err() == nil; n++ {
		c := w.send(ctx, w.choose(methods[random.Intn(len(methods))], fmt.Sprintf("%c%d", 'a'+id, n), random))
		// Saving the remaining calls until the agent responds makes the history span an outage.
		for c.outcome == unknown && ctx.Err() == nil {
			time.Sleep(retryInterval)
			c = w.send(ctx, call{method: getLeader, agent: random.Intn(len(w.agents))})
		}
	}
}

// choose fills in a request. Most use the latest lease, and some the one before it.
func (w *workload) choose(m method, unique string, random *rand.Rand) call {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	c := call{method: m, agent: random.Intn(len(w.agents))}
	switch {
	case w.unknown >= maxUnknown:
		c.method = getLeader
	case m == getLeader || m == readCheckpoint || m == deleteIfVacant:
	case len(w.leases) == 0 || (m == campaign && random.Intn(4) > 0):
		c.method, c.candidate = campaign, unique
	default:
		c.lease = w.leases[max(0, len(w.leases)-1-random.Intn(6)/5)]
		switch m {
		case campaign:
			c.candidate, c.lease = c.lease.leader, lease{}
		case handover:
			c.candidate = unique
		case writeCheckpoint:
			c.value = unique
		}
	}
	return c
}

// finish compares the agents without concurrent calls. It then resigns, because an abandoned lease can delay a Redis node's recovery.
func (w *workload) finish(ctx context.Context) {
	var last call
	for agent := range w.agents {
		w.send(ctx, call{method: readCheckpoint, agent: agent})
		w.send(ctx, call{method: campaign, candidate: fmt.Sprint("z", agent), agent: agent})
		last = w.send(ctx, call{method: getLeader, agent: agent})
	}
	if last.outcome == succeeded {
		w.send(ctx, call{method: resign, lease: last.reported})
		w.send(ctx, call{method: deleteIfVacant})
		w.send(ctx, call{method: readCheckpoint, agent: len(w.agents) - 1})
	}
}

func (w *workload) send(ctx context.Context, c call) call {
	verb, path, body := encode(c, w.election, w.term)
	c.sent = time.Since(w.start)
	status, text := exchange(ctx, verb, w.agents[c.agent]+path, body)
	if c.received = time.Since(w.start); c.received > w.window() {
		status = 0
	}
	c = decode(c, status, text)

	w.mutex.Lock()
	defer w.mutex.Unlock()
	if (c.method == deleteAsLeader || c.method == deleteIfVacant) && (c.status == http.StatusOK || c.status == http.StatusNotFound) {
		// A deletion first reads the checkpoint, and ends there if it finds none.
		read := c
		read.method, read.lease, c.value = readCheckpoint, lease{}, ""
		w.history = append(w.history, read)
		if c.outcome == rejected && c.method == deleteAsLeader {
			return c
		}
	}
	if c.outcome == unknown && c.mayChangeState() {
		w.unknown++
	}
	if c.outcome != unknown || (c.method != getLeader && c.method != readCheckpoint) {
		w.history = append(w.history, c)
	}
	if c.reported.token != 0 && !c.reported.isOfDeletion() && !slices.Contains(w.leases, c.reported) {
		w.leases = append(w.leases, c.reported)
	}
	return c
}
