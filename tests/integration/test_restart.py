"""Restarts that nobody notices: sockets that outlive the agent, as systemd keeps them, and what the agent tells systemd."""
import fcntl
import json
import os
import pathlib
import signal
import socket
import subprocess
import threading
import time

import grpc
import pytest
import requests

from harness import js, proto
from harness.agent import Agent, free_port, wait_for
from harness.program import BUILD


RESTARTS = int(os.environ.get("EA_TEST_RESTARTS", 3))


class Kept(Agent):
    """An agent whose sockets are kept by this process."""

    def __init__(self, directory, sockets=None, **settings):
        super().__init__(directory, **settings)
        self.sockets = sockets or []
        for port in dict.fromkeys((self.grpc_port, self.http_port)) if not sockets else ():
            kept = socket.socket()
            kept.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            kept.bind(("127.0.0.1", port))
            kept.listen(1000)
            self.sockets.append(kept)

    def spawn(self, *args):
        # Out of the way first: bash gives them the numbers from 3 on.
        away = [fcntl.fcntl(kept.fileno(), fcntl.F_DUPFD, 50) for kept in self.sockets]
        places = " ".join(f"{3 + i}<&{fd}" for i, fd in enumerate(away))
        closed = " ".join(f"{fd}<&-" for fd in away)
        try:
            return self.run("bash", "-c", f'exec {places} {closed}; LISTEN_FDS={len(away)} LISTEN_PID=$$ exec "$@"', "bash", BUILD / self.program,
                            *self.args, *args, cwd=self.directory, env={**self.environment(), "PATH": os.environ["PATH"]}, pass_fds=away)
        finally:
            for fd in away:
                os.close(fd)

    def restart(self):
        self.stop()
        self.start()

    def close(self):
        self.stop()
        for kept in self.sockets:
            kept.close()


@pytest.fixture
def kept(tmp_path):
    made = []

    def make(**settings):
        made.append(Kept(tmp_path / f"kept-{len(made)}", **settings))
        return made[-1]

    yield make
    for agent in made:
        agent.close()


class Steady:
    """Clients that ask without a pause, each in its own way, until `stop`: how many calls each made, and what failed."""

    def __init__(self, agent):
        self.agent = agent
        self.over = threading.Event()
        self.calls = {}
        self.failures = []
        self.pb, self.stubs = proto.load()
        self.threads = [threading.Thread(target=self.loop, args=way) for way in
                        (("grpcio", self.grpcio), ("requests, one session", self.session), ("requests, new connections", self.fresh),
                         ("curl", self.curl))]
        self.node = None
        if js.has_packages():
            self.node = subprocess.Popen(["node", js.MODULES.parent / "steady.mjs", proto.API, agent.grpc_target], stdin=subprocess.PIPE,
                                         stdout=subprocess.PIPE, text=True)
        for thread in self.threads:
            thread.start()
        assert self.node is None or self.node.stdout.readline() == "begins\n"

    def loop(self, name, way):
        ask = way()
        next(ask)
        self.calls[name] = 0
        while not self.over.is_set():
            try:
                next(ask)
            except Exception as error:  # noqa: BLE001 - every failure counts
                self.failures.append(f"{name}: {error}")
                ask = way()
                next(ask)
            self.calls[name] += 1

    def grpcio(self):
        """The leader, who extends: its tenure must stay the same."""
        with grpc.insecure_channel(self.agent.grpc_target) as channel:
            election = self.stubs.ElectionStub(channel)
            token = election.Campaign(self.pb.CampaignRequest(election="job", candidate="a", term=20000), timeout=30).token
            yield
            while True:
                answer = election.ExtendElectedTerm(self.pb.ExtendElectedTermRequest(election="job", leader="a", term=20000, token=token), timeout=30)
                assert answer.value and answer.token == token
                yield

    def session(self):
        with requests.Session() as session:
            yield
            while True:
                assert session.post(f"{self.agent.url}/election/other", json={"candidate": "b", "term": 20000}, timeout=30).json()["elected"]
                yield

    def fresh(self):
        yield
        while True:
            assert requests.get(f"{self.agent.url}/livez", timeout=30).status_code == 200
            yield

    def curl(self):
        yield
        while True:
            subprocess.run(["curl", "-sSf", "--max-time", "30", f"{self.agent.url}/livez"], check=True, capture_output=True)
            yield

    def stop(self):
        self.over.set()
        for thread in self.threads:
            thread.join()
        if self.node:
            told = json.loads(self.node.communicate("")[0])
            self.calls["grpc-js"] = told["calls"]
            self.failures += [f"grpc-js: {failure}" for failure in told["failures"]]


@pytest.mark.thorough
def test_no_call_fails_and_no_leader_is_lost_while_an_agent_is_replaced(kept):
    agent = kept(THREADS=2).start()
    steady = Steady(agent)
    try:
        for _ in range(RESTARTS):
            before = dict(steady.calls)
            wait_for(lambda: len(steady.calls) == 4 and all(n > before.get(name, 0) + 10 for name, n in steady.calls.items()), "calls", 30)  # noqa: B023
            agent.restart()
        time.sleep(0.5)  # the first moments after it, too
    finally:
        steady.stop()
    print(steady.calls)
    assert not steady.failures
    assert all(calls > 5 for calls in steady.calls.values()), steady.calls


@pytest.mark.thorough
def test_where_agents_share_a_store_the_new_one_comes_before_the_old_one_goes(kept, redis, tmp_path, monkeypatch):
    shared = {"DRIVER": "redis", "REDIS_URLS": f"redis://127.0.0.1:{redis.port}", "THREADS": 2}
    agent = kept(**shared).start()
    steady = Steady(agent)
    try:
        for restart in range(RESTARTS):
            systemd = Systemd(tmp_path / str(restart))
            monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / str(restart)))
            fresh = kept(sockets=agent.sockets, GRPC_PORT=agent.grpc_port, HTTP_PORT=agent.http_port, **shared).spawn()
            assert systemd.hear() == "READY=1"
            agent.stop()
            agent = fresh
        time.sleep(0.5)
    finally:
        steady.stop()
    assert not steady.failures


class Systemd:
    """The other end of sd_notify(3)."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(str(path))
        self.socket.settimeout(20)

    def hear(self):
        return self.socket.recv(1000).decode().split("\n")[0]


def test_systemd_hears_what_the_agent_does(agents, tmp_path, monkeypatch):
    systemd = Systemd(tmp_path / "notify")
    monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
    agent = agents(THREADS=2).start()
    assert systemd.hear() == "READY=1"
    agent.process.send_signal(signal.SIGHUP)
    assert [systemd.hear(), systemd.hear()] == ["RELOADING=1", "READY=1"]
    agent.process.send_signal(signal.SIGTERM)
    assert systemd.hear() == "STOPPING=1"


def test_the_watchdog_hears_while_every_loop_runs(agents, tmp_path, monkeypatch):
    systemd = Systemd(tmp_path / "notify")
    monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
    monkeypatch.setenv("WATCHDOG_USEC", "400000")
    agents(THREADS=2).start()
    assert sorted(systemd.hear() for _ in range(4)) == ["READY=1", *3 * ["WATCHDOG=1"]]


def test_a_socket_that_nobody_asked_for_ends_the_start(kept):
    agent = kept()
    agent.settings["HTTP_PORT"] = free_port()
    agent.spawn()
    assert agent.process.wait(20) == 78
    agent.reader.join()
    assert any(f"port {agent.http_port} was passed" in line for line in agent.log)
    agent.process = None


def test_connections_that_wait_for_an_agent_are_answered_when_it_comes(kept):
    agent = kept()
    with socket.create_connection(("127.0.0.1", agent.http_port), timeout=30) as early:
        early.sendall(b"GET /livez HTTP/1.1\r\nhost: x\r\n\r\n")
        agent.start()
        assert early.recv(1000).startswith(b"HTTP/1.1 200")
    assert pathlib.Path(f"/proc/{agent.pid}/fd/3").exists()


def test_several_sockets_may_share_a_port(kept):
    port, hosts = free_port(), ("127.0.0.1", "127.0.0.2")
    agent = kept(sockets=[socket.create_server((host, port)) for host in hosts], HTTP_PORT=port, THREADS=2).start()
    for host in hosts:
        assert requests.get(f"http://{host}:{port}/livez", timeout=30).status_code == 200
    agent.stop()
    assert [event["bind"] for event in agent.events() if event["message"] == "listening"] == [",".join(hosts)]
    assert not any("overrides bind" in line or "without authentication" in line for line in agent.log)


@pytest.mark.parametrize("tokens", [None, "/dev/null"])
def test_a_socket_that_exposes_the_agent_causes_warnings(kept, tokens):
    port = free_port()
    agent = kept(sockets=[socket.create_server(("0.0.0.0", port))], HTTP_PORT=port, GRPC_PORT=port, AUTH_TOKENS_FILE=tokens).start()
    agent.stop()
    log = "".join(agent.log)
    assert "overrides bind" in log and '"bind":"0.0.0.0"' in log
    assert ("without authentication" in log) == (tokens is None)
