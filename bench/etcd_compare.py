"""Failover time of the agent and of etcd, under the same conditions.

Both run as one process that syncs each write to disk, and both are called through gRPC with the same client. The leader's lease is the
shortest that etcd grants with its default settings. The next candidate waits on the server.
"""
import argparse
import concurrent.futures
import importlib
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

import grpc

import common
from live import pb, row

LONG_S = 60
CONCURRENT_EXPIRIES = 20


class Etcd:
    def __init__(self, tmp: str) -> None:
        subprocess.run(["protoc", f"-I{pathlib.Path(__file__).parent}", f"--python_out={tmp}", "etcd.proto"], check=True)
        sys.path.append(tmp)
        self.pb: Any = importlib.import_module("etcd_pb2")
        url, peer = (f"http://127.0.0.1:{common.free_port()}" for _ in range(2))
        self.url = url
        self.process = subprocess.Popen(
            ["etcd", "--data-dir", f"{tmp}/etcd", "--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer,
             "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.channel = grpc.insecure_channel(url.removeprefix("http://"))

    def call(self, method: str, request: Any) -> bytes:
        return self.channel.unary_unary(method)(request.SerializeToString(), timeout=LONG_S, wait_for_ready=True)

    def grant(self, seconds: int) -> Any:
        return self.pb.LeaseGrantResponse.FromString(self.call("/etcdserverpb.Lease/LeaseGrant", self.pb.LeaseGrantRequest(ttl=seconds)))

    def campaign(self, election: str, candidate: str, seconds: int) -> Callable[[], object]:
        """Blocks until elected. Returns the function that resigns."""
        request = self.pb.CampaignRequest(name=election, lease=self.grant(seconds).id, value=candidate)
        leader = self.pb.CampaignResponse.FromString(self.call("/v3electionpb.Election/Campaign", request)).leader
        return lambda: self.call("/v3electionpb.Election/Resign", self.pb.ResignRequest(leader=leader))


class Agent:
    def __init__(self, agent: common.Agent) -> None:
        self.channel = grpc.insecure_channel(agent.grpc_target)

    def call(self, method: str, request: Any) -> bytes:
        return self.channel.unary_unary(f"/grpc.election_agent.v1.Election/{method}")(request.SerializeToString(), timeout=LONG_S)

    def campaign(self, election: str, candidate: str, seconds: int) -> Callable[[], object]:
        request = pb.CampaignRequest(election=election, candidate=candidate, term=seconds * 1000, wait=LONG_S * 1000)
        result = pb.CampaignResult.FromString(self.call("Campaign", request))
        assert result.elected
        return lambda: self.call("Resign", pb.ResignRequest(election=election, leader=candidate, token=result.token))


def succeed(service: Etcd | Agent, election: str) -> float:
    service.campaign(election, "b", LONG_S)
    return time.monotonic()


def after_resignation(service: Etcd | Agent, pool: concurrent.futures.Executor, election: str) -> float:
    resign = service.campaign(election, "a", LONG_S)
    successor = pool.submit(succeed, service, election)
    time.sleep(0.25)  # etcd serves a new watch from a 100 ms catch-up loop, which a long-waiting candidate has left
    start = time.monotonic()
    resign()
    return (successor.result() - start) * 1000


def after_crash(service: Etcd | Agent, election: str, seconds: int) -> float:
    """The worst case: the leader stops immediately after acquiring its lease."""
    start = time.monotonic()
    service.campaign(election, "a", seconds)
    return (succeed(service, election) - start) * 1000


def bench(make_agent: Callable[..., common.Agent], options: argparse.Namespace, tmp: str) -> None:
    agent = Agent(make_agent("etcd-peer", EMBEDDED_PATH=f"{tmp}/etcd-peer-db", EMBEDDED_SYNC="power"))
    etcd = Etcd(tmp)
    services: dict[str, Etcd | Agent] = {"agent": agent, "etcd": etcd}
    try:
        seconds = etcd.grant(1).ttl  # etcd rounds up to its minimum
        print(f"{'ms until the next candidate leads':60} {'runs':>6} {'p50':>9} {'p99':>9} {'longest':>9}")
        with concurrent.futures.ThreadPoolExecutor(2 * CONCURRENT_EXPIRIES) as pool:
            for name, service in services.items():
                row(f"{name}: resignation", [after_resignation(service, pool, f"resign-{run}") for run in range(options.runs)])
                crashes = []
                for run in range(options.runs):
                    crashes.append(pool.submit(after_crash, service, f"crash-{run}", seconds))
                    time.sleep(seconds / CONCURRENT_EXPIRIES)  # spread over etcd's expiry interval
                row(f"{name}: crash, {seconds} s lease", [crash.result() for crash in crashes])
    finally:
        agent.channel.close()
        etcd.channel.close()
        etcd.process.kill()
        etcd.process.wait()
