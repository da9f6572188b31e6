"""Failover times, and the cost of Hold and Observe streams. run.py runs these benchmarks.

On Redis, the leader and the waiting candidate use different agents. Memory is the agent's anonymous resident memory, without the
kernel's socket buffers.
"""
import argparse
import collections
import multiprocessing
import os
import signal
import struct
import time
from collections.abc import Callable
from typing import Any

import common
from deployments import OnEmbedded, OnRedis, pb
from harness.streams import Crowd, Link

OBSERVERS = 10000
HOLDERS = 10000
TERM_MS = 10000
SHORT_MS = 1000
IDLE_S = 6  # until the agent has released the buffers of idle connections
AT_ONCE = 20  # processes that wait for an expiry concurrently

Agents = list[common.Agent]


def hold(election: str, candidate: str, term: int, **more: Any) -> bytes:
    return pb.HoldRequest(election=election, candidate=candidate, term=term, **more).SerializeToString()


class Candidates:
    """The candidates of one agent, on one connection."""

    def __init__(self, port: int) -> None:
        self.link = Link(port)
        self.heard: dict[int, list[Any]] = {}

    def stand(self, election: str, candidate: str, term: int = 60000) -> int:
        return self.link.open("Hold", hold(election, candidate, term), last=False)

    def read(self, answer: Any = None) -> None:
        for stream, message in self.link.read():
            self.heard.setdefault(stream, []).append((answer or pb.HoldResponse).FromString(message))

    def wait(self, stream: int, action: str) -> Any:
        while True:
            for response in self.heard.get(stream, []):
                if response.action == action:
                    return response
            self.read()

    def answer(self, stream: int, kind: Any) -> Any:
        """The response to a unary call."""
        while stream not in self.heard:
            self.read(kind)
        return self.heard[stream][0]


def closed(agents: Agents, runs: int) -> list[float]:
    sides, found = [Candidates(agent.grpc_port) for agent in (agents[0], agents[-1])], []
    for run in range(runs):
        here, there = sides[run % 2], sides[1 - run % 2]
        holder = here.stand(f"closed-{run}", "a")
        here.wait(holder, "elected")
        heir = there.stand(f"closed-{run}", "b")
        there.wait(heir, "standing")
        start = time.monotonic()
        here.link.send(holder, pb.HoldRequest(leaving=True).SerializeToString())
        here.link.end(holder)
        there.wait(heir, "elected")
        found.append((time.monotonic() - start) * 1000)
        there.link.end(heir)
    for side in sides:
        side.link.close()
    return found


def resigned(agents: Agents, runs: int) -> list[float]:
    found = []
    leader, waiting = (Candidates(agent.grpc_port) for agent in (agents[0], agents[-1]))
    for run in range(runs):
        request = {"election": f"resigned-{run}", "term": 60000}
        won = leader.link.open("Campaign", pb.CampaignRequest(candidate="a", **request).SerializeToString())
        token = leader.answer(won, pb.CampaignResult).token
        heir = waiting.link.open("Campaign", pb.CampaignRequest(candidate="b", wait=60000, **request).SerializeToString())
        time.sleep(0.02)  # a waiting campaign sends no response
        start = time.monotonic()
        leader.link.open("Resign", pb.ResignRequest(election=request["election"], leader="a", token=token).SerializeToString())
        if not waiting.answer(heir, pb.CampaignResult).elected:
            raise SystemExit("the waiting candidate was not elected")
        found.append((time.monotonic() - start) * 1000)
    leader.link.close()
    waiting.link.close()
    return found


class Victim:
    """A process that leads."""

    def __init__(self, port: int, election: str, term: int, fast: bool) -> None:
        mine, its = os.pipe()
        self.pid = os.fork()
        if self.pid == 0:
            try:
                os.dup2(its, 3)
                os.closerange(4, 1 << 20)  # inherited sockets would keep the parent's connections open
                self.lead(port, election, term, fast)
            finally:
                os._exit(1)
        os.close(its)
        with open(mine, "rb") as pipe:
            told = pipe.read(8)
        if len(told) != 8:
            os.waitpid(self.pid, 0)
            raise SystemExit("a holder could not lead")
        self.valid: float = struct.unpack("d", told)[0]

    @staticmethod
    def lead(port: int, election: str, term: int, fast: bool) -> None:
        link = Link(port)
        start = time.monotonic()
        link.open("Hold", hold(election, "victim", term, fast_release=fast), last=False)
        while True:
            for _, message in link.read():
                response = pb.HoldResponse.FromString(message)
                if response.action == "elected":
                    os.write(3, struct.pack("d", start + response.expires_in / 1000))
                    os.close(3)

    def kill(self) -> float:
        """Returns the time of the kill."""
        at = time.monotonic()
        os.kill(self.pid, signal.SIGKILL)
        return at

    def bury(self) -> None:
        os.waitpid(self.pid, 0)


def killed_fast(agents: Agents, runs: int) -> list[float]:
    heirs, found = Candidates(agents[-1].grpc_port), []
    for run in range(runs):
        victim = Victim(agents[0].grpc_port, f"fast-{run}", 60000, True)
        heir = heirs.stand(f"fast-{run}", "b")
        heirs.wait(heir, "standing")
        start = victim.kill()
        heirs.wait(heir, "elected")
        found.append((time.monotonic() - start) * 1000)
        victim.bury()
        heirs.link.end(heir)
    heirs.link.close()
    return found


def killed_slow(agents: Agents, runs: int) -> list[float]:
    """Each measurement takes a term, so several run concurrently."""
    with multiprocessing.get_context("fork").Pool(AT_ONCE) as pool:
        each = pool.starmap(expired, [(agents[0].grpc_port, agents[-1].grpc_port, n, -(-runs // AT_ONCE)) for n in range(AT_ONCE)], 1)
    return [gap for one in each for gap in one]


def expired(port: int, other: int, number: int, runs: int) -> list[float]:
    time.sleep(number * SHORT_MS / 1000 / AT_ONCE)  # staggered, so that the processes do not compete for the CPU
    heirs, found = Candidates(other), []
    for run in range(10 * runs):
        election = f"slow-{number}-{run}"
        victim = Victim(port, election, SHORT_MS, False)
        heir = heirs.stand(election, "b")
        heirs.wait(heir, "standing")
        at = victim.kill()
        victim.bury()
        heirs.wait(heir, "elected")
        if at < victim.valid - 0.75 * SHORT_MS / 1000:  # otherwise the lease may have been renewed
            found.append((time.monotonic() - victim.valid) * 1000)
        heirs.link.end(heir)
        if len(found) == runs:
            return found
    raise SystemExit("this machine is too busy to kill a holder before its first renewal")


def observed(agents: Agents, runs: int) -> list[float]:
    """Times from sending a campaign or resignation until the last observer has read the change. Each has its own connection."""
    crowd, found, election = Crowd(), [], "observed"
    request = pb.ObserveRequest(election=election).SerializeToString()
    for number in range(1, OBSERVERS + 1):
        crowd.add(agents[number % len(agents)].grpc_port).open("Observe", request)
        if number % 100 == 0:
            crowd.hear(number, "the present state")
    leader = Candidates(agents[0].grpc_port)
    campaign = pb.CampaignRequest(election=election, candidate="a", term=600000).SerializeToString()
    resign = pb.ResignRequest(election=election, leader="a").SerializeToString()
    for run in range(runs):
        start = time.monotonic()
        call = leader.link.open(*(("Resign", resign) if run % 2 else ("Campaign", campaign)))
        crowd.count(OBSERVERS)
        found.append((time.monotonic() - start) * 1000)
        leader.answer(call, pb.BoolValue)
    leader.link.close()
    crowd.close()
    return found


def stream_bytes(streams: int) -> float:
    """Memory per Hold stream, with this many on each connection. If there are several, the first of each connection is excluded."""
    with OnEmbedded() as deployment:
        agent, crowd, links = deployment.agents[0], Crowd(), []
        before, counted = agent.memory(), HOLDERS
        for number in range(HOLDERS):
            if number < HOLDERS // streams:
                links.append(crowd.add(agent.grpc_port))
            elif number == len(links):
                crowd.hear(number, "the first response")
                crowd.settle(IDLE_S)
                before, counted = agent.memory(), HOLDERS - number
            links[number % len(links)].open("Hold", hold(f"idle-{number}", "a", 3600000), last=False)
            if number % 100 == 99:
                crowd.hear(number + 1, "the first response")
        crowd.settle(IDLE_S)
        each = (agent.memory() - before) / counted
        crowd.close()
        return each


class Holders:
    """Hold clients with a connection each. They send a heartbeat every third of the term."""

    def __init__(self) -> None:
        self.due: collections.deque[tuple[float, Link]] = collections.deque()  # the next heartbeats, in order
        self.crowd = Crowd()
        self.heartbeats = self.leading = self.lost = 0

    def add(self, agent: common.Agent, election: str) -> None:
        link = self.crowd.add(agent.grpc_port)
        link.open("Hold", hold(election, "a", TERM_MS), last=False)
        self.due.append((time.monotonic() + TERM_MS / 3000, link))

    def run_until(self, end: float) -> None:
        while time.monotonic() < end:
            while self.due and self.due[0][0] <= time.monotonic():
                due, link = self.due.popleft()
                self.due.append((due + TERM_MS / 3000, link))
                self.heartbeats += 1
                link.send(1, pb.HoldRequest(heartbeat=self.heartbeats).SerializeToString())
            for message in self.crowd.read(0.001):
                action = pb.HoldResponse.FromString(message).action
                self.leading += (action == "elected") - (action == "lost")
                self.lost += action == "lost"


def holders(options: argparse.Namespace) -> None:
    with OnRedis() as deployment:
        clients, start, term_s = Holders(), time.monotonic(), TERM_MS / 1000
        for number in range(HOLDERS):
            clients.run_until(start + number * term_s / 3 / HOLDERS)  # spreads the heartbeats evenly
            clients.add(deployment.agents[number % 2], f"held-{number}")
        clients.run_until(time.monotonic() + term_s)
        before = list(map(common.cpu_seconds, deployment.pids()))
        clients.run_until(time.monotonic() + term_s)
        percent = [100 * (common.cpu_seconds(pid) - old) / term_s for pid, old in zip(deployment.pids(), before)]
        clients.crowd.close()
    print(f"{clients.leading:,} of {HOLDERS:,} Hold clients with {term_s:.0f} s terms lead, and {clients.lost} lost a lease. "
          f"They use {sum(percent[:2]):.0f}% of a core in two agents and {sum(percent[2:]):.0f}% in Redis.\n", flush=True)


def failover(options: argparse.Namespace) -> None:
    events: dict[str, Callable[[Agents, int], list[float]]] = {
        "The leader resigns": resigned,
        "A Hold client leaves": closed,
        "A Hold client with `fast_release` is killed": killed_fast,
        "The leader is killed, measured from its lease deadline": killed_slow,
        f"A leader change reaches {OBSERVERS:,} observers": lambda agents, runs: observed(agents, max(runs // 5, 1)),
    }
    rows = [[name] for name in events]
    for make in OnEmbedded, OnRedis:
        with make() as deployment:
            for row, measure in zip(rows, events.values()):
                samples = measure(deployment.agents, options.runs)
                row += [f"{common.percentile(samples, percent):.1f}" for percent in (50, 99)]
    common.print_table(["Event", "Embedded p50", "Embedded p99", "Redis p50", "Redis p99"], rows)
