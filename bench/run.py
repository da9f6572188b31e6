#!/usr/bin/env python3
"""Prints the figures of those sections of docs/performance.md that name this script."""
import argparse
import contextlib
import functools
import http.client
import json
import statistics
from collections.abc import Callable

from common import BUILD, Load, Nginx, cpu_seconds, h2load, print_table, require_optimized, wrk
from deployments import LONG_TERM_S, OnEmbedded, pb

import live
import postgres_store
import redis_store

IDLE_CONNECTIONS = 6000
LEASES = 100000


def against_nginx(pid: int, loads: dict[str, Callable[[], Load]], reference: Callable[[], Load], rounds: int) -> list[list[str]]:
    """Runs the loads and the reference in alternating rounds. Returns a row of medians for each load."""
    samples: dict[str, list[tuple[float, float, float]]] = {name: [] for name in loads}
    for _ in range(rounds):
        nginx_rate = reference().rate
        for name, load in loads.items():
            before = cpu_seconds(pid)
            result = load()
            samples[name].append((result.rate, result.rate / nginx_rate, (cpu_seconds(pid) - before) * 1e6 / result.requests))
    medians: dict[str, list[float]] = {name: [statistics.median(column) for column in zip(*each)] for name, each in samples.items()}
    return [[name, f"{round(rate, -3):,.0f}", f"{ratio:.2f}", f"{cpu_us:.0f}"] for name, (rate, ratio, cpu_us) in medians.items()]


def embedded(options: argparse.Namespace) -> None:
    with OnEmbedded() as deployment:
        agent, nginx, seconds = deployment.agents[0], Nginx(deployment.directory), options.seconds
        deployment.callback(nginx.stop)
        deployment.campaign(0, "bench", "a", LONG_TERM_S)
        campaign = {"candidate": "a", "term": LONG_TERM_S * 1000}
        url, service = f"{agent.url}/election/bench", f"http://{agent.grpc_target}/grpc.election_agent.v1.Election/"
        rows = against_nginx(agent.pid, {
            "HTTP/1.1, campaign by the leader": functools.partial(wrk, url, seconds, "POST", json.dumps(campaign)),
            "HTTP/1.1, get leader": functools.partial(wrk, url, seconds),
        }, functools.partial(wrk, f"http://127.0.0.1:{nginx.http_port}/", seconds), options.rounds)
        rows += against_nginx(agent.pid, {
            "gRPC, campaign by the leader":
                functools.partial(h2load, service + "Campaign", seconds, pb.CampaignRequest(election="bench", **campaign).SerializeToString()),
            "gRPC, get leader": functools.partial(h2load, service + "GetLeader", seconds, pb.GetLeaderRequest(election="bench").SerializeToString()),
        }, functools.partial(h2load, f"http://127.0.0.1:{nginx.h2_port}/", seconds), options.rounds)
    print_table(["Request", "Requests/s", "Rate relative to nginx", "Agent CPU per request (µs)"], rows)


def campaign_by_http(connection: http.client.HTTPConnection, election: str, candidate: str) -> None:
    connection.request("POST", f"/election/{election}", json.dumps({"candidate": candidate, "term": LONG_TERM_S * 1000}).encode())
    if not json.load(connection.getresponse()).get("elected"):
        raise SystemExit(f"candidate {candidate} was not elected in {election}")


def http_bytes(connections: int, leases: int) -> float:
    """Memory per campaign. The campaigns use the connections and the elections in turn, and the connections stay open."""
    with OnEmbedded() as deployment, contextlib.ExitStack() as stack:
        agent, count = deployment.agents[0], max(connections, leases)
        clients = [stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=60)))
                   for _ in range(connections)]
        before = agent.memory()
        for i in range(count):
            campaign_by_http(clients[i % connections], f"{i % leases:032}", f"{i % leases:032}")
        return (agent.memory() - before) / count


def memory(options: argparse.Namespace) -> None:
    print_table(["Item", "Memory"], [
        ["Idle HTTP/1.1 connection", f"{http_bytes(IDLE_CONNECTIONS, 1) / 1024:.1f} KiB"],
        ["Hold stream with its own gRPC connection", f"{live.stream_bytes(1) / 1024:.0f} KiB"],
        ["Additional Hold stream on a connection", f"{live.stream_bytes(500) / 1024:.1f} KiB"],
        ["Embedded lease with 32-byte names", f"{http_bytes(1, LEASES):.0f} bytes"]])


def main() -> None:
    benchmarks = {"embedded": embedded, "redis": redis_store.requests, "failover": live.failover, "pooler": postgres_store.pooler,
                  "holders": live.holders, "soak": postgres_store.soak, "memory": memory}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=benchmarks, default=list(benchmarks), help="run only these benchmarks")
    parser.add_argument("--rounds", type=int, default=5, help="measurements of each request rate")
    parser.add_argument("--seconds", type=int, default=1, help="duration of each of these measurements")
    parser.add_argument("--runs", type=int, default=100, help="failovers of each kind")
    parser.add_argument("--soak-seconds", type=int, default=60, help="duration of the soak test on PostgreSQL")
    options = parser.parse_args()
    require_optimized(BUILD)
    for name in options.only:
        benchmarks[name](options)


if __name__ == "__main__":
    main()
