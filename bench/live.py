"""Live leadership: how soon the next one leads and everybody knows, and what it costs to hold and to observe.

    closed, resigned      from the sending of it to the answer that elects the candidate who waits
    killed, fast_release  from `kill -9` of the holder's process to the same
    killed                the same from the end of the validity that the holder was told last
    a change              from the sending of a campaign or resignation until the last of OBSERVERS has read it, each on a connection of its own; and
                          the agents' processor time for each of them, since the observers' is spent on this machine, too
    memory                RssAnon of the agent, without the kernel's buffers
    holders               processor time of agents and servers, while HOLDERS renew terms of 10 s and send a heartbeat every third of it; beside it that
                          of echo.c for as many messages on as many connections

On the embedded store with its file, and on three redis-servers that keep nothing on disk, with two agents: who leads and who waits are at
different ones.
"""
import argparse
import collections
import multiprocessing
import os
import pathlib
import select
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Callable
from typing import Any

import common  # before the harness, which it finds
from harness import proto
from harness.redis import Server
from harness.streams import Crowd, Link

OBSERVERS = 10000
HOLDERS = 10000
TERM_MS = 10000
SHORT_MS = 1000
QUIET_S = 2  # before a change: connections have come to rest
AT_ONCE = 20  # killed holders whose terms run out within a second

pb: Any = proto.load()[0]
Agents = list[common.Agent]


def row(name: str, found: list[float]) -> None:
    found = sorted(found)
    print(f"{name:60} {len(found):6} {found[len(found) // 2]:9.2f} {found[int(len(found) * 0.99)]:9.2f} {found[-1]:9.2f}", flush=True)


def hold(election: str, candidate: str, term: int, **more: Any) -> bytes:
    return pb.HoldRequest(election=election, candidate=candidate, term=term, **more).SerializeToString()


class Candidates:
    """Those of one agent, on one connection."""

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
        """Of a call that has one."""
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
        time.sleep(0.02)  # nothing tells that it waits
        start = time.monotonic()
        leader.link.open("Resign", pb.ResignRequest(election=request["election"], leader="a", token=token).SerializeToString())
        if not waiting.answer(heir, pb.CampaignResult).elected:
            raise SystemExit("who waited was not elected")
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
                os.closerange(4, 1 << 20)  # a connection lives as long as anybody has it open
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
        """When it was."""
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
    """Several processes wait at a time: each time takes a term."""
    with multiprocessing.get_context("fork").Pool(AT_ONCE) as pool:
        each = pool.starmap(expired, [(agents[0].grpc_port, agents[-1].grpc_port, n, -(-runs // AT_ONCE)) for n in range(AT_ONCE)], 1)
    return [gap for one in each for gap in one]


def expired(port: int, other: int, number: int, runs: int) -> list[float]:
    time.sleep(number * SHORT_MS / 1000 / AT_ONCE)  # one after the other: else each waits for a processor that starts the others
    heirs, found = Candidates(other), []
    for run in range(10 * runs):
        election = f"slow-{number}-{run}"
        victim = Victim(port, election, SHORT_MS, False)
        heir = heirs.stand(election, "b")
        heirs.wait(heir, "standing")
        at = victim.kill()
        victim.bury()
        heirs.wait(heir, "elected")
        if at < victim.valid - 0.75 * SHORT_MS / 1000:  # else it may have been renewed meanwhile
            found.append((time.monotonic() - victim.valid) * 1000)
        heirs.link.end(heir)
        if len(found) == runs:
            return found
    raise SystemExit("this machine is too busy to kill a holder before its first renewal")


def observed(store: str, agents: Agents, runs: int, quiet: int) -> None:
    """Half of the observers at each agent. `quiet`: so many seconds before each change."""
    crowd, found, used, election = Crowd(), [], 0.0, f"observed-{quiet}"
    request = pb.ObserveRequest(election=election).SerializeToString()
    for number in range(1, OBSERVERS + 1):
        crowd.add(agents[number % len(agents)].grpc_port).open("Observe", request)
        if number % 100 == 0:
            crowd.hear(number, "the present state")
    leader = Candidates(agents[0].grpc_port)
    campaign = pb.CampaignRequest(election=election, candidate="a", term=600000).SerializeToString()
    resign = pb.ResignRequest(election=election, leader="a").SerializeToString()
    for run in range(runs):
        if quiet:
            crowd.settle(quiet)
        before = sum(common.cpu_seconds(agent.pid) for agent in agents)
        start = time.monotonic()
        call = leader.link.open(*(("Resign", resign) if run % 2 else ("Campaign", campaign)))
        crowd.count(OBSERVERS)
        found.append((time.monotonic() - start) * 1000)
        leader.answer(call, pb.BoolValue)
        used += sum(common.cpu_seconds(agent.pid) for agent in agents) - before
    leader.link.close()
    crowd.close()
    row(f"{store}: a change reaches {OBSERVERS} observers{f', {quiet} s after the last' if quiet else ''}", found)
    print(f"    processor time of the agents: {used * 1e6 / runs / OBSERVERS:.1f} us for each observer", flush=True)


def memory(make_agent: Callable[..., common.Agent], method: str, request: Callable[[int], bytes], streams: int) -> float:
    """Bytes for each of 10,000, with so many streams on a connection; where there are several, without the first of each."""
    agent = make_agent(f"live-memory-{method}-{streams}")
    crowd, links = Crowd(), []
    before, counted = agent.memory(), HOLDERS
    for number in range(HOLDERS):
        if number < HOLDERS // streams:
            links.append(crowd.add(agent.grpc_port))
        elif number == len(links):
            crowd.hear(number, "the first answer")
            crowd.settle(6)
            before, counted = agent.memory(), HOLDERS - number
        links[number % len(links)].open(method, request(number), last=method == "Observe")
        if number % 100 == 99:
            crowd.hear(number + 1, "the first answer")
    crowd.settle(6)
    each = (agent.memory() - before) / counted
    crowd.close()
    agent.stop()
    return each


def bench_memory(make_agent: Callable[..., common.Agent]) -> None:
    ways: dict[str, tuple[str, Callable[[int], bytes]]] = {
        "holder that leads": ("Hold", lambda n: hold(f"idle-{n}", "a", 3600000)),
        "observer": ("Observe", lambda n: pb.ObserveRequest(election=f"idle-{n % 100}").SerializeToString()),
    }
    print(f"{'bytes of memory, each of 10,000':60} {'further':>9} {'alone':>9}")
    for name, (method, request) in ways.items():
        further, alone = (memory(make_agent, method, request, streams) for streams in (500, 1))
        print(f"{name:60} {further:9.0f} {alone:9.0f}", flush=True)


class Beating:
    """Each on a connection of its own, with a heartbeat every third of the term, evenly spread."""

    def __init__(self) -> None:
        self.due: collections.deque[tuple[float, Any]] = collections.deque()  # whose next heartbeat is when
        self.beats = 0

    def beat(self, link: Any) -> None:
        raise NotImplementedError

    def read(self) -> None:
        raise NotImplementedError

    def go_on(self, until: float) -> None:
        while time.monotonic() < until:
            while self.due and self.due[0][0] <= time.monotonic():
                due, link = self.due.popleft()
                self.due.append((due + TERM_MS / 3000, link))
                self.beats += 1
                self.beat(link)
            self.read()

    def cost(self, pids: list[list[int]], seconds: int) -> tuple[float, list[float]]:
        """Heartbeats in a second, and which part of a core the programs need meanwhile."""
        self.go_on(time.monotonic() + TERM_MS / 1000)
        before, start, beats = [sum(map(common.cpu_seconds, each)) for each in pids], time.monotonic(), self.beats
        self.go_on(start + seconds)
        took = time.monotonic() - start
        return (self.beats - beats) / took, [100 * (sum(map(common.cpu_seconds, each)) - old) / took for each, old in zip(pids, before)]


class Holders(Beating):
    def __init__(self) -> None:
        super().__init__()
        self.crowd = Crowd()
        self.leading = self.lost = 0

    def add(self, agent: common.Agent, election: str) -> None:
        link = self.crowd.add(agent.grpc_port)
        link.open("Hold", hold(election, "a", TERM_MS), last=False)
        self.due.append((time.monotonic() + TERM_MS / 3000, link))

    def beat(self, link: Link) -> None:
        link.send(1, pb.HoldRequest(heartbeat=self.beats).SerializeToString())

    def read(self) -> None:
        for message in self.crowd.read(0.001):
            action = pb.HoldResponse.FromString(message).action
            self.leading += (action == "elected") - (action == "lost")
            self.lost += action == "lost"


class Echoes(Beating):
    """The same messages to echo.c."""

    def __init__(self) -> None:
        super().__init__()
        self.poll = select.epoll()
        self.sockets: dict[int, socket.socket] = {}

    def add(self, port: int, at: float) -> None:
        link = socket.create_connection(("127.0.0.1", port))
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sockets[link.fileno()] = link
        self.poll.register(link, select.EPOLLIN)
        self.due.append((at, link))

    def beat(self, link: socket.socket) -> None:
        link.send(bytes(50))

    def read(self) -> None:
        for number, _ in self.poll.poll(0.001, 1024):
            self.sockets[number].recv(4096)


def is_open(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def echo_cost(seconds: int) -> float:
    ports, echoes = [common.free_port() for _ in range(2)], Echoes()
    servers = [subprocess.Popen([common.BUILD / "bench" / "echo", str(port)]) for port in ports]
    try:
        common.wait_for(lambda: all(is_open(port) for port in ports), "echo.c")
        start = time.monotonic() + 3
        for number in range(HOLDERS):
            echoes.add(ports[number % 2], start + number * TERM_MS / 3000 / HOLDERS)
        return echoes.cost([[server.pid for server in servers]], seconds)[1][0]
    finally:
        for server in servers:
            server.kill()
            server.wait()
        for link in echoes.sockets.values():
            link.close()


def bench_holders(agents: Agents, servers: list[Server], seconds: int) -> None:
    holders, start = Holders(), time.monotonic()
    for number in range(HOLDERS):
        holders.go_on(start + number * TERM_MS / 3000 / HOLDERS)  # so that heartbeats are spread evenly
        holders.add(agents[number % len(agents)], f"held-{number}")
    beats, (agents_used, servers_used) = holders.cost([[agent.pid for agent in agents], [server.process.pid for server in servers]], seconds)
    print(f"{holders.leading} of {HOLDERS} lead with terms of {TERM_MS // 1000} s, {beats:.0f} heartbeats/s, {holders.lost} lost: "
          f"two agents {agents_used:.1f} % of a core, three Redis servers {servers_used:.1f} %", flush=True)
    common.report_limit("agent CPU", agents_used, 20, "% of a core")
    holders.crowd.close()
    echo = echo_cost(seconds)
    print(f"    {agents_used / echo:.1f} times what two bare loops need that read and answer as many messages: {echo:.1f} %", flush=True)


def bench(make_agent: Callable[..., common.Agent], options: argparse.Namespace, tmp: str) -> None:
    runs = options.live_runs
    servers: list[Server] = []
    head = f"{'ms until the next one leads, or until all know':60} {'runs':>6} {'p50':>9} {'p99':>9} {'longest':>9}"
    try:
        for _ in range(3):
            servers.append(Server(pathlib.Path(tmp) / f"live-redis-{len(servers)}").start())
        redis = {"DRIVER": "redis", "REDIS_URLS": ",".join(server.url for server in servers)}
        stores = {
            "embedded": [make_agent("live-embedded", EMBEDDED_PATH=pathlib.Path(tmp) / "live")],
            "Redis": [make_agent(f"live-redis-agent-{i}", **redis) for i in range(2)],
        }
        print(head)
        for store, agents in stores.items():
            row(f"{store}: closed", closed(agents, runs))
            row(f"{store}: resigned", resigned(agents, runs))
            row(f"{store}: killed, fast_release", killed_fast(agents, runs))
            row(f"{store}: killed, from the end of its validity", killed_slow(agents, runs))
        for store, agents in stores.items():
            observed(store, agents, runs, 0)
            observed(store, agents, max(1, runs // 10), QUIET_S)
        bench_holders(stores["Redis"], servers, 3 * TERM_MS // 1000)
        for agents in stores.values():
            for agent in agents:
                agent.stop()
        bench_memory(make_agent)
    finally:
        for server in servers:
            server.stop()
