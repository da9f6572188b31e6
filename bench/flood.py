"""What a caller that floods and 5,000 slow connections cost everybody else.

    bench/run.py --only flood

The others ask some thousand times a second on four connections, alone, and then beside the crowd, in turn. A tenth of the slow
connections drips a request that never ends and comes back when it is closed, the rest is silent, or has asked and does not read. The
flood is as fast as one processor makes it, by requests in a row on each of 50 connections (HTTP/1.1) or 100 at a time on each of ten
(gRPC), with and without `limits.caller_rate`. The agent has a processor of its own, as it would have if the load came from elsewhere;
`no cpu` is how long its threads could run and had none. As root, the bench goes before the machine's other programs, and the others' before those
that make the load, so that their delays are the agent's.
"""
import argparse
import contextlib
import os
import pathlib
import selectors
import socket
import statistics
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator

import common

SLOW = 5000
RATE = 1000

# Others: some requests every millisecond.
OTHERS_LUA = """
wrk.headers["Authorization"] = "Bearer {token}"
delay = function() return 1 end
done = function(summary, latency, requests)
    local e = summary.errors
    io.write(string.format("RESULT %d %d %d %d %d\\n", summary.requests, latency:percentile(50), latency:percentile(99), latency.max,
        e.status + e.read + e.write + e.timeout + e.connect))
end
"""

FLOOD_LUA = """
wrk.headers["Authorization"] = "Bearer {token}"
local many
init = function() many = string.rep(wrk.format("GET", "/election/bench"), 100) end
request = function() return many end
"""


class Crowd(threading.Thread):
    """Slow connections, until it is stopped."""

    def __init__(self, port: int, token: str) -> None:
        super().__init__(daemon=True)
        self.port = port
        self.head = f"GET /metrics HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {token}\r\n".encode()
        self.selector = selectors.DefaultSelector()
        self.over = False
        self.silent = [self.connect(b"" if i % 2 else self.head + b"\r\n") for i in range(SLOW * 9 // 10)]
        for _ in range(SLOW // 10):
            self.drip()
        self.start()

    def connect(self, words: bytes) -> socket.socket:
        s = socket.create_connection(("127.0.0.1", self.port))
        s.sendall(words)
        return s

    def drip(self) -> None:
        self.selector.register(self.connect(self.head), selectors.EVENT_READ)

    def run(self) -> None:
        while not self.over:
            for key, _ in self.selector.select(0.1):
                s = key.fileobj
                assert isinstance(s, socket.socket)
                self.selector.unregister(s)
                s.close()
                self.drip()

    def stop(self) -> None:
        self.over = True
        self.join()
        for s in [*self.silent, *(key.fileobj for key in self.selector.get_map().values())]:
            assert isinstance(s, socket.socket)
            s.close()


def part(agent: common.Agent) -> None:
    """The first processor is the agent's; this program, and what it starts from now on, has the others."""
    first, *rest = sorted(os.sched_getaffinity(agent.pid))
    for thread in pathlib.Path(f"/proc/{agent.pid}/task").iterdir():
        os.sched_setaffinity(int(thread.name), {first})
    if rest:
        os.sched_setaffinity(0, rest)


def waited_for_cpu(pid: int) -> float:
    return sum(int((task / "schedstat").read_text().split()[1]) for task in pathlib.Path(f"/proc/{pid}/task").iterdir()) / 1e6


def others(agent: common.Agent, token: str, seconds: int, tmp: str) -> dict[str, float]:
    script = pathlib.Path(tmp) / "others.lua"
    script.write_text(OTHERS_LUA.format(token=token))
    before = waited_for_cpu(agent.pid)
    first = ["chrt", "--fifo", "1"] if os.geteuid() == 0 else []
    out = subprocess.run([*first, "wrk", "-t1", "-c4", f"-d{seconds}s", "-s", str(script), f"{agent.url}/election/bench"], check=True, capture_output=True,
                         text=True).stdout
    n, p50, p99, longest, errors = map(int, out.partition("RESULT ")[2].split())
    if errors:
        raise SystemExit(f"{errors} requests of others failed")
    return {"rate": n / seconds, "p50": p50 / 1000, "p99": p99 / 1000, "max": longest / 1000, "waited": waited_for_cpu(agent.pid) - before}


def flood_http(agent: common.Agent, token: str, tmp: str) -> list[str]:
    script = pathlib.Path(tmp) / "flood.lua"
    script.write_text(FLOOD_LUA.format(token=token))
    return ["wrk", "-t1", "-c50", "-d600s", "-s", str(script), agent.url]


def flood_grpc(agent: common.Agent, token: str, tmp: str) -> list[str]:
    message = pathlib.Path(tmp) / "flood.bin"
    message.write_bytes(b"\0\0\0\0\x07\x0a\x05bench")
    return ["h2load", "-t1", "-c10", "-m100", "-D600", "-d", str(message), "-H", "content-type: application/grpc", "-H", "te: trailers", "-H",
            f"authorization: Bearer {token}", f"http://127.0.0.1:{agent.grpc_port}/grpc.election_agent.v1.Election/GetLeader"]


def row(name: str, results: list[dict[str, float]], alone: float | None = None) -> float:
    middle = {key: statistics.median(r[key] for r in results) for key in results[0]}
    ratio = f" {middle['p99'] / alone:8.2f}" if alone else ""
    print(f"{name:44} {middle['rate']:9.0f} {middle['p50']:8.3f} {middle['p99']:8.3f} {middle['max']:8.2f} {middle['waited']:8.1f}{ratio}", flush=True)
    return middle["p99"]


def compare(agent: common.Agent, tokens: list[str], name: str, flood: Callable[[common.Agent, str, str], list[str]],
            options: argparse.Namespace, tmp: str) -> None:
    alone, beside = [], []
    for _ in range(options.rounds):
        alone.append(others(agent, tokens[0], options.seconds, tmp))
        crowd = Crowd(agent.http_port, tokens[1])
        load = subprocess.Popen(["nice", "-n", "10", *flood(agent, tokens[2], tmp)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        time.sleep(1)
        try:
            beside.append(others(agent, tokens[0], options.seconds, tmp))
        finally:
            load.kill()
            load.wait()
            crowd.stop()
        time.sleep(1)
    row(f"{name}: others alone", alone)
    row(f"{name}: beside the crowd", beside, statistics.median(r["p99"] for r in alone))


def new_token(rules: pathlib.Path) -> str:
    made = subprocess.run([common.BUILD / "election-agent", "--new-token", "candidate", "*"], check=True, capture_output=True, text=True)
    with rules.open("a") as file:
        file.write(made.stdout)
    return made.stderr.strip()


@contextlib.contextmanager
def before_other_programs() -> Iterator[None]:
    """The kernel keeps that for the whole session: unless it is taken back, whatever this shell starts later starves the rest of the machine."""
    group = pathlib.Path("/proc/self/autogroup")
    with contextlib.ExitStack() as undo:
        with contextlib.suppress(OSError):
            nice = group.read_text().rpartition(" ")[2] or "0"
            group.write_text("-20")
            undo.callback(group.write_text, nice)
        yield


@before_other_programs()
def bench(make_agent: Callable[..., common.Agent], options: argparse.Namespace, tmp: str) -> None:
    rules = pathlib.Path(tmp) / "tokens"
    tokens = [new_token(rules) for _ in range(3)]
    print(f"{'delays of others':44} {'req/s':>9} {'p50 ms':>8} {'p99 ms':>8} {'max ms':>8} {'no cpu':>8} {'p99, x':>8}")
    cases: list[tuple[str, dict[str, int]]] = [("no limit", {}), (f"caller_rate {20 * RATE}", {"LIMIT_CALLER_RATE": 20 * RATE}), (f"caller_rate {4 * RATE}", {"LIMIT_CALLER_RATE": 4 * RATE})]
    for words, settings in cases:
        agent = make_agent(f"flood-{len(words)}", AUTH_TOKENS_FILE=rules, **settings)
        body = b'{"candidate":"a","term":3600000}'
        urllib.request.urlopen(urllib.request.Request(f"{agent.url}/election/bench", body, {"Authorization": f"Bearer {tokens[0]}"})).close()
        everywhere = os.sched_getaffinity(0)
        part(agent)
        for way, flood in (("HTTP/1.1", flood_http), ("gRPC", flood_grpc)):
            compare(agent, tokens, f"{way}, {words}", flood, options, tmp)
        agent.stop()
        os.sched_setaffinity(0, everywhere)
