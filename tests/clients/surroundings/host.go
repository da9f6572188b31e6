// A service whose logger and resolver can fail. test_client_surroundings.py describes the protocol.
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"election-agent.example/clients/go/election"
)

type output struct{ blocked atomic.Bool }

func (o *output) Write(line []byte) (int, error) {
	if o.blocked.Load() {
		select {}
	}
	return os.Stdout.Write(line)
}

// A patientConn lets a lookup last until the test ends it.
type patientConn struct{ net.Conn }

func (patientConn) SetDeadline(time.Time) error { return nil }

// serveDNS answers one query, in the framing of DNS over TCP, from the hosts file.
func serveDNS(conn net.Conn) {
	defer conn.Close()
	var size uint16
	_ = binary.Read(conn, binary.BigEndian, &size)
	message := make([]byte, size)
	must(io.ReadFull(conn, message))
	end := 12 + strings.IndexByte(string(message[12:]), 0) + 5 // of the question
	message = message[:end]
	copy(message[2:], []byte{0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0})
	if isTypeA := message[end-3] == 1; isTypeA {
		entry, _ := os.ReadFile(os.Args[3])
		if address, _, found := strings.Cut(string(entry), " "); found {
			message[7]++
			message = append(append(message, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4), net.ParseIP(address).To4()...)
		} else {
			message[3] |= 3 // no such name
		}
	}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(message))), message...))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func work(ctx context.Context, _ *election.Lease) error {
	fmt.Println("started")
	<-ctx.Done()
	fmt.Printf("reason %v\ncanceled\n", context.Cause(ctx))
	return errors.New("cleanup failed")
}

func supervise(opts election.Options) error {
	switch os.Args[1] {
	case "election":
		return must(election.New("job", opts)).Supervise(work, func() { fmt.Println("on_stop") })
	case "shards":
		shardWork := func(ctx context.Context, _ int, lease *election.Lease) error { return work(ctx, lease) }
		return must(election.NewShards("job", 1, opts)).Supervise(shardWork, func(int) { fmt.Println("on_stop") })
	}
	jobs := must(election.NewJobs(election.JobsOptions{Options: opts}))
	run := func(ctx context.Context, lease *election.Lease, _ time.Time) error { return work(ctx, lease) }
	return errors.Join(jobs.Add("job", "@every 1s", run, election.JobOptions{}), jobs.Supervise())
}

func main() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go serveDNS(server)
		return patientConn{client}, nil
	}}
	var log output
	must(0, supervise(election.Options{Term: must(time.ParseDuration(os.Args[2] + "ms")), Logger: slog.New(slog.NewTextHandler(&log, nil))}))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		log.blocked.Store(lines.Text() == "block_log")
		fmt.Println("ok")
	}
}
