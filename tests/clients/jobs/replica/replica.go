// A service with jobs, in Go. job_programs.py has the protocol.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"election-agent.example/clients/go/election"
)

type fields map[string]any

var (
	options      = map[string]string{}
	skew         atomic.Int64
	opened, open = context.WithCancel(context.Background())
	steps        = make(chan []string, 16)
	endings      sync.Map // by job
	logOutput    lockedWriter
	jobs         *election.Jobs
	leader       *election.Election
)

type lockedWriter struct{ sync.Mutex }

func (w *lockedWriter) Write(data []byte) (int, error) {
	w.Lock()
	defer w.Unlock()
	return os.Stderr.Write(data)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func emit(event string, values fields) {
	values["event"] = event
	fmt.Println(string(must(json.Marshal(values))))
}

func duration(milliseconds string) time.Duration {
	if milliseconds == "" {
		return 0
	}
	return must(time.ParseDuration(milliseconds + "ms"))
}

func perform(ctx context.Context, action string, lease *election.Lease) error {
	switch action {
	case "fail":
		return errors.New("out of paper")
	case "panic":
		panic("out of paper")
	case "close":
		return jobs.Shutdown(ctx)
	case "gate":
		select {
		case <-opened.Done():
		case <-ctx.Done():
		}
	case "deaf":
		defer context.AfterFunc(ctx, func() { emit("canceled", fields{}) })()
		<-opened.Done()
	case "fenced":
		<-opened.Done()
	case "block_log":
		logOutput.Lock()
		fallthrough
	case "read":
		reader, writer, err := os.Pipe()
		check(err)
		defer writer.Close()
		must(reader.Read(make([]byte, 1)))
	case "checkpoint":
		if !errors.Is(lease.WriteCheckpoint(ctx, "mine"), election.ErrConfig) {
			return errors.New("the checkpoint was accepted")
		}
	}
	return nil
}

func awaitEnd(job string, at time.Time, mayContinue func() bool) error {
	ending, found := endings.LoadAndDelete(job)
	for ; !found && mayContinue(); ending, found = endings.LoadAndDelete(job) {
		time.Sleep(50 * time.Millisecond)
	}
	if ending == "return" {
		emit("completed", fields{"job": job, "at": at.Unix()})
		return nil
	}
	emit("stopped", fields{"job": job, "at": at.Unix()})
	if found {
		return errors.New("out of paper")
	}
	return nil
}

func add(job, action, attempts, timeout string, schedule []string) {
	started := func(at, lastSuccess time.Time, token any) {
		var last any
		if !lastSuccess.IsZero() {
			last = lastSuccess.Unix()
		}
		emit("started", fields{"job": job, "at": at.Unix(), "token": token, "last_success": last})
	}
	unaware := func(at, lastSuccess time.Time) error {
		started(at, lastSuccess, nil)
		<-opened.Done()
		emit("completed", fields{"job": job, "at": at.Unix()})
		return nil
	}
	function := func(ctx context.Context, lease *election.Lease, at time.Time) error {
		if action == "obeys" || action == "ignores" {
			started(at, lease.LastSuccess(), nil)
			return awaitEnd(job, at, func() bool { return action == "ignores" || ctx.Err() == nil })
		}
		started(at, lease.LastSuccess(), lease.FencingToken())
		err := perform(ctx, action, lease)
		if action == "fenced" || (err == nil && lease.IsValid()) {
			emit("completed", fields{"job": job, "at": at.Unix()})
		}
		return err
	}
	opts := election.JobOptions{Attempts: must(strconv.Atoi(attempts)), Timeout: duration(timeout)}
	var err error
	if action == "unaware" {
		err = jobs.AddFunc(job, strings.Join(schedule, " "), unaware, opts)
	} else {
		err = jobs.Add(job, strings.Join(schedule, " "), function, opts)
	}
	if err != nil {
		emit("error", fields{"message": err.Error()})
	} else {
		emit("added", fields{})
	}
}

func afterRun(context.Context) error {
	emit("after_run", fields{})
	if options["after_run"] == "fail" {
		return errors.New("cannot clean up")
	}
	if options["after_run"] == "hang" {
		<-opened.Done()
	}
	return nil
}

// step hides ErrWatchdog, because the library must count that failure itself.
func step(ctx context.Context, lease *election.Lease, limit, action string) error {
	emit("stepping", fields{})
	err := lease.Watchdog(ctx, duration(limit), func(ctx context.Context) error { return perform(ctx, action, lease) })
	if err != nil && !errors.Is(err, election.ErrWatchdog) {
		return err
	}
	emit("stepped", fields{"valid": lease.IsValid()})
	return nil
}

func work(ctx context.Context, lease *election.Lease) (err error) {
	emit("leading", fields{"token": lease.FencingToken()})
	for err == nil && lease.IsValid() {
		select {
		case words := <-steps:
			err = step(ctx, lease, words[0], words[1])
		case <-ctx.Done():
		}
	}
	return err
}

func status() {
	s, each := jobs.Status(), fields{}
	for name, job := range s.Jobs {
		var message any
		if job.LastError != nil {
			message = job.LastError.Error()
		}
		each[name] = fields{"next_time": job.NextTime.Unix(), "last_error": message}
	}
	emit("status", fields{"running": s.Running, "store_reached": s.StoreReached, "jobs": each})
}

func closeJobs(timeout []string) {
	if len(timeout) == 0 {
		_ = jobs.Close()
	} else {
		ctx, cancel := context.WithTimeout(context.Background(), duration(timeout[0]))
		defer cancel()
		_ = jobs.Shutdown(ctx)
	}
	emit("closed", fields{})
}

// stall occupies the scheduler's only slot, and blocks the signal that would preempt it.
func stall(length time.Duration) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	timeout, signals := syscall.NsecToTimespec(int64(length)), ^uint64(0)
	_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, 0, 0, uintptr(unsafe.Pointer(&timeout)), uintptr(unsafe.Pointer(&signals)), 8, 0)
	emit("resumed", fields{})
}

func execute(command string, words []string) {
	switch command {
	case "add":
		add(words[0], words[1], words[2], words[3], words[4:])
	case "supervise":
		check(jobs.Supervise())
		emit("supervising", fields{})
	case "status":
		status()
	case "close":
		go closeJobs(words)
	case "lead":
		check(leader.Supervise(work, nil))
	case "step":
		steps <- words
	case "failures":
		emit("failures", fields{"count": leader.Status().ConsecutiveFailures})
	case "constructed":
		go func() {
			ctx := context.Background()
			check(step(ctx, election.NewLease(ctx, 1), words[0], words[1]))
		}()
	case "stall":
		stall(duration(words[0]))
	case "open":
		open()
	case "end":
		endings.Store(words[0], words[1])
	case "skew":
		skew.Store(int64(duration(words[0])))
	default:
		panic("unknown command " + command)
	}
}

func main() {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	for _, argument := range os.Args[1:] {
		key, value, _ := strings.Cut(argument, "=")
		options[key] = value
	}
	skew.Store(int64(duration(options["skew"])))
	slog.SetDefault(slog.New(slog.NewTextHandler(&logOutput, nil)))
	opts := election.Options{Name: options["name"], Term: duration(options["term"]), ExactName: options["exact_name"] != ""}
	now := func() time.Time { return time.Now().Add(time.Duration(skew.Load())) }
	jobs = must(election.NewJobs(election.JobsOptions{Options: opts, AfterRun: afterRun, Now: now}))
	if limit := options["max_runs"]; limit != "" {
		check(jobs.SetMaxRuns(must(strconv.Atoi(limit))))
	}
	if options["error_messages"] != "" {
		check(jobs.SetErrorMessages(true))
	}
	opts.Grace = duration(options["grace"])
	leader = must(election.New("work", opts))
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			words := strings.Fields(lines.Text())
			execute(words[0], words[1:])
		}
	}()
	emit("ready", fields{})
	<-terminated.Done()
	check(errors.Join(jobs.Close(), leader.Close()))
}
