"""The deployments that the benchmarks compare, behind one interface. All servers use their default settings unless noted."""
import abc
import contextlib
import functools
import importlib
import pathlib
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import Any, Self

import grpc

from common import BUILD, Agent, free_port, redis_server, wait_for, with_children
from harness import proto
from harness.postgres import PASSWORD, Postgres

LONG_TERM_S = 3600
RENEWED_TERM_S = 15  # as in renew_load.c
TIMEOUT_S = 60.0

pb: Any = proto.load()[0]
Resign = Callable[[], object]


class Deployment(contextlib.ExitStack, abc.ABC):
    """Runs its processes while it is entered. A `server` is an index into `ports`."""

    title: str
    product: str  # as renew_load names it

    def __init__(self) -> None:
        super().__init__()
        self.ports: list[int] = []

    def __enter__(self) -> Self:
        try:
            self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="election-bench-")))
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def connect(self, ports: list[int]) -> None:
        self.ports = ports
        self.channels = [self.enter_context(grpc.insecure_channel(f"127.0.0.1:{port}")) for port in ports]

    def call(self, server: int, method: str, request: Any, timeout: float = TIMEOUT_S) -> bytes:
        message = request.SerializeToString() if request else b""
        return self.channels[server].unary_unary(method)(message, timeout=timeout, wait_for_ready=True)

    @abc.abstractmethod
    def start(self) -> None:
        """Starts the processes and calls connect()."""

    @abc.abstractmethod
    def campaign(self, server: int, election: str, candidate: str, term_s: int, timeout: float = TIMEOUT_S) -> Resign:
        """Waits on the server until the candidate is elected, or raises grpc.RpcError. Returns the function that resigns."""

    @abc.abstractmethod
    def leases(self, connections: int, each: int) -> list[tuple[int, list[str]]]:
        """Acquires leases for one run of renew_load. Returns the port and the leases of each connection."""

    def prepare_writer(self, number: int) -> None:
        """Acquires the lease that this client of write_load needs."""
        self.campaign(0, f"feed-{number}", "a", LONG_TERM_S)

    @abc.abstractmethod
    def pids(self) -> list[int]:
        """All server processes."""

    def prepare_failure(self) -> tuple[int, Callable[[], object]]:
        """Returns a server that will survive, and the function that kills the process whose loss is worst."""
        raise NotImplementedError(f"{self.title} does not tolerate a failure")


class Agents(Deployment):
    product = "agent"

    def __init__(self, build: pathlib.Path = BUILD, count: int = 2, threads: int | None = 1) -> None:
        super().__init__()
        self.build, self.count, self.threads = build, count, threads
        self.agents: list[Agent] = []
        self.settings: dict[str, str | None] = {}

    def start_agents(self, store: str) -> None:
        self.store = store
        for i in range(self.count):
            agent = Agent(self.directory / f"agent-{i}", DRIVER=None, STORE=store, THREADS=self.threads, GRPC_MAX_CONNECTION_AGE="1h", **self.settings)
            agent.program = str(self.build.resolve() / "election-agent")
            self.callback(agent.stop)
            self.agents.append(agent.start())
        self.connect([agent.grpc_port for agent in self.agents])

    def campaign(self, server: int, election: str, candidate: str, term_s: int, timeout: float = TIMEOUT_S) -> Resign:
        service = "/grpc.election_agent.v1.Election/"
        request = pb.CampaignRequest(election=election, candidate=candidate, term=term_s * 1000, wait=int(TIMEOUT_S * 1000))
        result = pb.CampaignResult.FromString(self.call(server, service + "Campaign", request, timeout))
        if not result.elected:
            raise SystemExit(f"{self.title}: candidate {candidate} was not elected in {election}")
        return lambda: self.call(server, service + "Resign", pb.ResignRequest(election=election, leader=candidate, token=result.token))

    def leases(self, connections: int, each: int) -> list[tuple[int, list[str]]]:
        """The connections are spread over the agents."""
        plan = []
        for i in range(connections):
            names = [f"renew-{each}-{i}-{n}" for n in range(each)]
            for name in names:
                self.campaign(i % self.count, name, "a", RENEWED_TERM_S)
            plan.append((self.ports[i % self.count], names))
        return plan

    def pids(self) -> list[int]:
        return [agent.pid for agent in self.agents]


class OnEmbedded(Agents):
    title = "1 agent, embedded store"

    def __init__(self, build: pathlib.Path = BUILD, sync: str | None = None) -> None:
        super().__init__(build, count=1)
        self.settings = {"EMBEDDED_SYNC": sync}

    def start(self) -> None:
        self.start_agents("embedded")


class OnRedis(Agents):
    """The servers have the shipped settings, so they sync every write."""

    title = "2 agents, 3 Redis servers"
    OPTIONS: tuple[str, ...] = ()

    def start(self) -> None:
        self.servers = [redis_server(self.directory / f"redis-{i}", *self.OPTIONS) for i in range(3)]
        for server in self.servers:
            self.callback(server.stop)
            server.start()
        self.start_agents(",".join(server.url for server in self.servers))

    def pids(self) -> list[int]:
        return super().pids() + [server.process.pid for server in self.servers]

    def prepare_failure(self) -> tuple[int, Callable[[], object]]:
        return 0, self.servers[0].kill


class OnRedisEverysec(OnRedis):
    title = "The same with `appendfsync everysec`"
    OPTIONS = ("--appendfsync", "everysec")


class Arloliu(OnRedis):
    """One process of arloliu/election-agent. It listens on all addresses, so start it only in a network namespace."""

    def __init__(self, program: pathlib.Path) -> None:
        super().__init__(count=1)
        self.program = program

    def start_agents(self, store: str) -> None:
        agent = Agent(self.directory / "agent", ENV=None, DRIVER=None, REDIS_URLS=store)
        agent.program = str(self.program.resolve())
        self.callback(agent.kill)
        self.agents.append(agent.start())


class OnPostgres(Agents):
    """Every commit is flushed to disk on the primary and on the standby."""

    title = "2 agents, PostgreSQL with a synchronous standby"
    # PostgreSQL's defaults, where the test harness has others.
    SETTINGS = {"fsync": "on", "shared_buffers": "128MB", "min_wal_size": "80MB", "max_wal_size": "1GB"}

    def start(self) -> None:
        self.primary = self.enter_context(Postgres(**self.SETTINGS, synchronous_standby_names="*"))
        self.primary.tool("pg_resetwal", "--wal-segsize=16", "data")
        self.standby = self.enter_context(Postgres(self.primary.start(), **self.SETTINGS)).start()
        wait_for(lambda: self.primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync", "the standby")
        self.start_agents(self.url())

    def url(self) -> str:
        return f"postgres://app:{PASSWORD}@127.0.0.1:{self.primary.port},127.0.0.1:{self.standby.port}/app"

    def pids(self) -> list[int]:
        return super().pids() + with_children(self.primary.pid) + with_children(self.standby.pid)

    def prepare_failure(self) -> tuple[int, Callable[[], object]]:
        """The standby is promoted immediately. A failover manager would first need time to detect the failure."""
        def fail_over() -> None:
            self.primary.shut_down(signal.SIGQUIT)  # like a crash, but it also ends the child processes
            self.standby.sql("SELECT pg_promote()")
        return 0, fail_over


class OnPostgresWithoutHoldoff(OnPostgres):
    title = "The same, without a hold-off"

    def start_agents(self, store: str) -> None:
        """Creates the epoch table as logged, because altering it would start a hold-off of LONG_TERM_S."""
        script = subprocess.check_output([self.build / "electctl", "store", "schema", "app"], text=True, timeout=TIMEOUT_S)
        self.primary.sql(script.replace("UNLOGGED ", ""), user="app")
        super().start_agents(store)


@functools.cache
def etcd_messages() -> Any:
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["protoc", f"-I{pathlib.Path(__file__).parent}", f"--python_out={directory}", "etcd.proto"], check=True, timeout=60)
        sys.path.append(directory)
        return importlib.import_module("etcd_pb2")


class Etcd(Deployment):
    title = "3 etcd members"
    product = "etcd"

    def __init__(self, program: str = "etcd", count: int = 3) -> None:
        super().__init__()
        self.program, self.count = program, count

    def start(self) -> None:
        self.pb = etcd_messages()
        ports = [free_port() for _ in range(self.count)]
        peers = [f"http://127.0.0.1:{free_port()}" for _ in ports]
        cluster = ",".join(f"m{i}={peer}" for i, peer in enumerate(peers))
        self.members: list[subprocess.Popen[bytes]] = []
        for i, (port, peer) in enumerate(zip(ports, peers)):
            url = f"http://127.0.0.1:{port}"
            member = subprocess.Popen(
                [self.program, "--name", f"m{i}", "--data-dir", self.directory / f"m{i}", "--initial-cluster", cluster,
                 "--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            self.members.append(self.enter_context(member))
            self.callback(member.kill)
        self.connect(ports)
        for server in range(self.count):
            self.grant(server, LONG_TERM_S)  # waits until the member serves requests

    def grant(self, server: int, ttl_s: int, timeout: float = TIMEOUT_S) -> int:
        response = self.call(server, "/etcdserverpb.Lease/LeaseGrant", self.pb.LeaseGrantRequest(ttl=ttl_s), timeout)
        return self.pb.LeaseGrantResponse.FromString(response).id

    def prepare_writer(self, number: int) -> None:
        self.call(0, "/etcdserverpb.Lease/LeaseGrant", self.pb.LeaseGrantRequest(ttl=LONG_TERM_S, id=number))

    def raft_leader(self) -> int:
        statuses = [self.pb.StatusResponse.FromString(self.call(server, "/etcdserverpb.Maintenance/Status", None)) for server in range(self.count)]
        return [status.header.member_id for status in statuses].index(statuses[0].leader)

    def campaign(self, server: int, election: str, candidate: str, term_s: int, timeout: float = TIMEOUT_S) -> Resign:
        request = self.pb.CampaignRequest(name=election, lease=self.grant(server, term_s, timeout), value=candidate)
        leader = self.pb.CampaignResponse.FromString(self.call(server, "/v3electionpb.Election/Campaign", request, timeout)).leader
        return lambda: self.call(server, "/v3electionpb.Election/Resign", self.pb.ResignRequest(leader=leader))

    def leases(self, connections: int, each: int) -> list[tuple[int, list[str]]]:
        """All connections go to the Raft leader. That is etcd's best case, because a follower forwards each renewal to it."""
        server = self.raft_leader()
        return [(self.ports[server], [str(self.grant(server, LONG_TERM_S)) for _ in range(each)]) for _ in range(connections)]

    def pids(self) -> list[int]:
        return [member.pid for member in self.members]

    def prepare_failure(self) -> tuple[int, Callable[[], object]]:
        server = self.raft_leader()
        return (server + 1) % 3, self.members[server].kill


def renewal_rate(deployment: Deployment, plan: list[tuple[int, list[str]]], seconds: float) -> float:
    """Renewals per second over gRPC, for the result of Deployment.leases()."""
    lines = "".join(f"{port} {' '.join(leases)}\n" for port, leases in plan)
    return float(subprocess.check_output([BUILD / "bench/renew_load", deployment.product, str(seconds)], input=lines, text=True,
                                         timeout=seconds + TIMEOUT_S))
