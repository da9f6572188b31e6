// A member of a shard group. tests/integration/harness/shard_workers.py describes its commands and
// events.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"election-agent.example/clients/go/election"
)

type fields map[string]any

var (
	orders sync.Map
	shards *election.Shards
)

// now reads CLOCK_MONOTONIC, which the workers in all languages share.
func now() float64 {
	var ts syscall.Timespec
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, 1, uintptr(unsafe.Pointer(&ts)), 0)
	return float64(ts.Nano()) / 1e9
}

func emit(event string, more fields) {
	all := fields{"event": event, "at": now()}
	maps.Copy(all, more)
	_ = json.NewEncoder(os.Stdout).Encode(all)
}

func describe(err error) fields {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, election.ErrConfig):
		return fields{"error": "config", "message": err.Error()}
	case errors.Is(err, election.ErrAuth):
		return fields{"error": "auth", "message": err.Error()}
	}
	return fields{"error": "other", "message": err.Error()}
}

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func milliseconds(text string) time.Duration { return time.Duration(number(text)) * time.Millisecond }

func work(ctx context.Context, shard int, lease *election.Lease, tick time.Duration) error {
	reasons := map[error]string{election.ErrClosed: "closed", election.ErrPreempted: "preempted",
		election.ErrExpiring: "expiring", election.ErrLost: "lost"}
	defer func() {
		emit("stopped", fields{"shard": shard, "token": lease.FencingToken(), "reason": reasons[context.Cause(ctx)]})
	}()
	for {
		if orders.CompareAndDelete(shard, "fail") {
			return errors.New("work failed on purpose")
		} else if orders.CompareAndDelete(shard, "return") {
			return nil
		}
		at, valid := now(), lease.IsValid()
		emit("working", fields{"at": at, "shard": shard, "token": lease.FencingToken(), "valid": valid,
			"remaining": lease.Remaining().Seconds()})
		canceled := ctx.Done()
		if order, _ := orders.Load(shard); !valid && order != "hang" {
			return nil
		} else if !valid {
			canceled = nil
		}
		select {
		case <-canceled:
		case <-time.After(tick):
		}
	}
}

func start(words []string) error {
	options := map[string]string{}
	for _, word := range words {
		key, value, _ := strings.Cut(word, "=")
		options[key] = value
	}
	delay := milliseconds(options["fail_back_delay"])
	if options["fail_back_delay"] == "0" {
		delay = -1
	}
	member, err := election.NewShards(options["group"], number(options["count"]), election.Options{
		Endpoints: strings.Split(options["endpoints"], ","), Name: options["name"], Metadata: options["metadata"],
		ExactName: options["exact_name"] != "", Term: milliseconds(options["term"]), FailBackDelay: delay,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	shards = member
	ticking := func(ctx context.Context, shard int, lease *election.Lease) error {
		return work(ctx, shard, lease, milliseconds(options["tick"]))
	}
	if options["mode"] == "run" {
		go func() { emit("finished", describe(member.Run(context.Background(), ticking))) }()
		return nil
	}
	return member.Supervise(ticking, func(shard int) { emit("on_stop", fields{"shard": shard}) })
}

func execute(command string, words []string) fields {
	switch command {
	case "start":
		return describe(start(words))
	case "supervise":
		return describe(shards.Supervise(nil, nil))
	case "failures":
		return fields{"count": shards.Status().ConsecutiveFailures}
	case "close":
		return describe(shards.Close())
	case "state":
		status := shards.Status()
		return fields{"held": append([]int{}, shards.Held()...), "running": status.Running, "leading": status.Leading,
			"contact": !status.LastContact.IsZero(), "last_error": strings.TrimPrefix(fmt.Sprint(status.LastError), "<nil>")}
	case "threads":
		return fields{"threads": runtime.NumGoroutine() - 1}
	case "owner":
		owner, err := shards.Owner(context.Background(), number(words[0]))
		if errors.Is(err, election.ErrNoLeader) {
			return nil
		} else if err != nil {
			return describe(err)
		}
		return fields{"name": owner.Name, "token": owner.FencingToken, "metadata": owner.Metadata}
	}
	orders.Store(number(words[0]), command)
	return nil
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		emit("reply", execute(words[0], words[1:]))
	}
}
