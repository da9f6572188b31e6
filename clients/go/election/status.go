package election

import (
	"sync"
	"time"
)

// Status describes an election in this process.
type Status struct {
	// Running reports whether Run or Supervise is active.
	Running bool
	// Leading reports whether this process holds a valid lease.
	Leading bool
	// LastContact is when a campaign or renewal last got a successful response, or zero.
	LastContact time.Time
	// LastError is the most recent failure of a request, the work or onStop.
	// Success does not clear it.
	LastError error
	// LastErrorTime is when LastError occurred.
	LastErrorTime time.Time
	// ConsecutiveFailures is how many calls of the supervised work have failed in a row.
	// It returns to 0 when the work has recovered, which takes at least a term.
	ConsecutiveFailures int
}

// Status returns the state of the election, for health checks. It sends no request.
func (e *Election) Status() Status {
	status := e.health.get()
	status.Running, status.Leading = e.current() != nil, e.IsLeader()
	return status
}

// health is the history that Status reports.
type health struct {
	work       *workFailures
	overridden sync.Map // the options that were logged

	mu     sync.Mutex
	status Status
}

func (h *health) get() Status {
	h.mu.Lock()
	status := h.status
	h.mu.Unlock()
	status.ConsecutiveFailures = h.work.count()
	return status
}

func (h *health) recordContact() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.status.LastContact = time.Now()
}

func (h *health) recordError(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.status.LastError, h.status.LastErrorTime = err, time.Now()
}
