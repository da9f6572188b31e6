"""The store and the agents, which the clients of both builds share."""

import contextlib
import pathlib
import subprocess
import sys
import threading
from collections.abc import Iterator

from harness.agent import Agent
from harness.faulty_link import FaultyLink
from harness.ports import free_port
from harness.program import Program, wait_for
from harness.redis import Server
from survival.paths import AGENTS, SECURE, STORELESS

SECURE_CORES = 0.1


class Deployment:
    """The agents reach one Redis server through links. An outage closes their connections and loses no data."""

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.directory, self.ca_file = directory, directory / "tls.crt"
        # The manual's sizing assumes an RSA key, whose handshake costs more than that of the tests' keys.
        subprocess.run(
            "openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=agent -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt".split(),
            cwd=directory,
            check=True,
            capture_output=True,
            timeout=60,
        )
        redis = Server(directory / "redis").start()
        stack.callback(redis.stop)
        self.link, self.storeless_link = FaultyLink(redis), FaultyLink(redis)
        stack.callback(self.link.stop)
        stack.callback(self.storeless_link.stop)
        self.agents = {name: self.new_agent(name, self.link) for name in AGENTS}
        self.agents[STORELESS] = self.new_agent(STORELESS, self.storeless_link)
        self.agents[SECURE] = secure = self.new_agent(
            SECURE,
            self.link,
            TLS_CERT=self.ca_file,
            TLS_KEY=directory / "tls.key",
            ADMIN_PORT=free_port(),
            ADMIN_TLS="false",
        )
        self.secure_url, secure.http_port = f"https://127.0.0.1:{secure.http_port}", secure.settings["ADMIN_PORT"]
        for agent in self.agents.values():
            agent.spawn()
            stack.callback(agent.kill)
        self.restore()
        wait_for(
            lambda: (
                self.agents["a"].json("POST", "/election/first", {"candidate": "a", "term": 1000})[1].get("elected")
            ),
            "the end of the hold-off",
            30,
        )

    def new_agent(self, name: str, link: FaultyLink, **settings: object) -> Agent:
        return Agent(self.directory / name, DRIVER="redis", REDIS_URLS=link.url, **settings)

    def restore(self) -> None:
        for link in self.link, self.storeless_link:
            link.heal()
        for name, agent in self.agents.items():
            agent.wait_for(agent.ready, f"the agent {name} to be ready")
            agent.log.clear()

    @contextlib.contextmanager
    def outage(self, seconds: float) -> Iterator[None]:
        """The outage begins on entry. The agent STORELESS stays without its store until the exit."""
        timer = threading.Timer(seconds, self.link.heal)
        self.storeless_link.partition()
        if seconds:
            self.link.partition()
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            self.storeless_link.heal()

    @contextlib.contextmanager
    def cpu_limit(self) -> Iterator[None]:
        agent = self.agents[SECURE]
        limiter = Program().run(
            sys.executable, "-S", pathlib.Path(__file__).with_name("cpu_limit.py"), agent.pid, SECURE_CORES
        )
        try:
            yield
            assert limiter.running(), f"the CPU limit has failed:\n{limiter.final_output()}"
        finally:
            limiter.kill()
            agent.go_on()
