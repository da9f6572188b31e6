"""Leaders with default settings.

Each is a process with an election of its own, because a library's elections share connections.
"""

import collections
import concurrent.futures
import itertools
import os
from collections.abc import Sequence

from c_clients import CClient
from harness import sdk
from harness.program import wait_for
from survival.builds import Build
from survival.deployment import Deployment

MIN_AGE_S = 0.6  # A leader needs some time to be elected.
TICKING_CLIENTS = ("libelection", "electctl")  # These renew every 0.5 and 1 s.
elections = (f"election-{number}" for number in itertools.count())


def head_start(client: str, term: int, position: float) -> float:
    """Returns how long before the outage a leader starts.

    At position 0 it is about to renew then, and toward 1 it has just renewed.
    """
    if client in TICKING_CLIENTS:  # The whole seconds only spread the cost of starting them.
        return 2 + int(3 * position) + (0.45 if client == "libelection" else 0.9) * (1 - position)
    # A library draws its interval from 0.3 to 0.33 terms.
    interval = term / 3 - 0.1 if client == "sidecar" else term * 0.3 - 0.05
    return interval - (interval - MIN_AGE_S) * position


class LibraryLeader:
    """Uses the adapter's command `many`, whose work needs no CPU time."""

    def __init__(self, adapter: sdk.Adapter) -> None:
        self.adapter = adapter

    def start(self) -> None:
        self.adapter.send("many 1")

    def ask(self) -> None:
        self.adapter.send("census")

    def has_led_throughout(self) -> bool:
        """Call ask() first. Asking all leaders before reading a response lets them respond at the same time."""
        self.adapter.consumed["census"] = max(1, self.adapter.consumed["census"])  # `many` has reported one
        census = self.adapter.expect("census")
        return census["leading"] == census["calls"] == 1

    def end(self) -> bool:
        """Returns whether the process can serve another round."""
        if self.adapter.reset():
            return True
        self.adapter.kill()
        return False


class CLeader:
    def __init__(self, build: Build, client: str, endpoints: str, term: int, ca_file: os.PathLike[str] | None) -> None:
        self.build, self.client, self.endpoints, self.term, self.ca_file = build, client, endpoints, term, ca_file
        self.program: CClient | None = None
        self.leads = False

    def start(self) -> None:
        option = "ca" if self.client == "libelection" else "--tls-ca"
        self.program = CClient(
            self.client,
            self.endpoints,
            term_ms=1000 * self.term,
            arguments=[f"{option}={self.ca_file}"] if self.ca_file else [],
            election=next(elections),
            program=self.build.commands[self.client][0],
            env=sdk.environment(),
        )

    def ask(self) -> None:
        self.leads = self.program.running() and [event["event"] for event in self.program.events] == ["started"]

    def has_led_throughout(self) -> bool:
        return self.leads

    def end(self) -> bool:
        if self.program:
            self.program.process.kill()
            self.program.process.stdin.close()  # ends the command of electctl
            self.program.ended()
        return False


Leader = LibraryLeader | CLeader


class Leaders:
    """Keeps the libraries' processes between rounds, because they are slow to start."""

    def __init__(self, deployment: Deployment, term: int) -> None:
        self.deployment, self.term = deployment, term
        self.idle: dict[tuple[object, ...], list[sdk.Adapter]] = collections.defaultdict(list)
        self.active: list[Leader] = []

    def create(self, build: Build, client: str, endpoints: str) -> Leader:
        ca_file = self.deployment.ca_file if endpoints.startswith("https:") else None
        if client not in sdk.LANGUAGES:
            self.active.append(CLeader(build, client, endpoints, self.term, ca_file))
            return self.active[-1]
        command = build.commands[client]
        options = {
            "election": next(elections),
            "endpoints": endpoints,
            "term": 1000 * self.term,
            "mode": "none",
            "journal": os.devnull,
            "ca_file": ca_file,
        }
        adapter = self.idle[command].pop().reuse(**options) if self.idle[command] else sdk.Adapter(command, **options)
        adapter.reusable = client != "go"  # It has no `reset`, and starts quickly.
        self.active.append(LibraryLeader(adapter))
        return self.active[-1]

    def prepare(self, wanted: Sequence[tuple[Build, str]]) -> None:
        """Starts the missing processes, and lets each lead once, so that loading its code does not delay the round."""
        counts = collections.Counter(
            (build.commands[client], client) for build, client in wanted if client in sdk.LANGUAGES and client != "go"
        )
        builds = {build.commands[client]: build for build, client in wanted}
        for (command, client), count in counts.items():
            ready, self.idle[command] = self.idle[command], []
            for leader in [
                self.create(builds[command], client, self.deployment.secure_url) for _ in range(count - len(ready))
            ]:
                leader.start()
            for leader in self.active:
                wait_for(
                    lambda: leader.ask() or leader.has_led_throughout(),
                    f"the first leadership of a {client} client",
                    30,
                )
            self.end_round()
            self.idle[command] += ready

    def end_round(self) -> None:
        leaders, self.active = self.active, []
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            for leader, is_reusable in zip(leaders, pool.map(lambda leader: leader.end(), leaders)):
                if is_reusable and isinstance(leader, LibraryLeader):
                    self.idle[leader.adapter.command].append(leader.adapter)

    def close(self) -> None:
        self.end_round()
        for adapter in itertools.chain(*self.idle.values()):
            adapter.kill()
