package election

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"time"
)

// A runFile lets a private agent keep a job's lease while this process is too busy to renew it. The
// agent does so while the file is open, and writes the lease's deadline to it.
type runFile struct {
	file      *os.File
	created   stopwatch
	reference string
	timeout   time.Duration
}

// newRunFile returns nil if no directory is writable.
func newRunFile(clock Clock, timeout time.Duration) *runFile {
	for _, directory := range []string{"/dev/shm", os.TempDir()} {
		file, err := os.CreateTemp(directory, "election-run-")
		if err != nil {
			continue
		}
		_ = os.Remove(file.Name())
		reference := fmt.Sprintf("%d:%d:%s", os.Getpid(), file.Fd(), rand.Text()[:24])
		if _, err := file.Write(append(make([]byte, 8), reference...)); err == nil {
			return &runFile{file: file, created: clock.start(), reference: reference, timeout: timeout}
		}
		_ = file.Close()
	}
	return nil
}

// remaining returns for how long the run's first lease lasts, or 0.
func (f *runFile) remaining() time.Duration {
	elapsed := f.created() // first, so that a pause cannot make the deadline stale
	var header [8]byte
	if _, err := f.file.ReadAt(header[:], 0); err != nil {
		return 0
	}
	return max(0, time.Duration(binary.BigEndian.Uint64(header[:]))*time.Millisecond-elapsed)
}
