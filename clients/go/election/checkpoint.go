package election

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

const checkpointTimeout = 5 * time.Second

// ReadCheckpoint requests the text that this or an earlier leader last stored. It returns an empty
// string if there is none. It waits out an outage for as long as the lease survives it.
func (l *Lease) ReadCheckpoint(ctx context.Context) (string, error) {
	if l.client == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.checkpoint, nil
	}
	r, err := l.callCheckpoint(ctx, http.MethodGet, nil)
	if errors.Is(err, ErrLost) {
		return "", nil
	}
	return r.Value, err
}

// WriteCheckpoint stores 1 to 1024 bytes of text for later leaders. To write while the work is
// stopping, pass a context that is not canceled. It waits out an outage for as long as the lease
// survives it.
//
// If the lease has ended, WriteCheckpoint cancels it and returns [ErrLost]. An empty or longer value
// causes [ErrConfig]. After any other error, the value may have been stored.
func (l *Lease) WriteCheckpoint(ctx context.Context, value string) error {
	if l.client == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.checkpoint = value
		return nil
	}
	if opts := l.client.opts; opts.isLocal() && !isValidText(value) && !l.warned.Swap(true) {
		warnLocalOnly(opts.Logger, "checkpoint: must be valid Unicode without NUL")
	}
	_, err := l.callCheckpoint(ctx, http.MethodPut, fields{"leader": l.leader, "token": l.token, "value": value})
	if errors.Is(err, ErrLost) {
		l.revoke(ErrLost)
	}
	return err
}

// callCheckpoint waits out an outage until ctx is done or the lease's grace period begins.
func (l *Lease) callCheckpoint(ctx context.Context, method string, body fields) (reply, error) {
	c := l.client.withPath("/elections/" + strings.TrimPrefix(l.client.path(), "/election/") + "/checkpoint")
	failures, elapsed := failureLog{opts: c.opts}, c.opts.Clock.start()
	for {
		r, err := tryEachEndpoint(ctx, c, method, body)
		if err == nil {
			failures.succeeded()
		}
		// No lease survives an outage of a whole term, so only this request is failing.
		if !errors.Is(err, ErrUnavailable) || l.Remaining() <= l.grace || elapsed() >= c.opts.Term {
			return r, err
		}
		failures.failed(err)
		if !sleep(ctx.Done(), min(jitter(minBackoff, maxRenewalBackoff), l.Remaining()-l.grace)) {
			return r, fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		if l.Remaining() <= l.grace {
			return r, err
		}
	}
}

// tryEachEndpoint returns a rejection in preference to an outage if all endpoints fail.
func tryEachEndpoint(ctx context.Context, c *client, method string, body fields) (reply, error) {
	var failure error
	for failures := 0; failures < c.roundLength(); failures++ {
		r, err := c.call(ctx, method, body, checkpointTimeout)
		if err == nil || errors.Is(err, ErrLost) || ctx.Err() != nil {
			return r, err
		}
		if !isRejection(failure) {
			failure = err
		}
	}
	return reply{}, failure
}
