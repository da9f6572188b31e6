package election

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	slowLookup = 250 * time.Millisecond
	reuseTime  = 3 * time.Second // longer than a backoff
)

var errAddressRemoved = errors.New("the host name no longer has this address")

// hostNames maps each name to its *hostName, for all elections in the process.
var hostNames sync.Map

// A hostName runs one lookup at a time. A lookup outlives its request, so that the next request can
// use the result.
type hostName struct {
	name string

	mu         sync.Mutex
	pending    chan struct{} // closed when the current lookup ends; nil without one
	addresses  []string      // from the last lookup that succeeded
	err        error         // of the last lookup
	reuseUntil time.Time     // new connections need no lookup until then
}

func hostNamed(name string) *hostName {
	h, _ := hostNames.LoadOrStore(name, &hostName{name: name})
	return h.(*hostName)
}

// resolve returns the previous addresses, as unconfirmed, while DNS is slow or failing.
func (h *hostName) resolve(ctx context.Context) (addresses []string, confirmed bool, err error) {
	if net.ParseIP(h.name) != nil {
		return []string{h.name}, true, nil
	}
	h.mu.Lock()
	addresses, confirmed = h.addresses, time.Now().Before(h.reuseUntil)
	h.mu.Unlock()
	if confirmed {
		return addresses, true, nil
	}
	if addresses != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, slowLookup)
		defer cancel()
	}
	select {
	case <-h.lookUp():
	case <-ctx.Done():
	}
	if addresses, confirmed, err = h.last(); addresses != nil {
		return addresses, confirmed, nil
	}
	if err == nil {
		err = &net.DNSError{Name: h.name, Err: "name resolution timed out", IsTimeout: true}
	}
	return nil, false, err
}

func (h *hostName) last() (addresses []string, confirmed bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.addresses, h.pending == nil && h.err == nil, h.err
}

// reuse keeps the result that removed an address. If lookups are slow and return rotating subsets,
// the next one would also end the next connection during its TLS handshake.
func (h *hostName) reuse() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reuseUntil = time.Now().Add(reuseTime)
}

func (h *hostName) lookUp() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending == nil {
		h.pending = make(chan struct{})
		go func() {
			addresses, err := net.DefaultResolver.LookupHost(context.Background(), h.name)
			h.mu.Lock()
			defer h.mu.Unlock()
			if h.err = err; err == nil {
				h.addresses = addresses
			}
			close(h.pending)
			h.pending = nil
		}()
	}
	return h.pending
}

// A provisionalConn is connected to a previous address. Each request repeats the lookup until one
// succeeds. If the address is gone, the write fails, and net/http uses a new connection.
type provisionalConn struct {
	net.Conn
	host      *hostName
	address   string
	confirmed atomic.Bool
}

func (c *provisionalConn) Write(data []byte) (int, error) {
	if !c.confirmed.Load() {
		addresses, confirmed, _ := c.host.last()
		if !slices.Contains(addresses, c.address) {
			c.host.reuse()
			return 0, errAddressRemoved
		}
		if c.confirmed.Store(confirmed); !confirmed {
			c.host.lookUp()
		}
	}
	return c.Conn.Write(data)
}
