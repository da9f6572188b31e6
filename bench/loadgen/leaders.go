package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"election-agent.example/clients/go/election"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const rampUp = 5 * time.Second

var leading, lost atomic.Int64

// A candidate campaigns with one of the clients, on connections of its own.
type candidate struct {
	address, election string
	elected           chan<- time.Time // nil outside a fleet
}

var clients = map[string]func(candidate, context.Context){
	"library": candidate.withLibrary, "hold": candidate.withHold, "etcd": candidate.withEtcd,
}

// lead counts a leader until its lease ends.
func (c candidate) lead(ended <-chan struct{}) {
	select {
	case c.elected <- time.Now():
	default:
	}
	leading.Add(1)
	<-ended
	leading.Add(-1)
	lost.Add(1)
}

// runLeaders runs two candidates in each election.
func runLeaders() {
	go func() {
		for i := range 2 * *elections {
			go clients[*client](candidate{address: *address, election: fmt.Sprint(*prefix, i%*elections)}, context.Background())
			time.Sleep(rampUp / time.Duration(2**elections))
		}
	}()
	for end := time.Now().Add(*duration); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		fmt.Println(leading.Load(), lost.Load())
	}
}

// tlsConfig returns a new configuration each time, so that the library treats the candidate like a
// separate process: it shares no connections and no renewal group.
func tlsConfig() *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if *caFile != "" {
		pem, err := os.ReadFile(*caFile)
		check(err)
		config.RootCAs.AppendCertsFromPEM(pem)
	}
	if *certFile != "" {
		certificate, err := tls.LoadX509KeyPair(*certFile, *keyFile)
		check(err)
		config.Certificates = []tls.Certificate{certificate}
	}
	return config
}

func (c candidate) serverURL() string {
	if *caFile != "" {
		return "https://" + c.address
	}
	return "http://" + c.address
}

func (c candidate) withLibrary(ctx context.Context) {
	e, err := election.New(c.election, election.Options{
		Endpoints: []string{c.serverURL()}, Term: term, TLSConfig: tlsConfig(), Logger: slog.New(slog.DiscardHandler),
	})
	check(err)
	err = e.Run(ctx, func(work context.Context, _ *election.Lease) error {
		c.lead(work.Done())
		return nil
	})
	if ctx.Err() == nil {
		check(err)
	}
}

func (c candidate) withEtcd(ctx context.Context) {
	config := etcd.Config{Endpoints: []string{c.serverURL()}, Logger: zap.NewNop()}
	if *caFile != "" {
		config.TLS = tlsConfig()
	}
	conn, err := etcd.New(config)
	check(err)
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		session, err := concurrency.NewSession(conn, concurrency.WithTTL(int(term.Seconds())))
		if err != nil {
			continue
		}
		work, cancel := context.WithCancel(ctx)
		go func() {
			<-session.Done()
			cancel()
		}()
		e := concurrency.NewElection(session, c.election)
		if e.Campaign(work, "a") == nil {
			if c.elected == nil { // the flood loses its transactions on this key
				_, _ = conn.Put(work, c.election+"-lock", "a", etcd.WithLease(session.Lease()))
			}
			c.lead(work.Done())
		}
		if ctx.Err() != nil {
			_ = e.Resign(context.WithoutCancel(ctx))
		}
		_ = session.Close()
	}
}

func (c candidate) withHold(ctx context.Context) {
	conn, err := grpc.NewClient(c.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		c.hold(ctx, conn)
	}
}

// hold follows "Hold over gRPC" in docs/clients/protocol.md, until the stream or the lease ends.
func (c candidate) hold(ctx context.Context, conn *grpc.ClientConn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true},
		service+"Hold", grpc.ForceCodec(rawCodec{}))
	if err != nil {
		return
	}
	// The number of a heartbeat is the time at which it was sent.
	began := time.Now()
	go func() {
		next := message{}.text(2, c.election).text(3, "a").number(4, term.Milliseconds())
		for stream.SendMsg(next.number(9, int64(time.Since(began)))) == nil {
			next = message{}
			time.Sleep(term / 3)
		}
	}()
	var deadline *time.Timer
	for event := (message{}); stream.RecvMsg(&event) == nil; {
		action, _ := event.field(1)
		_, expiresIn := event.field(4)
		_, sent := event.field(5)
		switch action {
		case "elected":
			go c.lead(ctx.Done())
			deadline = time.AfterFunc(term, cancel)
		case "renewed":
			deadline.Reset(time.Duration(sent) + time.Duration(expiresIn)*time.Millisecond - time.Since(began))
		case "lost":
			return
		}
	}
}
