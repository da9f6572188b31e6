package election

import (
	"crypto/tls"
	"math/rand/v2"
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
	groups    []renewalGroup
	dissolved stopwatch // nil until a rate limit has been reached
}

const (
	noGroup = -1
	// With a longer term, a group's idle connections can close between renewals.
	maxGroupTerm = 80 * time.Second
	slowRenewal  = 200 * time.Millisecond // beyond its wait
)

// A cadence decides when one lease is renewed next. One goroutine uses it at a time.
type cadence struct {
	registry  *groupRegistry
	client    *client
	jitter    float64
	set       *groupSet // nil until the first periodic renewal has succeeded
	group     int
	reportsTo *renewalGroup // also before it has been admitted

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
func (c *cadence) plan(sent time.Duration, isPrivate bool) {
	term := c.client.opts.Term
	if c.client.opts.isLocal() || batchWaitFor(term) == 0 {
		return
	}
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if c.set == nil {
		c.joinSet()
	}
	set := c.set
	if set.dissolved != nil || set.leases > maxGroups*groupSize {
		c.interval = ownInterval(term, c.jitter, 0)
		if c.batchWait > 0 && c.group != noGroup { // one early renewal ends the group's bursts
			c.interval = scale(c.interval, c.registry.random())
		}
		c.batchWait = 0
		return
	}
	c.batchWait = batchWaitFor(term)
	mayGroup := set.leases > 1 && term <= maxGroupTerm
	if mayGroup && c.group == noGroup {
		free := slices.IndexFunc(set.groups, func(g renewalGroup) bool { return g.size < groupSize })
		c.reportsTo = &set.groups[free]
		if isPrivate || c.reportsTo.admits(sent) {
			c.group = free
			c.reportsTo.size++
		}
	}
	if mayGroup && c.group != noGroup {
		c.interval = groupInterval(term, c.group, sent+set.phase)
	} else {
		c.interval = ownInterval(term, c.jitter, c.batchWait)
	}
}

// report dissolves the groups if the renewals at a shared agent show that they exceed a limit.
func (c *cadence) report(sent time.Duration, succeeded bool) {
	if c.reportsTo == nil || c.batchWait == 0 {
		return
	}
	isQuick := c.now()-sent < c.batchWait+slowRenewal
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if c.reportsTo.exceedsLimit(sent, succeeded && isQuick) && c.set.dissolved == nil {
		c.set.dissolved = c.registry.clock.start()
	}
}

// joinSet is called with the registry's mutex held.
func (c *cadence) joinSet() {
	r, key := c.registry, groupKeyOf(c.client)
	if r.sets == nil {
		r.sets = map[groupKey]*groupSet{}
	}
	if r.sets[key] == nil {
		groups := slices.Repeat([]renewalGroup{newRenewalGroup(key.term)}, maxGroups)
		r.sets[key] = &groupSet{key: key, phase: scale(key.term, r.random()), groups: groups}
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
		c.set.groups[c.group].size--
	}
	if c.set.leases--; c.set.leases == 0 {
		delete(c.registry.sets, c.set.key)
	}
	c.set, c.group, c.reportsTo = nil, noGroup, nil
}
