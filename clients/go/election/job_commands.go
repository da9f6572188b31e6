package election

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"regexp"
	"time"
)

const (
	maxSilence                         = time.Minute // an agent sends a keepalive every 15 s
	minStreamBackoff, maxStreamBackoff = 250 * time.Millisecond, 5 * time.Second
	deniedBackoff                      = 5 * time.Minute
)

// commandName matches the candidates of `electctl jobs` and of Trigger.
var commandName = regexp.MustCompile(`^electctl/jobs\.|` + regexp.QuoteMeta(triggerSuffix) + `\.[0-9a-f]{12}$`)

type electionEvent struct{ Action, Election, Leader string }

// endsCommand reports whether `electctl jobs` or Trigger may have changed the election's record.
func (e electionEvent) endsCommand() bool {
	return (e.Action == "resigned" || e.Action == "expired" || e.Action == "stepped_down") &&
		commandName.MatchString(e.Leader)
}

// endsSnapshot reports whether earlier commands may have been missed.
func (e electionEvent) endsSnapshot() bool { return e.Action == "complete" }

// followCommands sends the events that end a command or a snapshot, until ctx is done. Failures are
// not warnings, because the periodic checks also find every command.
func followCommands(ctx context.Context, c *client, events chan<- electionEvent) {
	for backoff := minStreamBackoff; ctx.Err() == nil; {
		opened := time.Now()
		err := readCommands(ctx, c, events)
		c.opts.Logger.Debug("event stream ended", "error", err)
		c.current.Store((c.current.Load() + 1) % int64(len(c.endpoints)))
		if backoff = min(2*backoff, maxStreamBackoff); time.Since(opened) > maxStreamBackoff {
			backoff = minStreamBackoff
		}
		if errorIs(err, ErrAuth) {
			sleep(ctx.Done(), deniedBackoff)
		} else {
			sleep(ctx.Done(), jitter(backoff/2, backoff))
		}
		if bearer, err := c.opts.loadBearer(); err == nil {
			c.bearer.Store(&bearer)
		}
	}
}

func readCommands(ctx context.Context, c *client, events chan<- electionEvent) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(maxSilence, cancel)
	defer silence.Stop()
	return c.stream(ctx, func(body io.Reader) {
		for lines := bufio.NewScanner(body); lines.Scan(); silence.Reset(maxSilence) {
			var event electionEvent
			data, isData := bytes.CutPrefix(lines.Bytes(), []byte("data:"))
			if isData && json.Unmarshal(data, &event) == nil && (event.endsCommand() || event.endsSnapshot()) {
				select {
				case events <- event:
				case <-ctx.Done():
				}
			}
		}
	})
}
