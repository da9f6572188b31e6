package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"time"
)

var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}

func encode(c call, election string, term time.Duration) (verb, path string, body map[string]any) {
	path, checkpoint := "/election/default/"+election, "/elections/default/"+election+"/checkpoint"
	switch c.method {
	case campaign:
		return http.MethodPost, path, map[string]any{"candidate": c.candidate, "term": term.Milliseconds()}
	case renew:
		return http.MethodPatch, path, map[string]any{"leader": c.lease.leader, "token": c.lease.token, "term": term.Milliseconds()}
	case resign:
		return http.MethodDelete, path, map[string]any{"leader": c.lease.leader, "token": c.lease.token}
	case handover:
		return http.MethodPut, path, map[string]any{"from": c.lease.leader, "token": c.lease.token, "leader": c.candidate, "term": term.Milliseconds()}
	case writeCheckpoint:
		return http.MethodPut, checkpoint, map[string]any{"leader": c.lease.leader, "token": c.lease.token, "value": c.value}
	case readCheckpoint:
		return http.MethodGet, checkpoint, nil
	case deleteAsLeader:
		return http.MethodDelete, checkpoint, map[string]any{"leader": c.lease.leader, "token": c.lease.token}
	case deleteIfVacant:
		return http.MethodDelete, checkpoint, nil
	}
	return http.MethodGet, path, nil
}

// exchange returns status 0 if no complete response arrives.
func exchange(ctx context.Context, verb, url string, body map[string]any) (status int, text []byte) {
	if body != nil {
		text, _ = json.Marshal(body) // strings and integers cannot fail
	}
	request, err := http.NewRequestWithContext(ctx, verb, url, bytes.NewReader(text))
	if err != nil {
		log.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); err != nil {
		return 0, nil
	}
	return response.StatusCode, text
}

// decode adds the response to c. It exits on an error that no fault explains, which would otherwise pass as an unknown outcome.
func decode(c call, status int, text []byte) call {
	c.status = status
	switch status {
	case 0, http.StatusPreconditionFailed, http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		c.outcome = unknown
		return c
	case http.StatusNotFound, http.StatusConflict:
		c.outcome = rejected
		return c
	}
	var response struct {
		Elected       bool
		Leader, Value string
		Token         uint64 `json:",string"`
	}
	if status != http.StatusOK || json.Unmarshal(text, &response) != nil {
		log.Fatalf("unexpected response to %s: %d %s", c.method, status, text)
	}
	c.outcome, c.reported = succeeded, lease{response.Leader, response.Token}
	switch c.method {
	case campaign:
		if !response.Elected {
			c.outcome = rejected
		}
	case renew:
		c.reported.leader = c.lease.leader
	case handover:
		c.reported.leader = c.candidate
	case readCheckpoint, deleteAsLeader, deleteIfVacant:
		c.value = response.Value
	}
	return c
}
