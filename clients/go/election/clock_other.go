//go:build !linux

package election

import "time"

func bootTime() (time.Duration, bool) { return 0, false }
