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
	overdue      election.JobOption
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
	case "write":
		return lease.WriteCheckpoint(ctx, "mine")
	case "leave":
		return errors.Join(jobs.Remove("report"), jobs.Add("successor", "@every 1s", jobFunction("successor", "return"), election.JobOptions{}))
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

func started(job, action string, at, lastSuccess time.Time, values fields) {
	values["job"], values["action"], values["at"], values["last_success"] = job, action, at.Unix(), nil
	if !lastSuccess.IsZero() {
		values["last_success"] = lastSuccess.Unix()
	}
	emit("started", values)
}

func jobFunction(job, action string) election.JobFunc {
	return func(ctx context.Context, lease *election.Lease, at time.Time) error {
		if action == "obeys" || action == "ignores" {
			started(job, action, at, lease.LastSuccess(), fields{"token": nil, "attempt": lease.Attempt()})
			return awaitEnd(job, at, func() bool { return action == "ignores" || ctx.Err() == nil })
		}
		started(job, action, at, lease.LastSuccess(), fields{"token": lease.FencingToken(), "attempt": lease.Attempt()})
		err := perform(ctx, action, lease)
		if action == "fenced" || (err == nil && lease.IsValid()) {
			emit("completed", fields{"job": job, "at": at.Unix()})
		}
		return err
	}
}

func define(command, job, action, attempts, timeout, schedule string) {
	unaware := func(at, lastSuccess time.Time) error {
		started(job, action, at, lastSuccess, fields{"token": nil})
		<-opened.Done()
		emit("completed", fields{"job": job, "at": at.Unix()})
		return nil
	}
	opts := election.JobOptions{Attempts: must(strconv.Atoi(attempts)), Timeout: duration(timeout)}
	var err error
	switch {
	case command == "add" && action == "unaware":
		err = jobs.AddFunc(job, schedule, unaware, opts)
	case command == "add":
		err = jobs.AddWith(job, schedule, jobFunction(job, action), opts, overdue)
	case action == "unaware":
		err = jobs.PutFunc(job, schedule, unaware, opts, overdue)
	default:
		err = jobs.Put(job, schedule, jobFunction(job, action), opts, overdue)
	}
	if err != nil {
		emit("error", fields{"message": err.Error()})
	} else {
		emit("added", fields{})
	}
}

func withTimeout(timeout string) (context.Context, context.CancelFunc) {
	if duration(timeout) == 0 {
		return context.WithCancel(context.Background())
	}
	return context.WithTimeout(context.Background(), duration(timeout))
}

func report(event string, values fields, err error) {
	if values["error"] = nil; err != nil {
		values["error"], values["message"] = "other", err.Error()
	}
	for name, kind := range map[string]error{"config": election.ErrConfig, "auth": election.ErrAuth, "unavailable": election.ErrUnavailable} {
		if errors.Is(err, kind) {
			values["error"] = name
		}
	}
	emit(event, values)
}

func trigger(job, timeout string) {
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	report("triggered", fields{}, jobs.Trigger(ctx, job))
}

func tryRun(action, timeout string) {
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	ran, err := leader.TryRun(ctx, func(ctx context.Context, lease *election.Lease) error {
		emit("trying", fields{"token": lease.FencingToken()})
		return perform(ctx, action, lease)
	})
	report("tried", fields{"ran": ran}, err)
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
	case "add", "put":
		define(command, words[0], words[1], words[2], words[3], strings.Join(words[4:], " "))
	case "overdue":
		overdue = election.OverdueAfter(duration(words[0]))
	case "remove":
		check(jobs.Remove(words[0]))
		emit("removed", fields{})
	case "trigger":
		go trigger(words[0], words[1])
	case "try":
		go tryRun(words[0], words[1])
	case "close_election":
		go func() {
			check(leader.Close())
			emit("election_closed", fields{})
		}()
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
