package election

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"
)

const checkpointTimeout = 5 * time.Second

// ReadCheckpoint requests the text that this or an earlier leader last stored. It returns an empty
// string if there is none.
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
// stopping, pass a context that is not canceled.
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
	_, err := l.callCheckpoint(ctx, http.MethodPut, fields{"leader": l.leader, "token": l.token, "value": value})
	if errors.Is(err, ErrLost) {
		l.revoke(ErrLost)
	}
	return err
}

// callCheckpoint tries each endpoint, beginning with the one that works for renewals.
func (l *Lease) callCheckpoint(ctx context.Context, method string, body fields) (reply, error) {
	c := l.client.withPath("/elections/" + strings.TrimPrefix(l.client.path(), "/election/") + "/checkpoint")
	for failures := 1; ; failures++ {
		r, err := c.call(ctx, method, body, checkpointTimeout)
		if err == nil || errors.Is(err, ErrLost) || ctx.Err() != nil || failures >= c.roundLength() {
			return r, err
		}
	}
}
