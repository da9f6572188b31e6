package election

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	runFileHeaderBytes = 8
	maxRunTimeout      = 1e9 * time.Second // a longer one is no limit, and could exceed the agent's range
)

var runFileWarning sync.Once

// A runFile lets a private agent keep a job's lease while this process is too busy to renew it. The
// agent does so while the file is open, and writes the lease's deadline to it.
// src/api/service/run_file.h has the format. It is safe for concurrent use.
type runFile struct {
	file      *os.File
	created   stopwatch
	reference string
	timeout   millis
}

// newRunFile returns nil if each directory is missing, full or read-only.
func newRunFile(opts *Options, timeout time.Duration, directories ...string) *runFile {
	f := &runFile{created: opts.Clock.start()}
	if timeout < maxRunTimeout {
		f.timeout = millis((timeout + time.Millisecond - 1) / time.Millisecond)
	}
	var failures error
	for _, directory := range directories {
		err := f.create(directory)
		if err == nil {
			return f
		}
		failures = errors.Join(failures, err)
	}
	runFileWarning.Do(func() {
		opts.Logger.Warn("cannot create a run file; a job whose process stalls may be repeated", "error", failures)
	})
	return nil
}

func (f *runFile) create(directory string) (err error) {
	if f.file, err = os.CreateTemp(directory, "election-run-"); err != nil {
		return err
	}
	f.reference = fmt.Sprintf("%d:%d:%.24s", os.Getpid(), f.file.Fd(), rand.Text())
	if err = os.Remove(f.file.Name()); err == nil {
		_, err = f.file.Write(append(make([]byte, runFileHeaderBytes), f.reference...))
	}
	if err != nil {
		f.close()
	}
	return err
}

// remaining returns for how long the run's first lease lasts, or 0.
func (f *runFile) remaining() time.Duration {
	elapsed := f.created() // first, so that a pause cannot make the deadline stale
	var header [runFileHeaderBytes]byte
	if _, err := f.file.ReadAt(header[:], 0); err != nil {
		return 0
	}
	return max(0, time.Duration(binary.BigEndian.Uint64(header[:]))*time.Millisecond-elapsed)
}

func (f *runFile) close() { _ = f.file.Close() }
