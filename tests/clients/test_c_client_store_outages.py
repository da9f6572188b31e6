"""Store outages behind one address, where a new connection may be worse than the one that a C client already has."""
import contextlib
import dataclasses
import hashlib
import http.client
import os
import pathlib
import socket
from collections.abc import Callable, Iterator

import pytest

from c_clients import CClient
from harness.agent import Agent
from harness.callers import Callers
from harness.clock import STEP_S, Clock, monotonic
from harness.faulty_link import FaultyLink
from harness.ports import free_port, is_listening
from harness.postgres import Postgres
from harness.program import Program
from harness.redis import Server
from harness.replicated import Endpoint
from harness.run import Run
from rig_fixtures import Rig
from test_c_clients import Start, candidate, every_client, stack, until  # noqa: F401

TERM_S = 30

# A failure takes an agent out of service for longer than a term.
NGINX = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{ }}
http {{
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    upstream agents {{ server 127.0.0.1:{0} fail_timeout=1m; server 127.0.0.1:{1} fail_timeout=1m; keepalive 8; }}
    server {{
        listen 127.0.0.1:{port};
        location / {{
            proxy_pass http://agents; proxy_http_version 1.1; proxy_set_header Connection "";
            proxy_read_timeout 1h; proxy_next_upstream error timeout http_503;
        }}
    }}
}}
"""


@dataclasses.dataclass
class Backend:
    port: int


@dataclasses.dataclass
class Renewal:
    port: int
    status: int | None = None  # until the response arrives
    sent: float = dataclasses.field(default_factory=monotonic, compare=False)


class Balancer(Endpoint):
    """A TCP load balancer that records the renewals that pass through it."""

    def __init__(self, port: int) -> None:
        self.renewals: list[Renewal] = []
        self.pending: dict[socket.socket, Renewal] = {}
        super().__init__(Backend(port))
        self.url = f"http://127.0.0.1:{self.port}"

    def switch_to(self, agent: Agent) -> None:
        """Existing connections stay where they are."""
        self.target = Backend(agent.http_port)

    def relay(self, data: bytes, source: socket.socket, sink: socket.socket) -> None:
        if data.startswith(b"PATCH "):
            self.pending[sink] = renewal = Renewal(sink.getpeername()[1])
            self.renewals.append(renewal)
        elif source in self.pending:
            self.pending.pop(source).status = int(data.split()[1])
        sink.sendall(data)

    def statuses(self, since: int) -> list[int]:
        return [renewal.status for renewal in self.renewals[since:] if renewal.status]


@dataclasses.dataclass
class Deployment:
    """Starts servers that last until the end of the test."""

    rig: Rig
    exits: contextlib.ExitStack
    clock: Clock

    def redis(self) -> Server:
        self.rig.servers.append(server := Server(self.rig.directory / f"redis-{len(self.rig.servers)}"))
        return server.start()

    def link(self, store: Server | Postgres) -> FaultyLink:
        self.exits.callback((link := FaultyLink(store)).stop)
        return link

    def agent(self, store_url: str, **settings: object) -> Agent:
        return self.rig.new_agent(DRIVER=None, EMBEDDED_PATH=None, STORE=store_url, **settings).start()

    def balancer(self, port: int) -> Balancer:
        self.exits.callback((balancer := Balancer(port)).stop)
        return balancer

    def nginx(self, *agents: Agent) -> int:
        """Returns the port."""
        port, file = free_port(), self.rig.directory / "nginx.conf"
        file.write_text(NGINX.format(*(agent.http_port for agent in agents), port=port))
        nginx = Program()
        nginx.name = "nginx"
        nginx.run("nginx", "-p", self.rig.directory, "-c", file, env={**os.environ, **self.clock.environment()})
        self.exits.callback(nginx.kill)
        nginx.wait_for(lambda: is_listening(port), "nginx to listen")
        return port


@pytest.fixture
def deployment(bare_rig: Rig, stack: contextlib.ExitStack, clock: Clock) -> Deployment:  # noqa: F811
    return Deployment(bare_rig, stack, clock)


@dataclasses.dataclass
class Leader:
    clock: Clock
    client: CClient
    balancer: Balancer

    def wait_for(self, condition: Callable[[], object], what: str, step: float = STEP_S) -> None:
        until(self.clock, self.client, lambda: self.client.all("canceled") or condition(), what, step)
        assert not self.client.all("canceled"), f"the leader stopped before {what}:\n{self.client.output}"

    def wait_for_failures(self, count: int) -> None:
        since = len(self.balancer.renewals)
        self.wait_for(lambda: sum(status != 200 for status in self.balancer.statuses(since)) >= count, f"{count} failed renewals")

    def wait_for_renewal(self) -> None:
        since = len(self.balancer.renewals)
        self.wait_for(lambda: 200 in self.balancer.statuses(since), "its next successful renewal")


Lead = Callable[[int], Leader]


@pytest.fixture
def lead(candidate: Start, deployment: Deployment, clock: Clock, client: str) -> Lead:  # noqa: F811
    """Starts a client behind a balancer that leads to this port, and waits until it has renewed its lease."""
    def start(port: int) -> Leader:
        balancer = deployment.balancer(port)
        leader = Leader(clock, candidate(client, balancer.url, term_ms=TERM_S * 1000), balancer)
        leader.wait_for(leader.client.works, "the work")
        leader.wait_for_renewal()
        return leader
    return start


@contextlib.contextmanager
def outage(link: FaultyLink) -> Iterator[None]:
    link.partition()
    yield
    link.heal()


@every_client
@pytest.mark.repetition(quick="libelection")
def test_a_leader_renews_on_its_old_connection_while_new_ones_hang(deployment: Deployment, lead: Lead) -> None:
    """A Kubernetes Service sends new connections to the agent of a lost node until that node counts as unready."""
    link = deployment.link(deployment.redis())
    healthy, lost = deployment.agent(link.url), deployment.rig.agent
    leader = lead(healthy.http_port)
    lost.pause()
    leader.balancer.switch_to(lost)
    for _ in range(2):
        with outage(link):
            leader.wait_for_failures(4)
        leader.wait_for_renewal()
    assert {renewal.port for renewal in leader.balancer.renewals} == {healthy.http_port}


@every_client
@pytest.mark.repetition(quick="electctl")
def test_a_store_outage_does_not_make_nginx_drop_every_agent(deployment: Deployment, lead: Lead) -> None:
    """nginx counts status 503 against an agent, so no request of a client may cause it. /readyz would."""
    link = deployment.link(deployment.redis())
    leader = lead(deployment.nginx(deployment.agent(link.url), deployment.agent(link.url)))
    for _ in range(2):
        with outage(link):
            leader.wait_for_failures(3)
        leader.wait_for_renewal()
    assert set(leader.balancer.statuses(0)) == {200, 412}


@pytest.mark.thorough
@every_client
def test_a_leader_does_not_follow_a_balancer_to_a_standby_site(deployment: Deployment, lead: Lead) -> None:
    """The standby agent passes /readyz, so a balancer can fall back to it."""
    link = deployment.link(deployment.redis())
    active, standby = deployment.agent(link.url), deployment.rig.new_agent(NAME="west", DEFAULT_STATE="standby").start()
    leader = lead(active.http_port)
    leader.balancer.switch_to(standby)
    for _ in range(2):
        with outage(link):
            leader.wait_for_failures(3)
        leader.wait_for_renewal()


@pytest.mark.thorough
@every_client
def test_a_leader_stays_at_the_only_agent_that_can_restore_its_lease(deployment: Deployment, lead: Lead) -> None:
    """The database loses the grant. The other agent is ready first, but is in a hold-off."""
    deployment.rig.servers.append(postgres := Postgres())
    link = deployment.link(postgres.start())
    own, other = deployment.agent(postgres.url().replace(f":{postgres.port}/", f":{link.port}/")), deployment.agent(postgres.url())
    backup = postgres.tool("pg_dump", "--clean", postgres.url())
    leader = lead(own.http_port)
    for epoch in 1, 2:
        leader.balancer.switch_to(own)  # until the grant is lost, the other agent works, and the client may move there
        with outage(link):
            postgres.sql(f"BEGIN; SET LOCAL deadlock_timeout = '1min'; LOCK election.ela_records, election.ela_epoch;\n{backup}\nCOMMIT;")
            leader.wait_for(lambda: other.metric("election_agent_store_epoch_changes_total") >= epoch and other.ready(), "the other agent's hold-off")
            leader.balancer.switch_to(other)
            leader.wait_for_failures(3)
        leader.wait_for_renewal()


@pytest.mark.thorough
@every_client
def test_a_leader_leaves_an_agent_without_its_shard_while_another_shard_is_down(deployment: Deployment, lead: Lead) -> None:
    """No agent passes /readyz, although one of them can serve the election."""
    shards = [deployment.redis() for _ in range(2)]
    links = [[deployment.link(shard) for shard in shards] for _ in range(2)]
    agents = [deployment.agent(f"{first.url}?addr=127.0.0.1:{second.port}", REDIS_MODE="sharding") for first, second in links]
    leader = lead(agents[0].http_port)
    [used] = [index for index, shard in enumerate(shards) if shard.call("KEYS", "*tenure*job*")]
    shards[1 - used].kill()
    leader.wait_for(lambda: not any(agent.ready() for agent in agents), "the failure of /readyz")
    for broken, healthy in (0, 1), (1, 0):
        leader.wait_for(lambda: agents[healthy].http("GET", Rig.PATH)[0] == 200, "the other agent's connection to the shard")
        leader.balancer.switch_to(agents[healthy])
        with outage(links[broken][used]):
            leader.wait_for_renewal()
        assert leader.balancer.renewals[-1].port == agents[healthy].http_port


@pytest.mark.thorough
def test_a_job_keeps_its_connection_while_its_token_is_at_the_connection_limit(deployment: Deployment, clock: Clock, tmp_path: pathlib.Path) -> None:
    """A connection above limits.caller_connections serves /readyz and renewals, but cannot record the job's success."""
    limit, callers, redis = 4, Callers(tmp_path / "tokens", team="candidate *"), deployment.redis()
    link = deployment.link(redis)
    own = deployment.agent(link.url, AUTH_TOKENS_FILE=callers.path)
    full = deployment.agent(redis.url, AUTH_TOKENS_FILE=callers.path, LIMIT_CALLER_CONNECTIONS=limit)
    balancer = deployment.balancer(own.http_port)

    def start_job(server: Agent | Balancer) -> Run:
        job = Run(server, "--once-per=7d", command="echo run >> runs; until [ -e finish ]; do sleep 0.1; done", term=f"{TERM_S}s",
                  cwd=tmp_path, env={"ELECTCTL_BEARER": callers.tokens["team"]})
        deployment.exits.callback(job.end)
        return job

    for _ in range(limit):  # event streams, because the agent closes idle connections
        stream = deployment.exits.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", full.http_port)))
        stream.request("GET", Rig.PATH + "/events", headers=callers.header("team"))
        assert deployment.exits.enter_context(stream.getresponse()).status == 200
    job = start_job(balancer)
    until(clock, job, lambda: (tmp_path / "runs").exists() and 200 in balancer.statuses(0), "the run")
    balancer.switch_to(full)
    for _ in range(2):
        since = len(balancer.renewals)
        with outage(link):
            until(clock, job, lambda: len(balancer.statuses(since)) >= 3, "three renewals")
        until(clock, job, lambda: balancer.statuses(since)[-1] == 200, "a successful renewal")
    assert full.http("GET", Rig.PATH, headers=callers.header("team"))[0] == 429
    (tmp_path / "finish").touch()
    statuses = [job.ended_within(4 * TERM_S), start_job(own).ended_within(4 * TERM_S)]
    assert (tmp_path / "runs").read_text() == "run\n" and statuses == [0, 0], job.output


@pytest.mark.thorough
@every_client
@pytest.mark.parametrize("stale_rule", [None, "observer *"], ids=["401", "403"])
def test_a_leader_leaves_the_only_agent_that_rejects_its_token(deployment: Deployment, candidate: Start, clock: Clock, client: str,  # noqa: F811
                                                               stale_rule: str | None, tmp_path: pathlib.Path) -> None:
    """A change of the tokens file has reached only one host."""
    url, token = deployment.redis().url, "ea_secret"

    def write_rule(index: int, rule: str | None) -> pathlib.Path:
        (fresh := tmp_path / "fresh").write_text(f"{hashlib.sha256(token.encode()).hexdigest()} {rule}\n" if rule else "# no callers\n")
        return fresh.rename(tmp_path / f"tokens-{index}")

    def status(agent: Agent) -> int:
        return agent.http("POST", "/election/other", {"candidate": "a", "term": 1000}, {"authorization": f"Bearer {token}"})[0]

    agents = [deployment.agent(url, AUTH_TOKENS_FILE=write_rule(index, "candidate *")) for index in range(2)]
    balancer = deployment.balancer(agents[0].http_port)
    (bearer := tmp_path / "bearer").write_text(token)
    argument = {"libelection": f"token={token}", "electctl": f"--bearer={token}", "sidecar": f"--bearer-file={bearer}"}[client]
    leader = Leader(clock, candidate(client, balancer.url, term_ms=TERM_S * 1000, arguments=[argument]), balancer)
    leader.wait_for(leader.client.works, "the work")
    for stale, current in (0, 1), (1, 0):
        write_rule(current, "candidate *")
        leader.wait_for(lambda: status(agents[current]) == 200, "the other agent to accept the token")
        balancer.switch_to(agents[current])
        write_rule(stale, stale_rule)
        since = len(balancer.renewals)
        leader.wait_for(lambda: Renewal(agents[current].http_port, 200) in balancer.renewals[since:], "a renewal at the other agent")
