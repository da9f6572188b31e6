package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	service    = "/grpc.election_agent.v1.Election/"
	timeout    = 5 * time.Second // a later response does not count
	maxStreams = 1000
	tick       = 50 * time.Millisecond
)

var succeeded, created atomic.Int64

// runFlood never backs off. A connection that fails is opened again after a second.
func runFlood() {
	send := sendGRPC
	if *request == "http" {
		send = sendHTTP
	}
	for range *connections {
		go func() {
			for time.Sleep(time.Duration(rand.Intn(*connections)) * time.Millisecond); ; time.Sleep(time.Second) {
				if conn, err := net.Dial("tcp", *address); err == nil {
					send(conn)
					_ = conn.Close()
				}
			}
		}()
	}
	time.Sleep(*duration)
	fmt.Println(float64(succeeded.Load()) / duration.Seconds())
}

func existingElection() string { return fmt.Sprint("e", rand.Intn(*elections)) }

// sendHTTP has one request in flight, and so falls behind its rate if the agent does.
func sendHTTP(conn net.Conn) {
	body := fmt.Sprintf(`{"candidate":"flood","term":%d}`, term.Milliseconds())
	responses := bufio.NewReader(conn)
	for due := time.Now(); ; time.Sleep(time.Until(due)) {
		due = due.Add(time.Duration(float64(*connections) / *rate * float64(time.Second)))
		req, err := http.NewRequest(http.MethodPost, "http://agent/election/"+existingElection(), strings.NewReader(body))
		check(err)
		if conn.SetDeadline(time.Now().Add(timeout)) != nil || req.Write(conn) != nil {
			return
		}
		resp, err := http.ReadResponse(responses, req)
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		if resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			succeeded.Add(1)
		}
	}
}

func nextCall() (path string, body message) {
	name := existingElection()
	switch *request {
	case "etcd": // a transaction that writes the key if it is absent, and otherwise reads it
		key := message{}.text(1, name+"-lock")
		return "/etcdserverpb.KV/Txn", message{}.text(1, string(message{}.number(2, 1).text(3, name+"-lock").number(5, 0))).
			text(2, string(message{}.text(2, string(key.text(2, "flood"))))).text(3, string(message{}.text(1, string(key))))
	case "new":
		name = fmt.Sprint("new-", os.Getpid(), "-", created.Add(1))
	}
	return service + "Campaign", message{}.text(1, name).text(2, "flood").number(3, term.Milliseconds())
}

// A caller writes HTTP/2 frames itself, because a gRPC client would need more CPU time than the server.
type caller struct {
	mu      sync.Mutex
	output  bytes.Buffer // the frames that `framer` has written
	framer  *http2.Framer
	headers bytes.Buffer
	encoder *hpack.Encoder
	next    uint32
	open    map[uint32]time.Time
}

func sendGRPC(conn net.Conn) {
	c := &caller{next: 1, open: map[uint32]time.Time{}}
	c.framer, c.encoder = http2.NewFramer(&c.output, nil), hpack.NewEncoder(&c.headers)
	c.output.WriteString(http2.ClientPreface)
	check(c.framer.WriteSettings())
	check(c.framer.WriteWindowUpdate(0, 1<<30))
	idle, closed := make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(closed)
		c.receive(conn, idle)
	}()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for due, last := rand.Float64(), time.Now(); ; {
		due, last = due+time.Since(last).Seconds()**rate/float64(*connections), time.Now()
		frames := c.nextFrames(int(due))
		due -= float64(int(due))
		if _, err := conn.Write(frames); err != nil {
			return
		}
		select {
		case <-ticker.C:
		case <-idle:
		case <-closed:
			return
		}
	}
}

// nextFrames cancels the calls that have timed out, starts new ones, and returns all unsent frames.
func (c *caller) nextFrames(calls int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for id, sent := range c.open {
		if now.Sub(sent) > timeout {
			delete(c.open, id)
			check(c.framer.WriteRSTStream(id, http2.ErrCodeCancel))
		}
	}
	if *rate == 0 {
		calls = 1 - len(c.open)
	}
	for range min(calls, maxStreams-len(c.open)) {
		path, body := nextCall()
		c.headers.Reset()
		for _, field := range [][2]string{
			{":method", "POST"}, {":scheme", "http"}, {":path", path}, {":authority", "server"},
			{"content-type", "application/grpc"}, {"te", "trailers"}, {"grpc-timeout", fmt.Sprint(timeout.Milliseconds(), "m")},
		} {
			check(c.encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}))
		}
		check(c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: c.next, BlockFragment: c.headers.Bytes(), EndHeaders: true}))
		check(c.framer.WriteData(c.next, true, append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...)))
		c.open[c.next] = now
		c.next += 2
	}
	defer c.output.Reset()
	return bytes.Clone(c.output.Bytes())
}

// receive counts the calls that get a message in time. An error response has none.
func (c *caller) receive(conn net.Conn, idle chan<- struct{}) {
	frames := http2.NewFramer(nil, bufio.NewReader(conn))
	for {
		frame, err := frames.ReadFrame()
		if err != nil {
			return
		}
		c.mu.Lock()
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				check(c.framer.WriteSettingsAck())
			}
		case *http2.PingFrame:
			check(c.framer.WritePing(true, frame.Data))
		case *http2.DataFrame:
			if _, isOpen := c.open[frame.StreamID]; isOpen {
				succeeded.Add(1)
			}
		case *http2.RSTStreamFrame:
			delete(c.open, frame.StreamID)
		case *http2.HeadersFrame:
			if frame.StreamEnded() {
				delete(c.open, frame.StreamID)
			}
		}
		if *rate == 0 && len(c.open) == 0 && len(idle) == 0 {
			idle <- struct{}{}
		}
		c.mu.Unlock()
	}
}
