package election

import (
	"crypto/tls"
	"math/rand"
	"slices"
	"strings"
	"sync"
	"time"
)

// A groupRegistry lets leases renew together (clients/DESIGN.md, "Renewal groups").
type groupRegistry struct {
	clock  Clock // not that of an election's options, because a group spans elections
	random func() float64

	mu   sync.Mutex // also guards each groupSet
	sets map[groupKey]*groupSet
}

// renewalGroups has the groups of the leases that use the shared pool.
var renewalGroups = groupRegistry{clock: systemClock(), random: rand.Float64}

// A groupKey is equal for leases that have the same term, and can use each other's connections.
type groupKey struct {
	origins   string
	files     tlsFiles
	tlsConfig *tls.Config
	term      time.Duration
}

func groupKeyOf(c *client) groupKey {
	var origins []string
	for _, e := range c.endpoints {
		origins = append(origins, e.key.origin)
	}
	slices.Sort(origins)
	first := c.endpoints[0].key // all endpoints have the same TLS configuration
	return groupKey{strings.Join(slices.Compact(origins), ","), first.files, first.tlsConfig, c.opts.Term}
}

// A groupSet holds the renewal groups of one key.
type groupSet struct {
	key       groupKey
	phase     time.Duration
	leases    int // including those without a group
	sizes     [maxGroups]int
	dissolved stopwatch // nil until a rate limit has been reached
}

const (
	noGroup = -1
	// With a longer term, a group's idle connections can close between renewals.
	maxGroupTerm = 80 * time.Second
)

// A cadence decides when one lease is renewed next. One goroutine uses it at a time.
type cadence struct {
	registry *groupRegistry
	client   *client
	jitter   float64
	set      *groupSet // nil until the first periodic renewal has succeeded
	group    int

	interval  time.Duration // from the last renewal
	batchWait time.Duration // of the next renewal
}

// newCadence returns a cadence that the caller must close.
func (r *groupRegistry) newCadence(client *client) *cadence {
	c := &cadence{registry: r, client: client, jitter: r.random(), group: noGroup}
	c.interval = ownInterval(client.opts.Term, c.jitter, 0)
	return c
}

// now reads the monotonic clock. That can stop during suspend, which only moves the phase.
func (c *cadence) now() time.Duration {
	monotonic, _ := c.registry.clock()
	return monotonic
}

// plan schedules the next renewal after a successful one, which was sent at this result of now.
func (c *cadence) plan(sent time.Duration) {
	term := c.client.opts.Term
	if c.client.opts.isLocal() || batchWaitFor(term) == 0 {
		return
	}
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if c.set == nil {
		c.joinSet()
	}
	switch set := c.set; {
	case set.dissolved != nil || set.leases > maxGroups*groupSize:
		c.interval = ownInterval(term, c.jitter, 0)
		if c.batchWait > 0 { // one early renewal ends the group's bursts
			c.interval = scale(c.interval, c.registry.random())
		}
		c.batchWait = 0
	case set.leases == 1 || term > maxGroupTerm:
		c.batchWait = batchWaitFor(term)
		c.interval = ownInterval(term, c.jitter, c.batchWait)
	default:
		if c.group == noGroup {
			c.group = slices.IndexFunc(set.sizes[:], func(size int) bool { return size < groupSize })
			set.sizes[c.group]++
		}
		c.batchWait = batchWaitFor(term)
		c.interval = groupInterval(term, c.group, sent+set.phase)
	}
}

// joinSet is called with the registry's mutex held.
func (c *cadence) joinSet() {
	r, key := c.registry, groupKeyOf(c.client)
	if r.sets == nil {
		r.sets = map[groupKey]*groupSet{}
	}
	if r.sets[key] == nil {
		r.sets[key] = &groupSet{key: key, phase: scale(key.term, r.random())}
	}
	c.set = r.sets[key]
	c.set.leases++
}

// failed dissolves the groups after a rate limit. It reports whether their bursts explain the error.
func (c *cadence) failed(err error) bool {
	var limit rateLimit
	if c.set == nil || !errorAs(err, &limit) {
		return false
	}
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if c.set.leases > 1 && c.set.dissolved == nil {
		c.set.dissolved = c.registry.clock.start()
	}
	return limit.isCertain && c.set.dissolved != nil && c.set.dissolved() < c.set.key.term
}

func (c *cadence) close() {
	if c.set == nil {
		return
	}
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if c.group != noGroup {
		c.set.sizes[c.group]--
	}
	if c.set.leases--; c.set.leases == 0 {
		delete(c.registry.sets, c.set.key)
	}
	c.set, c.group = nil, noGroup
}
