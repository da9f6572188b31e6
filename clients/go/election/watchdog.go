package election

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"time"
)

const (
	watchdogExitStatus = 70
	maxStackBytes      = 16 << 20
)

// ErrWatchdog means that a step outlasted the limit of [Lease.Watchdog].
var ErrWatchdog = errors.New("election: work exceeded its watchdog limit")

// Watchdog can end the process. It calls step on this goroutine, and returns its error.
//
// If step outlasts the limit, the stacks of all goroutines are printed, and the lease and the step's
// context are canceled with the cause [ErrClosed]. If step then returns within the grace period,
// Watchdog returns [ErrWatchdog], and the work has failed whatever it returns. Otherwise the process
// exits with status 70. It never exits on local://, or with a lease from [NewLease].
func (l *Lease) Watchdog(ctx context.Context, limit time.Duration, step func(context.Context) error) (err error) {
	l = l.use()
	if limit <= 0 {
		return fmt.Errorf("%w: watchdog: the limit must be positive, got %v", ErrConfig, limit)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	fail := func() {
		l.timeOut(fmt.Errorf("%w of %v", ErrWatchdog, limit))
		cancel(ErrClosed) // ctx need not derive from the lease's context
	}
	ended := make(chan struct{})
	timer := time.AfterFunc(limit, func() { l.stopStep(limit, fail, ended) })
	defer func() {
		if !timer.Stop() {
			close(ended)
			fail() // stopStep may not have called it yet
			err = l.timedOut()
		}
	}()
	return step(ctx)
}

func (l *Lease) stopStep(limit time.Duration, fail func(), ended <-chan struct{}) {
	logger, message := slog.Default(), "work exceeded its watchdog limit; canceling it"
	if l.client != nil {
		logger = l.client.opts.Logger
	}
	mayExit := l.client != nil && !l.client.opts.isLocal()
	if mayExit {
		message += ", and exiting unless it stops within the grace period"
	}
	// Output can block, and must delay neither the cancellation nor the exit.
	go logger.Error(message, "limit", limit)
	go func() {
		stacks := make([]byte, maxStackBytes)
		stacks = stacks[:runtime.Stack(stacks, true)] // first, while they still show the step
		fail()
		for _, line := range bytes.SplitAfter(stacks, []byte("\n")) {
			_, _ = os.Stderr.Write(line) // a pipe can mix a longer write with other output
		}
	}()
	// The grace starts only now, so that a process that was paused has time to stop.
	if mayExit && sleep(ended, l.grace) {
		os.Exit(watchdogExitStatus)
	}
}

// timeOut cancels the lease, and marks its work as failed.
func (l *Lease) timeOut(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timeout = err
	l.cancel(ErrClosed)
}

// timedOut returns nil unless a watchdog has fired.
func (l *Lease) timedOut() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.timeout
}
