package election

import "time"

// A Clock returns the readings of two clocks with arbitrary origins: a monotonic clock, and one
// that keeps running while the system is suspended. The larger elapsed time counts.
type Clock func() (monotonic, boot time.Duration)

func systemClock() Clock {
	origin := time.Now()
	return func() (time.Duration, time.Duration) {
		boot, ok := bootTime()
		if !ok {
			boot = time.Duration(time.Now().UnixNano())
		}
		return time.Since(origin), boot
	}
}

// A stopwatch returns the time that has elapsed since it was started.
type stopwatch func() time.Duration

func (c Clock) start() stopwatch {
	monotonic0, boot0 := c()
	return func() time.Duration {
		monotonic, boot := c()
		return max(monotonic-monotonic0, boot-boot0)
	}
}

// sleep reports whether d elapsed before done was closed.
func sleep(done <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-done:
		return false
	case <-timer.C:
		return true
	}
}
