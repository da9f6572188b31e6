package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestAResponseIsUnknownIfALeaseCanHaveExpired(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	for age, want := range map[time.Duration]outcome{0: rejected, 55 * time.Minute: unknown} {
		w := workload{agents: []string{server.URL}, election: "e", term: time.Hour, start: time.Now().Add(-age)}
		if got := w.send(context.Background(), call{method: renew}).outcome; got != want {
			t.Errorf("after %v: got %s, want %s", age, got, want)
		}
	}
}
