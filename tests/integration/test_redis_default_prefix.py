"""On Redis, the key prefixes ela and election.ela are separate stores, so omitting the second must not create the first."""
import subprocess
from collections.abc import Callable
from typing import NamedTuple

import pytest

from harness.agent import Agent
from harness.election import Node
from harness.electctl import YES, Electctl
from harness.program import BUILD, Program, wait_for
from harness.redis import Server
from harness.redis_setup import allow, make_cluster, managed, servers  # noqa: F401
from harness.replicated import sentinel_url
from harness.rest_calls import campaign, says
from test_sentinel import sentinels  # noqa: F401

Agents = Callable[..., Agent]
Servers = Callable[..., list[Server]]
REJECTED, LONG = 78, 60000
NOT_CREATED = "store not created"
OTHER = "--key-prefix", "election.ela"


class Deployment(NamedTuple):
    nodes: list[Server]
    url: str
    mode: str = "single"

    def electctl(self, *words: str, **env: str) -> tuple[int, str, str]:
        return Electctl().run("--store", self.url, *words, ELECTCTL_REDIS_MODE=self.mode, **env)

    def run_job(self, *options: str, name: str = "backup", **env: str) -> tuple[int, str, str]:
        return self.electctl("run", *options, "--term", "2s", "--once-per", "7d", name, "--", "echo", "ran", **env)

    def default_keys(self) -> list[str]:
        return [key for node in self.nodes for key in node.call("KEYS", "ela/*")]


@pytest.fixture(params=["single", *(pytest.param(t, marks=pytest.mark.thorough) for t in ("quorum", "sentinel", "sharding", "cluster"))])
def deployment(request: pytest.FixtureRequest, servers: Servers, sentinels: Callable) -> Deployment:  # noqa: F811
    if request.param == "cluster":
        nodes = make_cluster(servers)
        return Deployment(nodes, nodes[1].url, "cluster")  # this seed does not have slot 0
    nodes = servers({"quorum": 3, "sharding": 2}.get(request.param, 1))
    if request.param == "sharding":
        return Deployment(nodes, f"{nodes[0].url}?addr=127.0.0.1:{nodes[1].port}", "sharding")
    return Deployment(nodes, sentinel_url(*sentinels(*nodes * 3)) if request.param == "sentinel" else ",".join(node.url for node in nodes))


@pytest.fixture
def single(servers: Servers) -> Deployment:  # noqa: F811
    """A server with a store under the other prefix."""
    [node] = servers(1)
    deployment = Deployment([node], node.url)
    assert deployment.run_job(*OTHER)[:2] == (YES, "ran\n")
    return deployment


def test_the_default_store_is_not_created_beside_the_other(deployment: Deployment, agents: Agents) -> None:
    assert deployment.run_job(*OTHER)[:2] == (YES, "ran\n")
    status, out, err = deployment.run_job()
    assert (status, out) == (REJECTED, "") and NOT_CREATED in err and "set --key-prefix to election.ela" in err, err
    agent = agents(DRIVER=None, STORE=deployment.url, REDIS_MODE=deployment.mode).spawn()
    agent.wait_for(lambda: says(agent, NOT_CREATED, "set key_prefix to election.ela") and agent.is_listening(), "the error")
    assert not campaign(agent, "job", "a", LONG)[1].get("elected") and not agent.ready()
    assert deployment.default_keys() == []

    assert deployment.run_job(*OTHER)[:2] == (YES, "")
    assert deployment.run_job("--key-prefix", "ela")[:2] == (YES, "ran\n")
    assert deployment.run_job()[:2] == (YES, "")
    agent.wait_for(lambda: campaign(agent, "job", "a", LONG)[1].get("elected"), "the agent to join the new store", 30)


@pytest.mark.parametrize("deployment", ["sharding"], indirect=True)
def test_flat_shards_start_without_the_first(deployment: Deployment) -> None:
    options = "--redis-layout", "flat"
    first, second = deployment.nodes
    for name in "abcdef":
        assert deployment.run_job(*options, name=name)[0] == YES
    name = next(name for name in "abcdef" if second.call("KEYS", f"ela/*/{name}"))
    first.kill()
    status, out, err = deployment.electctl("run", *options, "--term", "2s", name, "--", "echo", "ran")
    assert (status, out) == (YES, "ran\n"), err


@pytest.mark.repetition
def test_no_other_command_creates_the_default_store(single: Deployment, agents: Agents) -> None:
    """Any key of the default store would end the check for all later processes."""
    for command in "elect handover job a 10s", "jobs pause backup --for 1h", "control set-status standby", "checkpoints set feed 1":
        status, _, err = single.electctl(*command.split())
        assert status != YES and (NOT_CREATED in err or "store not found" in err), (command, err)
    for command in "jobs", "elect leaders", "doctor":
        single.electctl(*command.split())
    monitor = agents(STORE=single.url).as_monitor().spawn()
    monitor.wait_for(lambda: says(monitor, "store is empty"), "the monitor's report")
    monitor.stop()
    assert single.default_keys() == []


@pytest.mark.repetition
def test_exec_reports_the_prefix(single: Deployment, request: pytest.FixtureRequest) -> None:
    replica = Program().run(BUILD / "election-agent", "exec", f"--store={single.url}", "--", "cat", stdin=subprocess.PIPE)
    request.addfinalizer(replica.kill)
    replica.wait_for(lambda: NOT_CREATED in replica.output, "the error")
    assert single.default_keys() == []


@pytest.mark.parametrize("source", ["agent", "variable", "libelection"])
@pytest.mark.repetition(quick="agent")
def test_an_explicit_default_prefix_creates_the_store(single: Deployment, agents: Agents, request: pytest.FixtureRequest, source: str) -> None:
    if source == "agent":
        agents(DRIVER=None, STORE=single.url, KEY_PREFIX="ela").start()
    elif source == "variable":
        assert single.run_job(ELECTCTL_KEY_PREFIX="ela")[:2] == (YES, "ran\n")
    else:
        node = Node(single.url, "a", project="ela")
        request.addfinalizer(node.kill)
        node.wait("start")
    assert single.default_keys()


@pytest.mark.thorough
@pytest.mark.parametrize("deployment", ["quorum", "sharding", "cluster"], indirect=True)
def test_an_existing_store_opens_after_its_first_server_has_lost_it(deployment: Deployment) -> None:
    """The other store's processes have already restored their keys."""
    assert deployment.run_job(*OTHER)[0] == YES
    for name in "abcdef":
        assert deployment.run_job("--key-prefix", "ela", name=name)[0] == YES
    first = deployment.nodes[0]
    for key in first.call("KEYS", "ela/*"):
        first.call("DEL", key)
    assert deployment.default_keys()
    status, out, err = deployment.run_job(name="new")
    assert (status, out) == (YES, "ran\n"), err


def test_a_running_agent_restores_its_store_beside_the_other(single: Deployment, agents: Agents) -> None:
    assert single.run_job("--key-prefix", "ela")[0] == YES
    agent = agents(DRIVER=None, STORE=single.url).start()
    [node] = single.nodes
    node.call("DEL", *single.default_keys())
    agent.wait_for(lambda: campaign(agent, "job", "a", 1000)[1].get("elected"), "a leader", 60)
    assert not says(agent, NOT_CREATED) and single.run_job(name="new")[:2] == (YES, "ran\n")


@pytest.mark.thorough
def test_a_quorum_is_checked_without_its_first_server(servers: Servers) -> None:  # noqa: F811
    nodes = servers(3)
    quorum = Deployment(nodes[1:], ",".join(node.url for node in nodes))
    assert quorum.run_job(*OTHER)[0] == YES
    wait_for(lambda: all(node.call("EXISTS", "election.ela/info/node") for node in nodes), "the other store on all servers")
    nodes[0].kill()
    assert quorum.run_job()[0] == REJECTED and quorum.default_keys() == []


def test_other_keys_that_end_like_the_prefix_are_ignored(servers: Servers) -> None:  # noqa: F811
    [node] = servers(1)
    allow(node, "+zrem")
    for key in "venezuela/default/a", "staging.ela/info/node", "elastic/ela/a":
        node.call("SET", key, "1")
    assert Deployment([node], node.url.replace("//", "//ela:pw@")).run_job()[:2] == (YES, "ran\n")
    assert node.call("HGET", "ela/info/node", "layout") == "flat"
    assert "election.ela" not in str(node.call("ACL", "LOG"))
