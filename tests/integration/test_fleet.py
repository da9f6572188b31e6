"""The steady-state cost of a fleet, counted in store operations and bytes. bench/fleet.py measures its CPU time."""
import contextlib
import http.client
import json
import re
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness.agent import Agent
from harness.clock import Clock
from harness.postgres import Postgres
from harness.program import wait_for
from harness.redis import Server
from harness.redis_setup import PATIENT, all_count, make_cluster, managed, on, is_in_quorum, servers  # noqa: F401
from harness.replicated import Sentinel, sentinel_url
from harness.rest_calls import campaign, leader_of, resign, says

TERM = 60000
LEADERS = 240

Counter = Callable[[], int]


def info(server: Server, field: str) -> int:
    return sum(map(int, re.findall(rf"^{field}(\d+)", server.call("INFO", "all"), re.M)))


class Fleet:
    """Leaders with a connection each. `batches` counts script calls on Redis, and commits on PostgreSQL."""

    def __init__(self, agent: Agent, batches: Counter, stack: contextlib.ExitStack) -> None:
        self.agent, self.batches = agent, batches
        self.tokens = [campaign(agent, f"e{i}", "a", TERM)[1]["token"] for i in range(LEADERS)]
        self.connections = [http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=30) for _ in self.tokens]
        for connection in self.connections:
            stack.callback(connection.close)

    def renew(self, after_each: Callable[[int], object]) -> set[int]:
        """Sends routine renewals one by one without waiting for the responses, and returns their statuses."""
        for i, (connection, token) in enumerate(zip(self.connections, self.tokens)):
            body = json.dumps({"leader": "a", "term": TERM, "token": token, "routine": True})
            connection.request("PATCH", f"/election/e{i}", body, {"Content-Type": "application/json"})
            after_each(i)
        responses = [connection.getresponse() for connection in self.connections]
        assert all(response.read() for response in responses)
        return {response.status for response in responses}


@pytest.fixture(params=["redis", pytest.param("postgres", marks=pytest.mark.thorough)])
def fleet(request: pytest.FixtureRequest, agents: Any, servers: Any) -> Iterator[Fleet]:  # noqa: F811
    with contextlib.ExitStack() as stack:
        if request.param == "redis":
            nodes = servers(3)
            yield Fleet(agents(**on(nodes, THREADS=1, **PATIENT)).start(), lambda: info(nodes[0], "cmdstat_evalsha:calls="), stack)
        else:
            database = stack.enter_context(Postgres()).start()
            agent = agents(DRIVER=None, STORE=database.url(), THREADS=1).start()
            yield Fleet(agent, lambda: int(database.sql("SELECT pg_snapshot_xmax(pg_current_snapshot())")), stack)


def test_routine_renewals_share_batches_and_never_revive_a_lease(fleet: Fleet) -> None:
    assert fleet.renew(lambda _: None) == {200}  # makes the agent busy
    before = fleet.batches()
    assert fleet.renew(lambda _: time.sleep(0.003)) == {200}
    assert 0 < fleet.batches() - before <= LEADERS / 2

    def overtake(i: int) -> None:
        assert resign(fleet.agent, f"e{i}", "a", token=fleet.tokens[i])[0] == 200

    fleet.renew(lambda _: None)
    assert 404 in fleet.renew(overtake)
    assert not any(leader_of(fleet.agent, f"e{i}") for i in range(LEADERS))


@pytest.mark.parametrize("topology", ["quorum", *(pytest.param(name, marks=pytest.mark.thorough) for name in ("single", "sentinel", "sharding", "cluster"))])
def test_an_idle_agent_sends_little_to_redis(clock: Clock, agents: Any, servers: Any, managed: Any, tmp_path: Any, topology: str) -> None:  # noqa: F811
    nodes = make_cluster(servers) if topology == "cluster" else servers({"quorum": 3, "sharding": 2}.get(topology, 1))
    if topology == "sentinel":
        settings = on([sentinel_url(managed(Sentinel(tmp_path / "sentinel", nodes[0])).start())])
    elif topology in ("sharding", "cluster"):
        settings = on([f"{nodes[0].url}?addr=127.0.0.1:{nodes[1].port}"], REDIS_MODE=topology)
    else:
        settings = on(nodes)
    agent = agents(**settings | PATIENT, THREADS=1).start(clock=clock)
    clock.wait_for(lambda: campaign(agent, "job", "a", TERM)[1].get("elected"), "a leader")
    clock.advance(3)
    for node in nodes:  # the polls must load their script again, and only once
        node.call("SCRIPT", "FLUSH")
    clock.wait_for(lambda: any(info(node, "number_of_cached_scripts:") > 10 for node in nodes), "the scripts")
    clock.advance(3)
    began, before = clock.monotonic(), [info(node, "total_net_input_bytes:") for node in nodes]
    clock.advance(20)
    rates = [(info(node, "total_net_input_bytes:") - start) / (clock.monotonic() - began) for node, start in zip(nodes, before)]
    assert max(rates) < 3000 and leader_of(agent, "job") == "a"


def test_a_server_that_denies_eval_does_not_rejoin_the_quorum(clock: Clock, agents: Any, servers: Any) -> None:  # noqa: F811
    """Polls use EVALSHA, but rollbacks need EVAL."""
    nodes = servers(3)
    agent = agents(**on(nodes, **PATIENT)).start(clock=clock)
    all_count(agent, nodes)
    nodes[0].call("ACL", "SETUSER", "default", "-eval")
    nodes[0].call("CLIENT", "KILL", "TYPE", "normal")
    clock.wait_for(lambda: says(agent, "node rejects commands", "NOPERM"), "the warning")
    clock.advance(3)
    assert not is_in_quorum(agent, nodes[0])
    nodes[0].call("ACL", "SETUSER", "default", "+eval")
    clock.wait_for(lambda: is_in_quorum(agent, nodes[0]), "the node to rejoin")


def test_redis_records_a_waiting_candidate_once_in_ten_seconds(clock: Clock, agents: Any, servers: Any) -> None:  # noqa: F811
    """Both the lost campaign and the scheduler report the candidate."""
    [node] = servers()
    agent = agents(**on([node], THREADS=1, **PATIENT)).start(clock=clock)
    assert campaign(agent, "job", "a", TERM)[1]["elected"]
    began, before = clock.monotonic(), info(node, "cmdstat_zadd:calls=")
    assert not clock.call(campaign, agent, "job", "b", TERM, wait=8000)[1]["elected"]
    assert 1 <= info(node, "cmdstat_zadd:calls=") - before <= 1 + (clock.monotonic() - began) // 10


@pytest.mark.parametrize("topology", ["quorum", pytest.param("cluster", marks=pytest.mark.thorough)])
def test_a_repeated_waiting_call_writes_no_lease_key_on_redis(clock: Clock, agents: Any, servers: Any, topology: str) -> None:  # noqa: F811
    nodes = make_cluster(servers) if topology == "cluster" else servers(3)
    settings = on([f"{nodes[0].url}?addr=127.0.0.1:{nodes[1].port}"], REDIS_MODE=topology) if topology == "cluster" else on(nodes)
    agent = agents(**settings | PATIENT, THREADS=1).start(clock=clock)
    clock.wait_for(lambda: campaign(agent, "job", "a", TERM)[1].get("elected"), "a leader")
    clock.advance(11)  # the first waiters of an agent campaign more often

    def lost_campaigns() -> int:
        before = sum(info(node, "cmdstat_set:calls=") for node in nodes)
        assert campaign(agent, "job", "b", TERM, wait=20, waited=5000)[1]["leader"] == "a"
        return sum(info(node, "cmdstat_set:calls=") for node in nodes) - before

    assert lost_campaigns() > 0
    wait_for(lambda: lost_campaigns() == 0, "a call that follows the last one within 250 ms")
    assert resign(agent, "job", "a")[0] == 200
    assert campaign(agent, "job", "b", TERM, wait=TERM, waited=5000)[1]["elected"]
