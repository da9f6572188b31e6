#!/usr/bin/env bash
# readme_commands.sh [DIRECTORY]: DIRECTORY has the runtimes, and is in PATH only for `make test`.
# Follows the README: `make run`, the demo in two terminals, and `make test`. The agent gets free ports instead of its defaults.
set -euo pipefail
cd "$(dirname "$0")/.."
set -m # each background command gets a process group, as in a terminal
logs=$(mktemp -d)
trap 'jobs -p | while read -r; do kill -- "-$REPLY" 2>/dev/null || true; done; rm -rf "$logs"' EXIT

# Below the ephemeral range, so that no outgoing connection takes it in the meantime.
free_port() { # FIRST
    local port=$(($1 + RANDOM % 1000))
    while (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do port=$((port + 1)); done
    echo "$port"
}

wait_for() { # WHAT SECONDS PID COMMAND...
    local end=$((SECONDS + $2))
    until "${@:4}" >/dev/null 2>&1; do
        if ! kill -0 "$3" 2>/dev/null || [ $SECONDS -gt $end ]; then
            tail -n 30 "$logs"/*
            echo "README commands: gave up waiting for $1" >&2
            exit 1
        fi
        sleep 0.2
    done
}

port=$(free_port 20000)
EA_BIND=127.0.0.1 EA_HTTP_PORT=$port EA_GRPC_PORT=$(free_port 22000) make run >"$logs/make-run" 2>&1 </dev/null &
agent=$!
wait_for "make run to start the agent" 1200 $agent curl --fail --max-time 5 "http://localhost:$port/readyz"
echo "make run: ready after $SECONDS s"

demo=$(grep -m 1 '^curl ' README.md)
bash -c "${demo/:8080/:$port}" >"$logs/first" 2>"$logs/first-errors" </dev/null &
first=$!
wait_for "the first terminal to be elected" 60 $first grep -q '^event: elected' "$logs/first"
bash -c "${demo/:8080/:$port}" >"$logs/second" 2>"$logs/second-errors" </dev/null &
second=$!
set +m
wait_for "the second terminal to wait" 60 $second grep -q '^event: ' "$logs/second"
if grep -q '^event: elected' "$logs/second"; then
    echo "README commands: both terminals were elected" >&2
    exit 1
fi
kill -- -$first
wait_for "the second terminal to be elected" 60 $second grep -q '^event: elected' "$logs/second"
wait_for "the status page" 60 $agent curl --fail --max-time 5 "http://localhost:$port/"
kill -- -$second -$agent
wait
echo "The README's demo works"

SECONDS=0
PATH=${1:+$1:}$PATH make test
echo "make test: finished after $SECONDS s"
