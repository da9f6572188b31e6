package election

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxWait    = 20 * time.Second // below the idle timeout of common proxies
	waitMargin = 5 * time.Second
	minBackoff = 100 * time.Millisecond
)

// A candidate is the state of one call of Run.
type candidate struct {
	opts     *Options
	client   *client
	stop     context.CancelCauseFunc
	finished chan struct{}
	lease    atomic.Pointer[Lease]

	// While the work runs, only the renewing goroutine uses these fields.
	name     string
	past     int64
	accepted bool // an agent has accepted the options and credentials
	failures int
	pause    time.Duration // before the next campaign
}

// run returns nil once ctx is done.
func (c *candidate) run(ctx context.Context, work Work) error {
	for sleep(ctx.Done(), c.pause) {
		c.pause = 0
		if err := c.rename(); err != nil {
			return err
		}
		token, err := c.campaign(ctx)
		if token == 0 {
			return err
		}
		if completed, err := c.lead(ctx, token, work); completed {
			return err
		}
	}
	return nil
}

// rename picks a new name, because the agent treats requests with one name as one candidate.
func (c *candidate) rename() error {
	c.name = c.opts.Name
	if c.opts.ExactName {
		return nil
	}
	suffix := make([]byte, 6)
	_, err := cryptorand.Read(suffix)
	c.name += fmt.Sprintf(".%x", suffix)
	return err
}

// campaign returns the fencing token once elected, or 0 once ctx is done.
func (c *candidate) campaign(ctx context.Context) (int64, error) {
	since, leader := time.Now(), ""
	for ctx.Err() == nil {
		r, err := c.poll(ctx, time.Since(since))
		switch {
		case err == nil:
			c.succeeded()
			if *r.Elected {
				return r.Token, nil
			}
			if r.Leader != "" && r.Leader != leader {
				leader = r.Leader
				c.opts.Logger.Info("waiting for leadership", "leader", leader)
			}
		case ctx.Err() != nil:
			c.withdraw()
		case !c.accepted && (errors.Is(err, ErrConfig) || errors.Is(err, ErrAuth)):
			return 0, err
		default:
			if delay := c.failed(err); delay > 0 {
				if !sleep(ctx.Done(), delay) {
					c.withdraw()
				}
				since = time.Now()
			}
		}
	}
	return 0, nil
}

func (c *candidate) poll(ctx context.Context, waited time.Duration) (reply, error) {
	// The first request is short, to confirm the configuration. "exclusive" requires a wait.
	var wait time.Duration
	if c.accepted {
		wait = min(c.opts.Term, maxWait)
	} else if c.opts.ExactName {
		wait = time.Second
	}
	sent, index := time.Now(), c.client.current.Load()
	r, err := c.client.call(ctx, http.MethodPost, fields{
		"candidate":       c.name,
		"term":            c.opts.Term.Milliseconds(),
		"priority":        c.opts.Priority,
		"metadata":        c.opts.Metadata,
		"fail_back_delay": c.opts.FailBackDelay.Milliseconds(),
		"min_tenure":      c.opts.MinTenure.Milliseconds(),
		"lock_delay":      c.opts.LockDelay.Milliseconds(),
		"exclusive":       c.opts.ExactName,
		"past":            c.past,
		"wait":            wait.Milliseconds(),
		"waited":          min(waited, time.Hour).Milliseconds(),
	}, wait+waitMargin)
	if err == nil && !*r.Elected && time.Since(sent) < wait/2 {
		c.client.skip(index)
		return r, errors.New("campaign returned early; the agent may be in standby")
	}
	return r, err
}

// withdraw releases a lease that may have been granted to a canceled or failed campaign.
func (c *candidate) withdraw() {
	if !c.opts.ExactName { // a late request could end the next process's lease
		_ = c.release(fields{"leader": c.name})
	}
}

// lead runs the work and resigns. It reports whether the work returned without being canceled.
func (c *candidate) lead(ctx context.Context, token int64, work Work) (bool, error) {
	lease := NewLease(ctx, token)
	lease.grace = c.opts.Grace
	defer c.resign(lease)

	// A grant has no usable deadline, because it may have been delayed.
	if err := c.renew(ctx, lease); err != nil || !lease.IsValid() {
		if err != nil && ctx.Err() == nil {
			c.failed(err)
		}
		c.pause = jitter(c.opts.Term / 6)
		return false, nil
	}
	c.opts.Logger.Info("acquired leadership", "token", token)
	c.lease.Store(lease)
	stop := c.maintain(lease)
	defer stop()

	err := work(lease.ctx, lease)
	if lease.IsValid() {
		return true, err
	}
	if err != nil && !errors.Is(err, lease.ctx.Err()) && !errors.Is(err, context.Cause(lease.ctx)) {
		c.opts.Logger.Warn("work failed after cancellation", "error", err)
	}
	return false, nil
}

// maintain renews the lease and enforces its deadline until stop is called. Renewals continue
// after the work is canceled, so that no other process leads while it cleans up.
func (c *candidate) maintain(lease *Lease) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Add(2)
	go func() {
		defer wg.Done()
		c.keepRenewing(ctx, lease)
	}()
	go func() {
		defer wg.Done()
		cause, level := lease.wait(), slog.LevelInfo
		if errors.Is(cause, ErrExpiring) || errors.Is(cause, ErrLost) {
			level = slog.LevelWarn
		}
		c.opts.Logger.Log(ctx, level, "stepping down", "reason", cause)
		if sleep(ctx.Done(), c.opts.Term) {
			c.opts.Logger.Error("work did not stop within one term; letting the lease expire")
			cancel()
		}
	}()
	return func() {
		cancel()
		lease.cancel(ErrClosed)
		wg.Wait()
	}
}

func (c *candidate) keepRenewing(ctx context.Context, lease *Lease) {
	for ctx.Err() == nil && lease.Remaining() > 0 {
		if due := c.opts.Term/3 - lease.age(); due > 0 {
			sleep(ctx.Done(), min(due, tick))
			continue
		}
		switch err := c.renew(ctx, lease); {
		case ctx.Err() != nil:
			return
		case errors.Is(err, ErrLost):
			lease.revoke(ErrLost)
		case err != nil:
			sleep(ctx.Done(), c.failed(err))
		}
	}
}

func (c *candidate) renew(ctx context.Context, lease *Lease) error {
	sent := c.opts.Clock.start()
	r, err := c.client.call(ctx, http.MethodPatch, fields{
		"leader":   c.name,
		"token":    lease.token,
		"term":     c.opts.Term.Milliseconds(),
		"priority": c.opts.Priority,
	}, c.opts.Term/6)
	if err != nil {
		return err
	}
	lease.extend(sent, time.Duration(r.ExpiresIn)*time.Millisecond)
	if r.Successor != "" {
		lease.cancel(ErrPreempted)
	}
	c.succeeded()
	return nil
}

func (c *candidate) resign(lease *Lease) {
	lease.revoke(ErrClosed)
	c.past = lease.token
	var err error
	for attempt := 0; attempt <= len(c.client.urls); attempt++ {
		err = c.release(fields{"leader": c.name, "token": lease.token})
		if err == nil || errors.Is(err, ErrLost) {
			return
		}
	}
	c.opts.Logger.Warn("resignation failed; the lease will expire", "error", err)
	if c.opts.ExactName {
		c.pause = c.opts.Term
	}
}

// release sends a resignation, which must go out even though the context of Run is done.
func (c *candidate) release(body fields) error {
	_, err := c.client.call(context.Background(), http.MethodDelete, body, c.resignTimeout())
	return err
}

func (c *candidate) resignTimeout() time.Duration { return min(c.opts.Term/6, 2*time.Second) }

// failed returns the delay before the next attempt, which is 0 until every endpoint has failed.
func (c *candidate) failed(err error) time.Duration {
	if c.failures == 0 {
		c.opts.Logger.Warn("request to agent failed; retrying", "error", err)
	}
	c.failures++
	if c.failures%len(c.client.urls) != 0 {
		return 0
	}
	rounds := min(c.failures/len(c.client.urls), 16)
	return jitter(min(minBackoff<<rounds, c.opts.Term/6))
}

func (c *candidate) succeeded() {
	if c.failures > 0 {
		c.opts.Logger.Info("connection to agent restored")
	}
	c.accepted, c.failures = true, 0
}

func jitter(limit time.Duration) time.Duration {
	return minBackoff + time.Duration(rand.Float64()*float64(limit-minBackoff))
}
