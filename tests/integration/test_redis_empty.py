"""A monitor or a command that only reads leaves the key layout of an empty Redis to the application."""
from collections.abc import Callable

import pytest

from harness.agent import Agent
from harness.electctl import NO, Electctl
from harness.program import BUILD, Program
from harness.redis import Server
from harness.redis_setup import make_cluster, servers  # noqa: F401
from harness.rest_calls import campaign
from test_store_commands import LONG, MISSING, events

Agents = Callable[..., Agent]
Servers = Callable[..., list[Server]]


@pytest.mark.parametrize("topology", ["single", *(pytest.param(t, marks=pytest.mark.thorough) for t in ("quorum", "sharding", "cluster"))])
def test_readers_wait_for_the_layout(agents: Agents, servers: Servers, request: pytest.FixtureRequest, topology: str) -> None:  # noqa: F811
    nodes = make_cluster(servers) if topology == "cluster" else servers({"single": 1, "quorum": 3, "sharding": 2}[topology])
    url, mode = (",".join(node.url for node in nodes), "single") if topology == "quorum" else (nodes[0].url, topology)
    url += f"?addr=127.0.0.1:{nodes[1].port}" if mode == "sharding" else ""
    flags = "--store", url, "--redis-mode", mode
    monitor = agents("monitor", STORE=url, REDIS_MODE=mode, METRIC_REQUIRED_ELECTIONS="job").as_monitor().start()
    monitor.wait_for(lambda: "store is empty" in monitor.output and monitor.metric("election_agent_has_leader") == 0, "the vacancy")
    assert monitor.metric("election_agent_store_node_state", state="up")
    watch = Program().run(BUILD / "electctl", "watch", "job", "-o", "json", *flags)
    request.addfinalizer(watch.kill)
    watch.wait_for(lambda: "vacant" in events(watch), "the snapshot")
    for command in "elect leaders", "elect info job":
        status, out, err = Electctl().run(*command.split(), *flags)
        assert status == NO and MISSING in out + err
    assert not any(node.call("DBSIZE") for node in nodes)

    agent = agents(DRIVER=None, STORE=url, REDIS_MODE=mode, REDIS_KEY_LAYOUT="kind").start()
    agent.wait_for(lambda: campaign(agent, "job", "ann", LONG)[1].get("elected"), "the election", 30)
    monitor.wait_for(lambda: monitor.metric("election_agent_has_leader") == 1, "the leader", 30)
    watch.wait_for(lambda: {"leads ann", "elected ann"} & set(events(watch)), "the leader", 30)


@pytest.mark.thorough
def test_monitor_reports_an_outage_of_an_empty_redis(agents: Agents, servers: Servers) -> None:  # noqa: F811
    [node] = servers(1)
    monitor = agents(STORE=node.url).as_monitor().start()
    for fail, recover in (node.kill, node.start), (node.pause, node.go_on):
        fail()
        monitor.wait_for(lambda: not monitor.ready() and "store is unavailable" in monitor.output, "the outage", 30)
        recover()
        monitor.wait_for(monitor.ready, "the recovery", 30)
    assert node.call("DBSIZE") == 0
