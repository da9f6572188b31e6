package election

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// A group holds the validated options of [Shards].
type group struct {
	name   string
	count  int
	opts   Options
	logger *slog.Logger // without the attribute that names the election
}

func (g *group) shardElection(shard int) string {
	return fmt.Sprintf("%s.%d-of-%d", g.name, shard, g.count)
}

// clientFor returns a client for an election, or for the group if the route is "groups".
func (g *group) clientFor(from *client, route, name string) *client {
	return from.withPath("/" + route + "/" + url.PathEscape(g.opts.Kind) + "/" + url.PathEscape(name))
}

// A membership holds one slot of a group. One goroutine uses it, except for sessionFor.
type membership struct {
	session
	group      *group
	last       reply // has no slot before the first assignment
	mismatches failureLog
	cadence    *cadence
	isSteady   bool // the last call has ended without a change
}

// sessionFor returns a session with the member's name, in the election of a shard or a slot.
func (m *membership) sessionFor(election string) *session {
	opts := m.group.opts
	opts.Name, opts.Logger = m.name, electionLogger(m.group.logger, opts.Kind, election)
	client := m.group.clientFor(m.client, "election", election)
	return &session{opts: &opts, client: client, health: m.health, failures: failureLog{opts: &opts}}
}

// follow passes each assignment to apply until ctx is done. It calls suspend while another shard
// count is in force.
func (m *membership) follow(ctx context.Context, retryRejections bool, apply func([]int), suspend func()) error {
	m.rename()
	m.cadence = renewalGroups.newCadence(m.client)
	defer m.cadence.close()
	var rejection error
	responded := m.opts.Clock.start()
	for ctx.Err() == nil {
		r, err := m.assign(ctx)
		switch {
		case err == nil:
			m.last, responded = r, m.opts.Clock.start()
			m.succeeded()
			apply(r.Assigned)
		case ctx.Err() != nil:
		case r.Code == "HELD":
			m.last = reply{}
			m.succeeded() // a rolling update waits for this process to be healthy
			err = asConfigError(err)
			m.health.recordError(err)
			m.mismatches.failed(err)
			suspend()
			sleep(ctx.Done(), m.opts.Term/6)
		case r.Code == "NOT_FOUND" && m.last.Slot != "":
			m.last = reply{} // the next call takes a new slot
		default:
			delay := m.renewalFailed(err, m.cadence, responded() < m.opts.Term/6)
			if m.last.Slot != "" {
				delay = min(delay, maxRenewalBackoff)
			}
			if isRejection(err) && !retryRejections {
				rejection = err
			}
			if rejection != nil && m.noAgentAccepts() {
				return rejection
			}
			sleep(ctx.Done(), delay)
		}
	}
	return nil
}

// asConfigError replaces ErrLost, which would suggest that a lease has ended.
func asConfigError(err error) error {
	return fmt.Errorf("%w%s", ErrConfig, strings.TrimPrefix(err.Error(), ErrLost.Error()))
}

func (m *membership) assign(ctx context.Context) (reply, error) {
	body := fields{"member": m.name, "shards": m.group.count, "term": m.opts.Term.Milliseconds()}
	// The previous call's wait has allowed for this batch_wait, so it is read before the next plan.
	if batchWait := m.cadence.batchWait; batchWait > 0 && m.isSteady && m.isHealthy() {
		body["batch_wait"] = batchWait.Milliseconds()
	}
	wait, margin := time.Duration(0), maxWaitMargin
	if m.last.Slot != "" {
		body["slot"], body["token"], body["version"] = m.last.Slot, m.last.Token, m.last.Version
		wait, margin = min(m.opts.Term/3, maxWait), min(max(m.opts.Term/6, 2*time.Second), maxWaitMargin)
		m.cadence.plan(m.cadence.now(), m.client.isPrivate())
		if m.cadence.batchWait > 0 { // the next call renews the slot when this one has ended
			wait = min(wait, m.cadence.interval.Round(time.Millisecond))
		}
	}
	body["wait"] = wait.Milliseconds()
	r, err := m.client.call(ctx, http.MethodPost, body, wait+margin)
	m.isSteady = err == nil && m.last.Slot != "" && r.Version == m.last.Version
	return r, err
}

func (m *membership) leave(ctx context.Context, meanwhile func()) {
	if m.last.Slot != "" {
		slot := m.sessionFor(m.last.Slot)
		slot.name = m.name
		slot.resign(ctx, m.last.Token, meanwhile)
	}
}
