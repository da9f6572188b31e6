"""The fixtures `bare_rig` and `pki`. A conftest.py imports them, together with `idle_adapters`."""
import collections
import contextlib
import functools
import hashlib
import itertools
import json
import os
import signal
import time

import pytest

from fault_proxy import FaultProxy, violations
from harness import certificates, sdk
from harness.agent import Agent, free_port, wait_for
from harness.program import Program, set_idle
from harness.redis import Server
from relay import Relay
from scenario import fake_clock


class Rig:
    """Owns the processes of a test, and checks the invariants that every scenario shares."""

    PATH = "/election/default/job"

    def __init__(self, directory, idle=None):
        """`idle` maps a command to the adapter processes that earlier tests have left for reuse."""
        self.idle = collections.defaultdict(list) if idle is None else idle
        self.language = None
        self.rival_tokens = set()  # of the leases that the rival has not resigned
        self.directory = directory
        self.command = None
        self.headers = {}
        self.journal = directory / "journal"
        self.journal.touch()
        self.stale_writes_allowed = 0
        self.adapters, self.servers, self.programs, self.relays = [], [], [], []
        self.began = time.monotonic()

    def new_agent(self, **settings):
        self.servers.append(Agent(self.directory / f"agent-{len(self.servers)}", **{"DRIVER": "memory", **settings}))
        return self.servers[-1]

    @functools.cached_property
    def agent(self):
        return self.new_agent().start()

    @functools.cached_property
    def proxy(self):
        return FaultProxy(self.agent)

    def cluster(self, size):
        """Starts agents that share a Redis server."""
        redis = Server(self.directory / "redis").start()
        self.servers.append(redis)
        agents = [self.new_agent(DRIVER="redis", REDIS_URLS=redis.url).start() for _ in range(size)]
        self.agent = agents[-1]
        return agents

    def secure_agent(self, pki, **settings):
        """Starts an agent with TLS, and returns its URL."""
        port = free_port()
        agent = self.new_agent(TLS_CERT=pki / "server.crt", TLS_KEY=pki / "server.key", ADMIN_PORT=port, ADMIN_TLS="false", **settings)
        url, agent.http_port = f"https://localhost:{agent.http_port}", port
        agent.start()
        return url

    def relay(self, *ports, **options):
        self.relays.append(Relay(*ports, **options))
        return self.relays[-1]

    def tokens_file(self, **rules):
        """Writes the agent's token file. Each keyword is a bearer token, and its value is the rule."""
        fresh = self.directory / "tokens.new"
        fresh.write_text("".join(f"{hashlib.sha256(token.encode()).hexdigest()} {rule}\n" for token, rule in rules.items()))
        return fresh.rename(self.directory / "tokens")

    def candidate(self, *endpoints, command=None, **options):
        """Starts an adapter. The default term is so long that waiting for it to expire fails the test."""
        if "endpoints" not in options:
            options["endpoints"] = ",".join(getattr(one, "url", one) for one in endpoints or [self.proxy])
        command = tuple(command or self.command)
        options = {"election": "job", "term": 600000, "journal": self.journal, **options}
        if command == self.own_command():
            options = {**fake_clock(self.language), **options}
        if self.idle[command] and not options.keys() & {"env", "resolve"}:
            self.adapters.append(self.idle[command].pop().reuse(**options))
        else:
            self.adapters.append(sdk.Adapter(command, **options))
        return self.adapters[-1]

    def own_command(self):
        return self.language and tuple(sdk.adapter_command(self.language))

    def leader(self, *endpoints, **options):
        adapter = self.candidate(*endpoints, **options)
        adapter.token = adapter.expect("started")["token"]
        return adapter

    def spawn(self, *command, cwd=None, **variables):
        self.programs.append(Program().run(*command, cwd=cwd or self.directory, env=sdk.environment(**variables), start_new_session=True))
        return self.programs[-1]

    def lease(self):
        status, _, body = self.agent.http("GET", self.PATH, headers=self.headers)
        assert status in (200, 404), body
        return json.loads(body) if status == 200 else None

    def rival_wins(self, name="rival"):
        """Campaigns as the driver itself, and writes to the journal as soon as it is elected."""
        body = self.agent.json("POST", self.PATH, {"candidate": name, "term": 600000, "wait": 30000, "exclusive": name != "rival"})[1]
        assert body["elected"]
        self.rival_tokens.add(int(body["token"]))
        with self.journal.open("a") as journal:
            journal.write(body["token"] + "\n")

    def rival_resigns(self, name="rival"):
        assert self.agent.json("DELETE", self.PATH, {"leader": name})[0] == 200
        self.rival_tokens.discard(max(self.rival_tokens, default=None))

    def renews(self, adapter):
        """Makes the adapter's next renewal due, and waits until it has succeeded."""
        before = adapter.query()["remaining"]
        term = adapter.options["term"] or 15000
        step = max(0, int(before - 0.65 * term))  # the agent grants 99% of the term, and a renewal is due after a third
        adapter.advance(step)

        def renewed():
            time.sleep(0.02)
            remaining = adapter.query()["remaining"]
            assert remaining > 0, adapter.output
            return remaining > before - step + 20  # more than the resolution of any clock

        wait_for(renewed, "a renewal")

    def keeps_leading(self, adapter):
        self.renews(adapter)
        assert adapter.query()["leader"] and not adapter.all("canceled"), adapter.output
        assert int(self.lease()["token"]) == adapter.token

    def check_resignations(self):
        """No client may end the rival's lease, or a lease whose work is running."""
        self.agent.go_on()
        status, _, body = self.agent.http("GET", "/elections/default/job", headers=self.headers)
        events = json.loads(body).get("events", []) if status == 200 else []
        resigned = {int(event["token"]) for event in events if event["action"] == "resigned"}
        assert not resigned & self.rival_tokens, "a client ended the rival's lease"

        def working():
            return {call["token"] for adapter in self.adapters for call in adapter.all("started", "stopped")[-1:] if call["event"] == "started"}

        wait_for(lambda: not resigned & working(), "the end of work whose lease was resigned; a client may have ended another's lease")

    def check(self):
        assert len(sdk.stale_writes(self.journal)) <= self.stale_writes_allowed, "two leaders worked at the same time"
        for adapter in self.adapters:
            adapter.check_callbacks()
            assert adapter.running() and "Exception in thread" not in adapter.output, adapter.output
        if "agent" in vars(self) and self.agent.running():
            self.check_resignations()
        if "proxy" in vars(self):
            assert list(violations(list(self.proxy.requests))) == []
            assert len(self.proxy.requests) <= 25 + 10 * (time.monotonic() - self.began), "requests are sent without backoff"

    def retire(self, adapter):
        """Ends the adapter's scenario, and keeps its process for another one if possible."""
        self.adapters.remove(adapter)
        if self.language != "go" and adapter.command == self.own_command() and len(self.idle[adapter.command]) < 2 and adapter.reset():
            self.idle[adapter.command].append(adapter)
            set_idle(adapter.process)
        else:
            adapter.kill()

    def stop(self):
        for program in self.programs:
            if program.running():
                os.killpg(program.pid, signal.SIGKILL)
        if "proxy" in vars(self):
            self.proxy.kill()
        for relay in self.relays:
            relay.close()
        for adapter in list(self.adapters):
            self.retire(adapter)
        for program in self.programs:
            program.kill()
        with contextlib.ExitStack() as stack:
            for server in self.servers:
                stack.callback(server.stop)


@pytest.fixture(scope="session")
def idle_adapters():
    idle = collections.defaultdict(list)
    yield idle
    for adapter in itertools.chain(*idle.values()):
        adapter.kill()


@pytest.fixture
def bare_rig(tmp_path, idle_adapters):
    rig = Rig(tmp_path, idle_adapters)
    yield rig
    rig.stop()


@pytest.fixture(scope="session")
def pki(tmp_path_factory):
    home = certificates.make(tmp_path_factory.mktemp("pki"), "DNS:localhost,DNS:agents.test")
    sdk.execute("openssl", "pkcs12", "-export", "-in", "worker.crt", "-inkey", "worker.key", "-passout", "pass:test", "-out", "worker.p12", cwd=home)
    return home
