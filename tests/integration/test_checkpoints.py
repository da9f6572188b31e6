"""Checkpoints and leader metadata across crashes and data loss. tests/conformance covers their semantics."""
import contextlib
import pathlib

import pytest

from harness.agent import wait_for
from harness.redis_setup import all_count, lead_everywhere, on, servers  # noqa: F401
from harness.rest_calls import campaign, resign

PATH = "/elections/default/job/checkpoint"


def write(agent, value):
    return agent.json("PUT", PATH, {"leader": "a", "value": value})


def read(agent):
    return agent.json("GET", PATH)[1].get("value")


def test_the_embedded_store_keeps_both_after_a_kill(agents):
    agent = agents(THREADS=3).start()
    assert campaign(agent, "job", "a", 60000, metadata="10.0.0.1:80")[1]["elected"]
    assert write(agent, "line 1\nline 2, 100%")[0] == 200
    agent.kill()
    agent.start()
    assert read(agent) == "line 1\nline 2, 100%"
    assert agent.json("GET", "/election/job")[1]["metadata"] == "10.0.0.1:80"


def test_a_checkpoint_that_cannot_be_written_is_not_acknowledged(agent):
    journal = agent.directory / "db" / "leases.options"
    journal.mkdir()
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    status, error = write(agent, "done")
    assert status == 412 and "leases.options" in error["message"]
    wait_for(lambda: campaign(agent, "other", "b")[0] == 200, "other elections to continue")
    journal.rmdir()
    wait_for(lambda: write(agent, "done")[0] == 200, "the store to recover")


def test_an_idle_agent_writes_a_campaigns_metadata_once_the_journal_is_writable(agent):
    journal = agent.directory / "db" / "leases.options"
    journal.mkdir()
    assert campaign(agent, "job", "a", 60000, metadata="10.0.0.1:80")[1]["elected"]
    journal.rmdir()
    wait_for(lambda: journal.exists() and "\n" in journal.read_text(), "the retry")
    agent.kill()
    agent.start()
    assert agent.json("GET", "/election/job")[1]["metadata"] == "10.0.0.1:80"


def test_a_checkpoint_that_only_a_minority_of_redis_nodes_stores_is_not_acknowledged(agents, servers):
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    lead_everywhere(agent, nodes, "job", "a", 60000)
    for node in nodes[1:]:
        node.call("ACL", "SETUSER", "default", "-set")
    assert write(agent, "done")[0] == 412
    for node in nodes[1:]:
        node.call("ACL", "SETUSER", "default", "+set")
    assert write(agent, "done")[0] == 200 and read(agent) == "done"


def test_the_leader_replaces_a_checkpoint_from_a_host_with_a_wrong_clock(agents, redis):
    agent = agents(**on([redis])).start()
    token = int(campaign(agent, "job", "a", 60000)[1]["token"])
    redis.call("SET", "ela/info/checkpoint/default/job", f"{token + 365 * 86400 * 10**6} 1 from the future")
    assert write(agent, "today")[0] == 200
    assert read(agent) == "today"


@pytest.mark.parametrize("tenure, writer, version, accepted", [
    ("5 1 a", 5, "5 2", False),  # a later leader has written since the writer read the checkpoint
    ("7 1 b", 5, "7 2", False),  # the writer read the later checkpoint, but a later leader holds the lease
    (None, 5, "7 2", False),  # the same, and the later leader has resigned
    ("9 1 b", 7, "7 2", False),  # a later leader holds the lease, and has not written yet
    (None, 7, "7 2", False),  # the lease has ended, and any later leader has left without writing
    ("5 1 a", 7, "7 2", False),  # the node has missed the writer's lease, and may have missed its end
    ("5 1 a", 5, "7 2", True),
    ("7 1 b", 7, "7 2", True),
    (None, 0, "7 2", True),  # a third-party agent's lease has no token
])
def test_redis_rejects_the_checkpoint_of_a_former_leader(redis, tenure, writer, version, accepted):
    script = "local call = redis.call\n" + (pathlib.Path(__file__).parents[2] / "src/store/redis/schema/scripts/checkpoint.lua").read_text()
    redis.call("SET", "checkpoint", "7 1 stored")
    if tenure:
        redis.call("SET", "tenure", tenure)
    with contextlib.nullcontext() if accepted else pytest.raises(Exception, match="the lease has ended, or a newer checkpoint exists"):
        redis.call("EVAL", script, 2, "checkpoint", "tenure", f"{version} written", writer)
    assert redis.call("GET", "checkpoint") == (f"{version} written" if accepted else "7 1 stored")


@pytest.mark.parametrize("layout", ["flat", "kind"])
def test_a_read_restores_the_checkpoint_on_a_redis_node_that_lost_it(agents, servers, layout):
    key = "ela/info/checkpoint/default/job"
    nodes = servers(3)
    agent = agents(**on(nodes, REDIS_KEY_LAYOUT=layout)).start()
    all_count(agent, nodes)
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    assert write(agent, "done")[0] == resign(agent, "job", "a")[0] == 200
    for node in nodes:
        wait_for(lambda: all(other.call("TTL", key) == -1 for other in nodes), "a copy that cannot be evicted on every node")
        node.call("DEL", key)
        assert read(agent) == "done"
