package election

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	localEndpoint     = "local://"
	localPollInterval = 50 * time.Millisecond
	localWarning      = "using local:// instead of an agent; every process leads, so do not use it in production"
	maxTextBytes      = 1024
)

// A localStore serves the requests for the endpoint local:// from memory.
//
// An election is a lock here. Its lease never expires, because the holder is in this process and
// resigns when its work has returned. There is no preemption, and every member is assigned all shards.
type localStore struct {
	warned atomic.Bool

	mu          sync.Mutex
	token       int64
	leases      map[string]reply
	checkpoints map[string]string
}

var local = localStore{leases: map[string]reply{}, checkpoints: map[string]string{}}

// call returns the reply or the error that an agent's response would cause.
func (s *localStore) call(ctx context.Context, logger *slog.Logger, path, method string, body fields) (reply, error) {
	if !s.warned.Swap(true) {
		logger.Warn(localWarning)
	}
	parts := strings.Split(path, "/")
	route, election := parts[1], parts[2]+"/"+parts[3]
	waitMillis, _ := body["wait"].(int64)
	began, wait := time.Now(), time.Duration(waitMillis)*time.Millisecond
	if route == "groups" && sleep(ctx.Done(), wait) {
		r := reply{Slot: "local", Token: noLease}
		for shard := 0; shard < body["shards"].(int); shard++ {
			r.Assigned = append(r.Assigned, shard)
		}
		return r, nil
	}
	for ctx.Err() == nil {
		r, err := s.apply(election, method, body, route == "elections")
		if err != nil || r.elected() || time.Since(began) >= wait {
			return r, err
		}
		sleep(ctx.Done(), localPollInterval)
	}
	return reply{}, ctx.Err()
}

func (s *localStore) apply(election, method string, body fields, isCheckpoint bool) (reply, error) {
	for field, low := range map[string]int{"metadata": 0, "value": 1} {
		if text, ok := body[field].(string); ok && (len(text) < low || len(text) > maxTextBytes) {
			return reply{}, fmt.Errorf("%w: local://: %s: must be between %d and %d bytes, got %d",
				ErrConfig, field, low, maxTextBytes, len(text))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	lease, held := s.leases[election]
	switch {
	case method == http.MethodPost && !held:
		// Like an agent's, the tokens follow the clock, so they also increase across restarts.
		s.token = max(s.token+1, time.Now().UnixMicro())
		lease = reply{Leader: body["candidate"].(string), Metadata: body["metadata"].(string), Token: s.token}
		s.leases[election] = lease
		elected := true
		lease.Elected, lease.ExpiresIn = &elected, body["term"].(int64)
	case method == http.MethodGet && isCheckpoint:
		return reply{Value: s.checkpoints[election]}, nil
	case held && (method == http.MethodPost || method == http.MethodGet):
	case !held || body["token"] != lease.Token:
		return reply{}, fmt.Errorf("%w: local://: the lease has ended", ErrLost)
	case method == http.MethodPatch:
		lease.ExpiresIn = body["term"].(int64)
	case method == http.MethodPut:
		s.checkpoints[election] = body["value"].(string)
	case method == http.MethodDelete:
		delete(s.leases, election)
	}
	return lease, nil
}
