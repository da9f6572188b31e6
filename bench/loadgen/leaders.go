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

// lead counts a leader until its lease ends.
func lead(ended <-chan struct{}) {
	leading.Add(1)
	<-ended
	leading.Add(-1)
	lost.Add(1)
}

// runLeaders runs two candidates in each election. Each has its own connections.
func runLeaders() {
	candidate := map[string]func(string){"library": withLibrary, "hold": withHold, "etcd": withEtcd}[*client]
	go func() {
		for i := range 2 * *elections {
			go candidate(fmt.Sprint(*prefix, i%*elections))
			time.Sleep(rampUp / time.Duration(2**elections))
		}
	}()
	for end := time.Now().Add(*duration); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		fmt.Println(leading.Load(), lost.Load())
	}
}

// tlsConfig returns a new configuration each time, so that the library shares no connections.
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

func serverURL() string {
	if *caFile != "" {
		return "https://" + *address
	}
	return "http://" + *address
}

func withLibrary(name string) {
	e, err := election.New(name, election.Options{
		Endpoints: []string{serverURL()}, Term: term, TLSConfig: tlsConfig(), Logger: slog.New(slog.DiscardHandler),
	})
	check(err)
	check(e.Run(context.Background(), func(ctx context.Context, _ *election.Lease) error {
		lead(ctx.Done())
		return nil
	}))
}

func withEtcd(name string) {
	config := etcd.Config{Endpoints: []string{serverURL()}, Logger: zap.NewNop()}
	if *caFile != "" {
		config.TLS = tlsConfig()
	}
	c, err := etcd.New(config)
	check(err)
	for ; ; time.Sleep(time.Second) {
		session, err := concurrency.NewSession(c, concurrency.WithTTL(int(term.Seconds())))
		if err != nil {
			continue
		}
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			<-session.Done()
			cancel()
		}()
		if concurrency.NewElection(session, name).Campaign(ctx, "a") == nil {
			// The flood loses its transactions on this key.
			_, _ = c.Put(ctx, name+"-lock", "a", etcd.WithLease(session.Lease()))
			lead(session.Done())
		}
		_ = session.Close()
	}
}

func withHold(name string) {
	conn, err := grpc.Dial(*address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	for ; ; time.Sleep(time.Second) {
		hold(conn, name)
	}
}

// hold follows "Hold over gRPC" in docs/clients/protocol.md, until the stream or the lease ends.
func hold(conn *grpc.ClientConn, name string) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true},
		service+"Hold", grpc.ForceCodec(rawCodec{}))
	if err != nil {
		return
	}
	// The number of a heartbeat is the time at which it was sent.
	began := time.Now()
	go func() {
		next := message{}.text(2, name).text(3, "a").number(4, term.Milliseconds())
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
			go lead(ctx.Done())
			deadline = time.AfterFunc(term, cancel)
		case "renewed":
			deadline.Reset(time.Duration(sent) + time.Duration(expiresIn)*time.Millisecond - time.Since(began))
		case "lost":
			return
		}
	}
}
