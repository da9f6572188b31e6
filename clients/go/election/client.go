package election

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const maxResponseBytes = 64 << 10

// fields is the body of a request.
type fields map[string]any

type reply struct {
	Elected   *bool  `json:"elected"`
	Leader    string `json:"leader"`
	Token     int64  `json:"token,string"`
	ExpiresIn int64  `json:"expires_in"`
	Successor string `json:"successor"`
	Metadata  string `json:"metadata"`
	Code      string `json:"code"`
	Message   string `json:"message"`
}

// A client sends requests for one election to one endpoint at a time.
type client struct {
	urls       []string
	current    atomic.Int64
	transport  *http.Transport // used directly, so that redirects are not followed
	bearer     atomic.Pointer[string]
	loadBearer func() (string, error)
}

func newClient(election string, opts *Options) (*client, error) {
	bearer, err := opts.loadBearer()
	if err != nil {
		return nil, err
	}
	tlsConfig, err := opts.loadTLS()
	if err != nil {
		return nil, err
	}
	scheme := "http"
	if tlsConfig != nil {
		scheme = "https"
		tlsConfig.NextProtos = nil
	}
	// A custom dialer disables HTTP/2, which would keep using a dead connection after a timeout.
	c := &client{loadBearer: opts.loadBearer, transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: waitMargin}).DialContext,
		TLSClientConfig:     tlsConfig,
		TLSHandshakeTimeout: waitMargin,
		IdleConnTimeout:     time.Minute,
	}}
	c.bearer.Store(&bearer)
	path := "/election/" + url.PathEscape(opts.Kind) + "/" + url.PathEscape(election)
	for _, text := range opts.Endpoints {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		base, err := parseEndpoint(text, scheme)
		if err != nil {
			return nil, err
		}
		c.urls = append(c.urls, base+path)
	}
	if len(c.urls) == 0 {
		return nil, errors.New("option Endpoints must not be empty")
	}
	return c, nil
}

// clone returns a client with the same settings and its own connections.
func (c *client) clone() *client {
	other := &client{urls: c.urls, transport: c.transport.Clone(), loadBearer: c.loadBearer}
	other.bearer.Store(c.bearer.Load())
	return other
}

// skip moves on from the given endpoint, unless a concurrent request has already done so.
func (c *client) skip(index int64) {
	c.current.CompareAndSwap(index, (index+1)%int64(len(c.urls)))
}

// call sends one request. If the endpoint fails, the next call uses the next endpoint.
// It returns ErrLost if the election is vacant or has another leader.
func (c *client) call(ctx context.Context, method string, body fields, timeout time.Duration) (reply, error) {
	attempt, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	index := c.current.Load()
	target := c.urls[index]
	status, data, err := c.sendAuthorized(attempt, method, target, body)
	var r reply
	switch {
	case err == nil:
		r, err = decode(method, target, status, data)
	case ctx.Err() != nil:
		return r, ctx.Err()
	case status == http.StatusUnauthorized || isTLSRejection(err):
		err = fmt.Errorf("%w: %s: %w", ErrAuth, target, err)
	default:
		err = fmt.Errorf("%w: %s: %w", ErrUnavailable, target, err)
	}
	if err != nil && !errors.Is(err, ErrLost) {
		c.skip(index)
	}
	return r, err
}

// sendAuthorized repeats a rejected request once if the token file has changed.
func (c *client) sendAuthorized(ctx context.Context, method, target string, body fields) (int, []byte, error) {
	bearer := *c.bearer.Load()
	status, data, err := c.send(ctx, method, target, bearer, body)
	if status != http.StatusUnauthorized {
		return status, data, err
	}
	fresh, err := c.loadBearer()
	if err != nil || fresh == bearer {
		return status, data, err
	}
	c.bearer.Store(&fresh)
	return c.send(ctx, method, target, fresh, body)
}

func (c *client) send(ctx context.Context, method, target, bearer string, body fields) (int, []byte, error) {
	var payload bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&payload).Encode(body); err != nil {
			return 0, nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, target, &payload)
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Content-Type", "application/json")
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	return resp.StatusCode, data, err
}

func isTLSRejection(err error) bool {
	var verification *tls.CertificateVerificationError
	var op *net.OpError
	return errors.As(err, &verification) || (errors.As(err, &op) && op.Op == "remote error")
}

func decode(method, target string, status int, data []byte) (reply, error) {
	var r reply
	if json.Unmarshal(data, &r) != nil {
		r = reply{}
	}
	complete := method == http.MethodDelete || r.Token > 0
	if method == http.MethodPost {
		complete = r.Elected != nil && (complete || !*r.Elected)
	}
	// A status without a code may come from a proxy, and implies nothing about the lease.
	kind := ErrUnavailable
	switch {
	case status == http.StatusOK && complete:
		return r, nil
	case r.Code == "HELD" || r.Code == "NOT_FOUND":
		kind = ErrLost
	case r.Code == "INVALID" || r.Code == "TOO_LARGE" || r.Code == "UNKNOWN_METHOD":
		kind = ErrConfig
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		kind = ErrAuth
	}
	setDefault(&r.Message, "unexpected response")
	return reply{}, fmt.Errorf("%w: %s: HTTP %d: %s", kind, target, status, r.Message)
}
