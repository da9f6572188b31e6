// Command loadgen produces the load of bench/overload.py and bench/fleet.py for servers on loopback.
//
//	loadgen leaders [flags]  runs candidates, and prints "LEADING LOST" twice a second
//	loadgen flood [flags]    sends campaigns, and prints the successes per second at the end
//	loadgen fleet [flags]    runs candidates, and responds to commands on standard input
package main

import (
	"flag"
	"log"
	"os"
	"time"
)

const term = 15 * time.Second

var (
	address     = flag.String("address", "", "host and port of the server; fleet: a comma-separated list")
	elections   = flag.Int("elections", 125, "number of elections that have a leader")
	prefix      = flag.String("prefix", "e", "leaders: the beginning of the election names")
	duration    = flag.Duration("duration", 20*time.Second, "time after which the program exits")
	client      = flag.String("client", "library", "leaders: library, hold or etcd; fleet: library or etcd")
	caFile      = flag.String("ca", "", "leaders: CA certificate, which enables TLS")
	certFile    = flag.String("cert", "", "leaders: client certificate")
	keyFile     = flag.String("key", "", "leaders: key of the client certificate")
	request     = flag.String("request", "lost", "flood: lost, new, http or etcd")
	connections = flag.Int("connections", 200, "flood: number of connections")
	rate        = flag.Float64("rate", 0, "flood: requests per second, or 0 for one in flight per connection")
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	commands := map[string]func(){"leaders": runLeaders, "flood": runFlood, "fleet": runFleet}
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		log.Fatal("usage: loadgen leaders|flood|fleet [flags]")
	}
	check(flag.CommandLine.Parse(os.Args[2:]))
	commands[os.Args[1]]()
}
