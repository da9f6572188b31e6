// Conformance adapter for Go. harness/sdk.py describes the protocol.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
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
	return o
}

// write appends the token to the journal until ctx is done or an order arrives.
func write(ctx context.Context, token int64, allowed func() bool) error {
	for {
		if allowed() {
			fmt.Fprintln(journal, token)
		}
		select {
		case err := <-orders:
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
	var e *election.Election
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
			result := e.Start(work)
			go func() { report(<-result, "finished", fields{}) }()
		case "close":
			emit("closed", fields{"timed_out": e.Close() != nil})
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
			query()
		default:
			query()
		}
	}
}
