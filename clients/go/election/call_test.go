package election

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// newTestClient returns a client whose requests are answered once respond returns.
func newTestClient(t *testing.T, term time.Duration, respond func(ctx context.Context, body fields)) *client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body fields
		_ = json.Unmarshal(must(io.ReadAll(r.Body)), &body)
		respond(r.Context(), body)
		_, _ = io.WriteString(w, `{"elected":true,"token":"1","expires_in":15000}`)
	}))
	t.Cleanup(server.Close)
	return must(newElection("job", Options{Endpoints: []string{server.URL}, Term: term})).client
}

func TestBatchWaitPostponesTimesOfCallAndIsNoLatency(t *testing.T) {
	for _, method := range []string{http.MethodPatch, http.MethodPost} {
		c := newTestClient(t, time.Millisecond, func(_ context.Context, body fields) {
			if body["batch_wait"] == nil {
				t.Errorf("%s: a copy was sent", method)
			}
			time.Sleep(2 * minCopyInterval)
		})
		_, err := c.call(t.Context(), method, fields{"batch_wait": time.Hour.Milliseconds()}, time.Millisecond)
		if err != nil || c.latency.Load() != 0 || c.warned.Load() != nil {
			t.Errorf("%s: got %v and a latency of %d ns; warned: %v", method, err, c.latency.Load(), c.warned.Load() != nil)
		}
	}
}

func TestCancellationDoesNotWaitForBatch(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	c := newTestClient(t, time.Hour, func(request context.Context, _ fields) {
		cancel()
		<-request.Done()
	})
	_, err := c.call(ctx, http.MethodPatch, fields{"batch_wait": time.Hour.Milliseconds()}, time.Hour)
	if !errorIs(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
}
