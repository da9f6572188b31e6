#!/usr/bin/python3
"""Handover latency of the client libraries: from close() in the leader until the work starts in a waiting process.

The baseline sends the same three requests (resign, the waiting campaign, the first renewal) without a library.
"""
import argparse
import contextlib
import http.client
import itertools
import json
import pathlib
import tempfile
import time
from collections.abc import Generator

import common  # adds the test harness to the import path
from harness import sdk
from harness.redis import Server

TERM_MS = 15000
SETTLE_S = 0.02  # lets the follower's long poll reach the agent


def baseline(agent: common.Agent) -> Generator[float, None, None]:
    connections = {name: http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=30) for name in "ab"}

    def send(name: str, method: str, **body: object) -> None:
        connections[name].request(method, "/election/baseline", json.dumps(body).encode())

    def receive(name: str) -> None:
        response = connections[name].getresponse()
        body = response.read()
        assert response.status == 200, body

    send("a", "POST", candidate="a", term=TERM_MS)
    receive("a")
    for leader, follower in itertools.cycle([("a", "b"), ("b", "a")]):
        send(follower, "POST", candidate=follower, term=TERM_MS, wait=TERM_MS)
        time.sleep(SETTLE_S)
        began = time.monotonic()
        send(leader, "DELETE", leader=leader)
        receive(follower)
        send(follower, "PATCH", leader=follower, term=TERM_MS)
        receive(follower)
        yield time.monotonic() - began
        receive(leader)


def library(agent: common.Agent, language: str) -> Generator[float, None, None]:
    with contextlib.ExitStack() as stack:
        def start() -> sdk.Adapter:
            adapter = sdk.Adapter(sdk.adapter_command(language), election=language, endpoints=agent.url, term=TERM_MS, journal="/dev/null")
            stack.callback(adapter.kill)
            return adapter

        leader = start()
        leader.expect("started")
        follower = start()
        while True:
            follower.logs("waiting for leadership")
            follower.log.clear()
            time.sleep(SETTLE_S)
            began = time.monotonic()
            leader.send("close")
            yield follower.expect("started")["at"] - began
            leader.expect("closed")
            leader.send("run")
            leader, follower = follower, leader


def measure(agent: common.Agent, warmup: int, runs: int) -> None:
    reference = 0.0
    for name in ("baseline", "asyncio", *sdk.LANGUAGES):
        with contextlib.closing(baseline(agent) if name == "baseline" else library(agent, name)) as samples:
            ms = sorted(1000 * seconds for seconds in itertools.islice(samples, warmup, warmup + runs))
        median = ms[len(ms) // 2]
        reference = reference or median
        print(f"  {name:34} {median:7.1f} {ms[int(len(ms) * 0.99)]:7.1f} {median / reference:14.1f}", flush=True)


def bench(runs: int = 300, warmup: int = 50) -> None:
    with tempfile.TemporaryDirectory() as tmp, contextlib.ExitStack() as stack:
        servers = [Server(pathlib.Path(tmp, f"redis-{i}")) for i in range(3)]
        for server in servers:
            stack.callback(server.start().stop)
        redis = {"DRIVER": "redis", "REDIS_URLS": ",".join(server.url for server in servers)}
        stores: dict[str, dict[str, str]] = {"embedded store": {}, "three Redis servers": redis}
        for store, settings in stores.items():
            agent = common.Agent(pathlib.Path(tmp, store), **settings)
            stack.callback(agent.start().stop)
            print(f"{f'handover, {store} (ms)':36} {'p50':>7} {'p99':>7} {'p50 / baseline':>14}")
            measure(agent, warmup, runs)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, argument_default=argparse.SUPPRESS)
    parser.add_argument("--runs", type=int, help="measured handovers per language (default: 300)")
    parser.add_argument("--warmup", type=int, help="unmeasured handovers before them (default: 50)")
    bench(**vars(parser.parse_args()))
