// Conformance adapter for Go. harness/sdk.py describes the protocol.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"election-agent.example/clients/go/election"
)

type fields = map[string]any

var (
	args      = map[string]string{}
	journal   *os.File
	orders    = make(chan error, 1)
	current   atomic.Pointer[election.Lease]
	stopDelay atomic.Int64
	offsets   [2]atomic.Int64
	released  = make(chan struct{}, 1)
	calls     atomic.Int64
	errPanic  = errors.New("panic")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func ms(text string) time.Duration {
	n, _ := strconv.Atoi(text)
	return time.Duration(n) * time.Millisecond
}

func emit(event string, f fields) {
	f["event"] = event
	fmt.Println(string(must(json.Marshal(f))))
}

func classify(err error) string {
	if errors.Is(err, context.Canceled) {
		return "closed"
	}
	for name, target := range map[string]error{
		"config": election.ErrConfig, "auth": election.ErrAuth, "unavailable": election.ErrUnavailable,
		"closed": election.ErrClosed, "preempted": election.ErrPreempted,
		"expiring": election.ErrExpiring, "lost": election.ErrLost,
	} {
		if errors.Is(err, target) {
			return name
		}
	}
	return "other"
}

func report(err error, event string, f fields) {
	if err != nil {
		event, f = "error", fields{"type": classify(err), "message": err.Error()}
	}
	emit(event, f)
}

func options() election.Options {
	o := election.Options{
		Kind: args["kind"], Name: args["name"], ExactName: args["exact_name"] != "", Metadata: args["metadata"],
		Term: ms(args["term"]), Grace: ms(args["grace"]), FailBackDelay: ms(args["fail_back_delay"]),
		MinTenure: ms(args["min_tenure"]), LockDelay: ms(args["lock_delay"]),
		Bearer: args["bearer"], BearerFile: args["bearer_file"], CAFile: args["ca_file"],
	}
	if list := args["endpoints"]; list != "" {
		o.Endpoints = strings.Split(list, ",")
	}
	if priority, err := strconv.Atoi(args["priority"]); err == nil {
		o.Priority = &priority
	}
	if identity := args["identity"]; identity != "" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(must(os.ReadFile(o.CAFile)))
		pair := must(tls.LoadX509KeyPair(identity+".crt", identity+".key"))
		o.CAFile, o.TLSConfig = "", &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
	}
	if origin := time.Now(); args["fake_clock"] != "" {
		o.Clock = func() (time.Duration, time.Duration) {
			now := time.Since(origin)
			return now + time.Duration(offsets[0].Load()), now + time.Duration(offsets[1].Load())
		}
	}
	if args["slow_log"] != "" {
		o.Logger = slog.New(slog.NewTextHandler(slowLog{}, nil))
	}
	return o
}

type slowLog struct{}

func (slowLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "acquired leadership") {
		offsets[0].Store(int64(ms(args["slow_log"])))
		offsets[1].Store(int64(ms(args["slow_log"])))
	}
	return os.Stderr.Write(line)
}

// serveDNS answers one query, in the framing of DNS over TCP, with the addresses of the option resolve.
func serveDNS(conn net.Conn) {
	defer conn.Close()
	var size uint16
	_ = binary.Read(conn, binary.BigEndian, &size)
	message := make([]byte, size)
	if _, err := io.ReadFull(conn, message); err != nil || size < 12 {
		return
	}
	end := 12 + strings.IndexByte(string(message[12:]), 0) + 5 // of the question
	message = message[:end]
	copy(message[2:], []byte{0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0})
	if isTypeA := message[end-3] == 1; isTypeA {
		for _, address := range strings.Split(args["resolve"], ",") {
			message[7]++
			message = append(append(message, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4), net.ParseIP(address).To4()...)
		}
	}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(message))), message...))
}

func untilReleased(lease *election.Lease) {
	for {
		if lease.Remaining() > 0 {
			fmt.Fprintln(journal, lease.FencingToken())
		}
		select {
		case <-released:
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func onStop() {
	emit("on_stop", fields{})
	switch args["on_stop"] {
	case "fail":
		panic("cleanup failed")
	case "wait":
		untilReleased(current.Load())
	}
}

func guard(e *election.Election, end string) {
	ran, err := e.IfLeader(context.Background(), func(ctx context.Context, lease *election.Lease) error {
		emit("job_started", fields{"token": lease.FencingToken()})
		if end == "fail" {
			return errors.New("job failed")
		}
		if end != "return" {
			untilReleased(lease)
		}
		if end == "write" {
			return lease.WriteCheckpoint(ctx, "job")
		}
		return nil
	})
	report(err, "job_done", fields{"ran": ran})
}

func watch(e *election.Election) {
	for l := range e.Watch(context.Background()) {
		if l == nil {
			emit("watched", fields{})
		} else {
			emit("watched", fields{"name": l.Name, "fencing_token": l.FencingToken, "metadata": l.Metadata})
		}
	}
	emit("watch_ended", fields{})
}

func status(s election.Status) {
	f := fields{"running": s.Running, "leading": s.Leading, "last_contact": nil, "last_error": nil, "last_error_time": nil}
	f["consecutive_failures"] = s.ConsecutiveFailures
	if !s.LastContact.IsZero() {
		f["last_contact"] = s.LastContact.UnixMilli()
	}
	if s.LastError != nil {
		f["last_error"], f["last_error_time"] = s.LastError.Error(), s.LastErrorTime.UnixMilli()
	}
	emit("status", f)
}

func countCall(ctx context.Context, _ *election.Lease) error {
	calls.Add(1)
	<-ctx.Done()
	return nil
}

func census(many []*election.Election) {
	leading := 0
	for _, e := range many {
		if e.IsLeader() {
			leading++
		}
	}
	emit("census", fields{"leading": leading, "calls": calls.Load(), "threads": runtime.NumGoroutine()})
}

// write appends the token to the journal until ctx is done or an order arrives.
func write(ctx context.Context, token int64, allowed func() bool) error {
	for {
		if allowed() {
			fmt.Fprintln(journal, token)
		}
		select {
		case err := <-orders:
			if errors.Is(err, errPanic) {
				panic("work failed")
			}
			return err
		case <-ctx.Done():
			return nil
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func work(ctx context.Context, lease *election.Lease) error {
	current.Store(lease)
	emit("started", fields{"token": lease.FencingToken()})
	defer emit("stopped", fields{})
	err := write(ctx, lease.FencingToken(), func() bool { return args["signal_only"] != "" || lease.IsValid() })
	if ctx.Err() == nil {
		return err
	}
	emit("canceled", fields{"reason": classify(context.Cause(ctx))})
	cleanup, cancel := context.WithTimeout(context.Background(), time.Duration(stopDelay.Load()))
	defer cancel()
	return write(cleanup, lease.FencingToken(), func() bool { return cleanup.Err() == nil && lease.Remaining() > 0 })
}

func main() {
	for _, argument := range os.Args[1:] {
		key, value, _ := strings.Cut(argument, "=")
		args[key] = value
	}
	journal = must(os.OpenFile(args["journal"], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600))
	if args["resolve"] != "" {
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go serveDNS(server)
			return client, nil
		}}
	}
	var e *election.Election
	var many []*election.Election
	canceler, cancelRun := context.WithCancel(context.Background())
	defer cancelRun()
	query := func() {
		state := fields{"leader": e.IsLeader(), "remaining": 0}
		if lease := current.Load(); lease != nil {
			state["remaining"] = lease.Remaining().Milliseconds()
		}
		emit("state", state)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch words := strings.Fields(input.Text()); words[0] {
		case "run":
			var err error
			if e, err = election.New(args["election"], options()); err != nil {
				report(err, "", nil)
				continue
			}
			switch args["mode"] {
			case "supervise":
				must(0, e.Supervise(work, onStop))
			case "idle":
				must(0, e.Supervise(nil, nil))
			case "run", "":
				go func(e *election.Election) {
					err := e.Run(canceler, work)
					if errors.Is(err, context.Canceled) {
						err = nil
					}
					report(err, "finished", fields{})
				}(e)
			}
		case "close":
			if len(words) == 1 {
				emit("closed", fields{"timed_out": e.Close() != nil})
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), ms(words[1]))
			emit("closed", fields{"timed_out": e.Shutdown(ctx) != nil})
			cancel()
		case "cancel":
			cancelRun()
		case "status":
			status(e.Status())
		case "job":
			go guard(e, strings.Join(words[1:], ""))
		case "supervise":
			must(0, e.Supervise(nil, nil))
			guard(e, "return")
		case "read_checkpoint":
			value, err := current.Load().ReadCheckpoint(context.Background())
			report(err, "checkpoint", fields{"value": value})
		case "write_checkpoint":
			report(current.Load().WriteCheckpoint(context.Background(), words[1]), "written", fields{})
		case "release":
			released <- struct{}{}
		case "watch":
			go watch(e)
		case "many":
			for number := 0; number < must(strconv.Atoi(words[1])); number++ {
				many = append(many, must(election.New(fmt.Sprint(args["election"], "-", number), options())))
				must(0, many[number].Supervise(countCall, nil))
			}
			census(many)
		case "close_many":
			for _, one := range many {
				must(0, one.Close())
			}
			census(many)
		case "census":
			census(many)
		case "panic":
			orders <- errPanic
		case "return":
			orders <- nil
		case "fail":
			orders <- errors.New("work failed")
		case "leader":
			if l, err := e.Leader(context.Background()); errors.Is(err, election.ErrNoLeader) {
				emit("leader", fields{})
			} else {
				report(err, "leader", fields{"name": l.Name, "fencing_token": l.FencingToken, "metadata": l.Metadata})
			}
		case "stop_delay":
			stopDelay.Store(int64(ms(words[1])))
			query()
		case "jump_clock":
			offsets[0].Store(int64(ms(words[1])))
			offsets[1].Store(int64(ms(words[2])))
			if len(words) == 3 {
				query()
			}
		default:
			query()
		}
	}
}
