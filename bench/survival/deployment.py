"""The store and the agents, which the clients of both builds share."""

import contextlib
import pathlib
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

from common import redis_server
from harness.agent import Agent
from harness.faulty_link import FaultyLink
from harness.ports import free_port
from harness.program import Program, wait_for
from survival.paths import AGENTS, SECURE, SILENT, STORELESS, Fault

# The manual's sizing assumes an RSA key, whose handshake costs more than that of the tests' keys.
NEW_CERTIFICATE = (
    "openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=agent -addext subjectAltName=IP:127.0.0.1 "
    "-keyout tls.key -out tls.crt"
)


class SessionAgent(Agent):
    """Linux divides the CPU between sessions, so leaders that start together cannot crowd out this agent."""

    def run(self, *command: object, **options: Any) -> Program:
        return super().run(*command, start_new_session=True, **options)


def heal(link: FaultyLink) -> None:
    """Ends a partition and closes its sockets. HAProxy rejects an inherited listener with too high a descriptor."""
    sockets = list(link.sockets)  # Copied first, so that it has no connection from after the partition.
    was_partitioned = link.target is None
    link.heal()
    if was_partitioned:
        for ended in sockets:
            ended.close()


class Deployment:
    """The agents reach one Redis server through links. No outage loses data."""

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack, secure_cores: float = 1) -> None:
        self.directory, self.ca_file, self.secure_cores = directory, directory / "tls.crt", secure_cores
        subprocess.run(NEW_CERTIFICATE.split(), cwd=directory, check=True, capture_output=True, timeout=60)
        self.redis = redis = redis_server(directory / "redis").start()
        stack.callback(redis.stop)
        self.link, self.storeless_link = FaultyLink(redis), FaultyLink(redis)
        stack.callback(self.link.stop)
        stack.callback(self.storeless_link.stop)
        self.agents = {name: self.new_agent(name, self.link) for name in (*AGENTS, SILENT)}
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
        wait_for(self.can_elect, "the end of the hold-off", 30)

    def can_elect(self) -> bool:
        _, response = self.agents["a"].json("POST", "/election/first", {"candidate": "a", "term": 1000})
        return bool(response.get("elected"))

    def new_agent(self, name: str, link: FaultyLink, **settings: object) -> Agent:
        return SessionAgent(self.directory / name, DRIVER="redis", REDIS_URLS=link.url, **settings)

    def restore(self) -> None:
        for link in self.link, self.storeless_link:
            heal(link)
        for name, agent in self.agents.items():
            agent.wait_for(agent.ready, f"the agent {name} to be ready")
            agent.log.clear()

    def inject(self, fault: Fault) -> Callable[[], None]:
        """Returns the function that ends the fault."""
        if fault is Fault.DISCONNECTED_STORE:
            self.link.partition()
            return lambda: heal(self.link)
        frozen = self.redis if fault is Fault.SILENT_STORE else self.agents[SILENT]
        frozen.pause()
        return frozen.go_on

    @contextlib.contextmanager
    def outage(self, fault: Fault, seconds: float) -> Iterator[None]:
        """The outage begins on entry. The agent STORELESS stays without its store until the exit."""
        with contextlib.ExitStack() as stack:
            self.storeless_link.partition()
            stack.callback(heal, self.storeless_link)
            if seconds:
                end_fault = self.inject(fault)
                stack.callback(end_fault)
                timer = threading.Timer(seconds, end_fault)
                timer.start()
                stack.callback(timer.cancel)
            yield

    @contextlib.contextmanager
    def cpu_limit(self) -> Iterator[None]:
        agent = self.agents[SECURE]
        script = pathlib.Path(__file__).with_name("cpu_limit.py")
        # A limiter that the leaders crowd out would leave the agent stopped.
        limiter = Program().run(sys.executable, "-S", script, agent.pid, self.secure_cores, start_new_session=True)
        try:
            yield
            assert limiter.running(), f"the CPU limit has failed:\n{limiter.final_output()}"
        finally:
            limiter.kill()
            agent.go_on()
