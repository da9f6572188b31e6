package election

import (
	"context"
	"net/http"
	"sync"
	"time"
)

const maxPendingReleases = 1000

// A release is a resignation or a withdrawal that its caller cannot wait for. Until it succeeds, the
// election can look occupied.
type release struct {
	client  *client
	body    fields
	elapsed stopwatch
	err     error // of the last request
}

// sendRelease tries each endpoint, and then continues in the background for up to one term.
func sendRelease(c *client, body fields) {
	r := &release{client: c, body: body, elapsed: c.opts.Clock.start()}
	for range c.endpoints {
		if r.try() {
			return
		}
	}
	releases.add(r)
}

// try reports whether another request would be useless.
func (r *release) try() bool {
	opts := r.client.opts
	if r.err == nil || r.elapsed() < opts.Term {
		_, r.err = r.client.call(context.Background(), http.MethodDelete, r.body, opts.resignTimeout())
		if r.err == nil || errorIs(r.err, ErrLost) {
			return true
		}
		if !isRejection(r.err) {
			return false
		}
	}
	if r.body["withdraw"] == nil { // the caller has reported a failed campaign
		opts.Logger.Warn("resignation failed; the lease will expire", "error", r.err)
	}
	return true
}

// A releaseQueue repeats releases on one goroutine, so that an outage does not multiply the
// process's requests.
type releaseQueue struct {
	mu      sync.Mutex
	pending []*release
	running bool
}

var releases releaseQueue

func (q *releaseQueue) add(r *release) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) < maxPendingReleases { // the oldest are the likeliest to have a lease
		q.pending = append(q.pending, r)
	}
	if !q.running {
		q.running = true
		go q.run()
	}
}

func (q *releaseQueue) run() {
	for r := q.next(); r != nil; r = q.next() {
		if !r.try() {
			q.add(r)
			time.Sleep(jitter(maxRenewalBackoff/2, maxRenewalBackoff))
		}
	}
}

func (q *releaseQueue) next() *release {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running = len(q.pending) > 0; !q.running {
		return nil
	}
	r := q.pending[0]
	q.pending[0], q.pending = nil, q.pending[1:]
	return r
}
