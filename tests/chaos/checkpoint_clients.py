"""The leaders, the operator and the delayed requests of checkpoints.py."""
import collections
import contextlib
import dataclasses
import http.client
import itertools
import json
import math
import os
import pathlib
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from checkpoint_history import Read, Write
from fault_proxy import Exchange, forward
from harness import sdk
from harness.agent import Agent
from harness.program import BUILD, Program

LED = ("led-0", "led-1", "led-2")
COMMANDS = ("set", "delete", "export", "import")
COMMAND_LIMIT_S = 20  # then it is killed
SHORT_WAITS = ("--term=2s", "--drain=3s")
DELAYED_SHARE = 0.15


@dataclasses.dataclass
class History:
    writes: list[Write] = dataclasses.field(default_factory=list)
    reads: list[Read] = dataclasses.field(default_factory=list)
    counts: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    log: list[str] = dataclasses.field(default_factory=list)

    def note(self, text: str) -> None:
        self.log.append(f"{time.monotonic():.3f} {text}")


class LateWrites:
    """A fault for FaultProxy. It responds to some writes like a gateway that has timed out, and delivers them after another value."""

    def __init__(self, history: History, agents: Sequence[Agent], rng: random.Random) -> None:
        self.history, self.agents, self.rng = history, agents, rng
        self.lock = threading.Lock()
        self.held: dict[str, list[bytes]] = collections.defaultdict(list)

    def __call__(self, exchange: Exchange) -> None:
        if exchange.command != "PUT" or not exchange.path.endswith("/checkpoint"):
            forward(exchange)
        elif self.rng.random() < DELAYED_SHARE:
            with self.lock:
                self.held[exchange.path].append(exchange.body)
            exchange.respond(504, b"")
        else:
            response = exchange.fetch()
            self.deliver(exchange.path, json.loads(exchange.body)["value"])
            exchange.respond(*response)

    def deliver(self, path: str, current: str) -> None:
        with self.lock:
            due = [body for body in self.held[path] if json.loads(body)["value"] != current]
            self.held[path] = [body for body in self.held[path] if body not in due]
        for body in due:
            with contextlib.suppress(OSError, http.client.HTTPException):
                if self.rng.choice(self.agents).http("PUT", path, body, timeout=1)[0] == 200:
                    self.history.counts["late write"] += 1


class Leader(Program):
    name = "a leader"

    def __init__(self, history: History, urls: Sequence[str]) -> None:
        super().__init__()
        self.history, self.urls = history, urls
        self.pending: dict[str, Write] = {}

    def start(self) -> None:
        self.run(sys.executable, "-B", pathlib.Path(__file__).with_name("checkpoint_leader.py"), ",".join(self.urls), *LED,
                 stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, env={**os.environ, "PYTHONPATH": str(sdk.library("python"))})
        self.require_running()

    def hear(self, line: str) -> None:
        event, election, value, begin, end = json.loads(line)
        if event == "read":
            self.history.reads.append(Read(election, value, begin, end, "a leader"))
        elif event == "began":
            self.pending[value] = Write(election, value, begin, end, False, "a leader")
        else:
            self.history.writes.append(self.pending.pop(value)._replace(end=end, is_acknowledged=event == "stored"))
            self.history.counts[f"write {event}"] += 1

    def crash(self) -> None:
        self.kill()
        self.process.stdin.close()
        self.history.writes += [write._replace(end=time.monotonic()) for write in self.pending.values()]
        self.pending.clear()


class Operator:
    """Runs one command at a time. `destinations` has the options that select an agent or the store."""

    def __init__(self, history: History, destinations: Sequence[str], rng: random.Random) -> None:
        self.history, self.destinations, self.rng = history, destinations, rng
        self.numbers = itertools.count()
        self.vacant = [self.new_name("vacant") for _ in range(2)]
        self.elections = [*LED, *self.vacant]
        self.backups: list[list[dict[str, Any]]] = []
        self.fault: Callable[[subprocess.Popen[str]], None] | None = None  # until it has hit a command
        self.durations: dict[str, float] = {}  # of each command's last success
        self.is_stopping = False

    def new_name(self, prefix: str) -> str:
        return f"{prefix}-{next(self.numbers)}"

    def work(self) -> None:
        commands = [self.set_value, self.set_value, self.delete, self.restore]
        for command in itertools.chain.from_iterable(self.rng.sample(commands, len(commands)) for _ in itertools.count()):
            if self.is_stopping:
                return
            command(self.rng.choice(self.destinations))
            self.export(self.rng.choice(self.destinations))  # immediately, while a cache can be stale

    def inject(self, process: subprocess.Popen[str], delay: float) -> None:
        if fault := self.fault:
            time.sleep(delay)
            if process.returncode is None:
                fault(process)
                self.fault = None

    def run(self, command: str, destination: str, *arguments: str, stdin: str = "") -> tuple[int, Any, float, float]:
        """Returns the status, the parsed output of a success, and the times at which the command began and ended."""
        words = ["checkpoints", "list" if command == "export" else command, *arguments, destination, "--output=json"]
        begin = time.monotonic()
        with subprocess.Popen([BUILD / "electctl", *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as process:
            injection = threading.Thread(target=self.inject, args=[process, self.rng.random() * min(1, self.durations.get(command, 0))])
            injection.start()
            try:
                output, errors = process.communicate(stdin, COMMAND_LIMIT_S)
            except subprocess.TimeoutExpired:
                process.kill()
                output, errors = process.communicate()
            end = time.monotonic()
            injection.join()
        if process.returncode == 0:
            self.durations[command] = end - begin
        self.history.note(f"{' '.join(words)} {stdin} began at {begin:.3f}: status {process.returncode} {output.strip()} {errors.strip()}")
        assert process.returncode >= 0 or process.returncode == -signal.SIGKILL, self.history.log[-1]
        self.history.counts[f"{command} {'succeeded' if process.returncode == 0 else 'failed'}"] += 1
        return process.returncode, json.loads(output) if process.returncode == 0 else None, begin, end

    def set_value(self, destination: str) -> None:
        election, value = self.rng.choice([*LED, *self.vacant]), self.new_name("set")
        status, result, begin, end = self.run("set", destination, election, value, *SHORT_WAITS)
        self.history.writes.append(Write(election, value, begin, end, status == 0, "set"))
        if status == 0:
            self.history.reads.append(Read(election, result["previous"] or None, begin, end, "set"))

    def delete(self, destination: str) -> None:
        election = self.rng.choice(self.vacant)
        status, result, begin, end = self.run("delete", destination, election)
        if status == 0:
            self.history.writes.append(Write(election, None, begin, end, True, "delete"))
            self.history.reads.append(Read(election, result["checkpoints"][0]["value"], begin, end, "delete"))
        elif status != 1:  # which reports that nothing was deleted
            # An agent takes the lease for a deletion itself, so nothing fences a late request. That would excuse later losses here.
            self.history.writes.append(Write(election, None, begin, math.inf, False, "delete"))
            self.elections.append(self.new_name("vacant"))
            self.vacant[self.vacant.index(election)] = self.elections[-1]

    def export(self, destination: str) -> bool:
        status, result, begin, end = self.run("export", destination)
        if status == 0:
            rows = result["checkpoints"]
            values = {row["election"]: row["value"] for row in rows}
            self.history.reads += [Read(election, values.get(election), begin, end, "export") for election in self.elections]
            self.backups += [rows] if rows else []
        return status == 0

    def restore(self, destination: str) -> None:
        if not self.backups:
            return
        backup = self.rng.choice(self.backups[-3:])
        rows = self.rng.sample(backup, min(3, len(backup)))
        status, _, begin, end = self.run("import", destination, "-", "--replace", *SHORT_WAITS, stdin=json.dumps({"checkpoints": rows}))
        self.history.writes += [Write(row["election"], row["value"], begin, end, status == 0, "import") for row in rows]
