"""Agents on each store for linearizability.py and checkpoints.py, with a proxy on every link."""
import contextlib
import itertools
import json
import pathlib
import random
import signal
import time
import types
from collections.abc import Iterator, Sequence

import apiserver
import cluster
from harness.agent import Agent, wait_for
from harness.postgres import PgBouncer, Postgres
from harness.redis import Server
from nodes import Nodes, delete_data
from run import Links
from weather import AGENTS, Weather


class Deployment:
    """A subclass starts the servers and creates the agents. `cleanup` stops both."""

    model = "linearizable"
    term_s = 30  # a history is shorter than one term, and should span a restart
    store_url = ""  # for electctl, if it can use the store directly

    def __init__(self, directory: pathlib.Path, cleanup: contextlib.ExitStack) -> None:
        self.directory, self.cleanup = directory, cleanup
        self.agents: list[Agent] = []
        self.set_up()
        for agent in self.agents:
            cleanup.callback(agent.check)
            cleanup.callback(agent.spawn().kill)
        self.wait_until_ready()

    def set_up(self) -> None:
        raise NotImplementedError

    def restart_store(self, rng: random.Random, seconds: float) -> None:
        """Stops a server for that time."""
        raise NotImplementedError

    def crash_store(self, rng: random.Random, seconds: float) -> None:
        """Like restart_store(), but never with a clean shutdown."""
        self.restart_store(rng, seconds)

    def server_pids(self, rng: random.Random) -> list[int]:
        """Returns the processes of one server."""
        raise NotImplementedError

    def restart_agent(self, rng: random.Random, seconds: float) -> None:
        agent = rng.choice(self.agents)
        agent.kill()
        agent.check()
        time.sleep(seconds)
        agent.spawn()

    def add_proxies(self, ports: Sequence[int]) -> list[list[int]]:
        """Returns, for each agent, the ports that lead to `ports`."""
        self.proxy = Links(ports)
        self.cleanup.callback(self.proxy.stop)
        self.links = [(source, target) for source in range(AGENTS) for target in range(len(ports))]
        return self.proxy.ports

    def add_agent(self, **settings: object) -> None:
        self.agents.append(Agent(self.directory / f"agent-{len(self.agents)}", THREADS=2, **settings))

    def wait_until_ready(self) -> None:
        for agent in self.agents:
            agent.wait_for(agent.ready, "the agent to be ready", 30)

    def urls(self) -> Iterator[str]:
        return (agent.url for agent in self.agents)


class Embedded(Deployment):
    """The only agent is also the store, so the proxies are between it and the clients."""

    def set_up(self) -> None:
        self.add_agent(DRIVER="embedded")
        self.add_proxies([self.agents[0].http_port])

    def restart_store(self, rng: random.Random, seconds: float) -> None:
        self.restart_agent(rng, seconds)

    def server_pids(self, rng: random.Random) -> list[int]:
        return [self.agents[0].pid]

    def urls(self) -> Iterator[str]:
        return (f"http://127.0.0.1:{port}" for port, in self.proxy.ports)


class PostgreSQL(Deployment):
    def set_up(self) -> None:
        self.server = self.cleanup.enter_context(Postgres()).start()
        entry = self.start_entry()
        self.store_url = entry.url()
        for port, in self.add_proxies([entry.port]):
            self.add_agent(DRIVER=None, STORE=entry.url().replace(f":{entry.port}/", f":{port}/"))

    def start_entry(self) -> Postgres | PgBouncer:
        """Returns the server that clients connect to."""
        return self.server

    def restart_store(self, rng: random.Random, seconds: float) -> None:
        self.server.shut_down()
        time.sleep(seconds)
        self.server.start()

    def crash_store(self, rng: random.Random, seconds: float) -> None:
        self.server.shut_down(signal.SIGQUIT)
        time.sleep(seconds)
        self.server.start()

    def server_pids(self, rng: random.Random) -> list[int]:
        sessions = self.server.sql("SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid()")
        return [self.server.pid, *map(int, sessions.split())]


class PooledPostgreSQL(PostgreSQL):
    def start_entry(self) -> Postgres | PgBouncer:
        pooler: PgBouncer = self.cleanup.enter_context(PgBouncer(self.server)).start()
        return pooler


class Kubernetes(Deployment):
    def set_up(self) -> None:
        self.cluster = cluster.Cluster(self.directory / "cluster")
        self.cleanup.callback(self.cluster.close)
        self.cluster.start()
        self.restarts = itertools.cycle([self.cluster.etcd, self.cluster.api])  # a short round omits the slower one
        for port, in self.add_proxies([self.cluster.port]):
            config = self.directory / f"{port}.kubeconfig"
            config.write_text(json.dumps(apiserver.kubeconfig(types.SimpleNamespace(url=f"https://127.0.0.1:{port}"), cluster.ADMIN, self.cluster.ca)))
            self.add_agent(DRIVER="kubernetes", KUBE_IN_CLUSTER="false", KUBE_CONFIG=config)

    def restart_store(self, rng: random.Random, seconds: float) -> None:
        server = next(self.restarts)
        server.end()
        time.sleep(seconds)
        server.start()
        server.wait_for(lambda: self.cluster.ready() or time.sleep(0.2), "the API server to be ready", 60)

    def server_pids(self, rng: random.Random) -> list[int]:
        return [rng.choice([self.cluster.etcd, self.cluster.api]).pid]


class Redis(Deployment):
    model = "redis"
    term_s = 4  # a restarted server can wait for one term

    def set_up(self) -> None:
        self.server = Server(self.directory / "redis", "--appendonly", "yes", "--appendfsync", "always")
        self.start_servers([self.server])

    def start_servers(self, servers: list[Server]) -> None:
        self.servers = servers
        self.store_url = ",".join(server.url for server in servers)
        for server in servers:
            self.cleanup.callback(server.stop)
            server.start()
        for ports in self.add_proxies([server.port for server in servers]):
            self.add_agent(DRIVER="redis", REDIS_URLS=",".join(f"redis://127.0.0.1:{port}" for port in ports), REDIS_OPERATION_TIMEOUT="1s")

    def restart_store(self, rng: random.Random, seconds: float) -> None:
        self.server.kill()
        time.sleep(seconds)
        self.server.start()

    def server_pids(self, rng: random.Random) -> list[int]:
        return [rng.choice(self.servers).process.pid]


class RedisQuorum(Redis):
    model = "redis-quorum"

    def set_up(self) -> None:
        self.nodes = Nodes(self.directory, "ela", Weather())
        self.start_servers(self.nodes.servers)

    def wait_until_ready(self) -> None:
        super().wait_until_ready()
        wait_for(lambda: all(map(self.nodes.readmitted, self.nodes.servers)), "every server to be part of the quorum", 60)

    def restart_store(self, rng: random.Random, seconds: float) -> None:
        server = rng.choice(self.nodes.servers)
        server.kill()
        if rng.random() < 0.5:
            delete_data(server)
        time.sleep(seconds)
        server.start()


STORES = {"embedded": Embedded, "postgresql": PostgreSQL, "kubernetes": Kubernetes, "redis": Redis, "redis-quorum": RedisQuorum}
