"""Checkpoints and leader metadata across crashes and data loss. tests/conformance covers their semantics."""
import pytest

from harness.agent import wait_for
from test_redis import all_count, campaign, on, resign, servers  # noqa: F401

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


def test_a_write_that_a_newer_leader_overtook_on_redis_is_not_acknowledged(agents, redis):
    agent = agents(**on([redis])).start()
    token = int(campaign(agent, "job", "a", 60000)[1]["token"])
    redis.call("SET", "ela/info/checkpoint/default/job", f"{token + 1} 1 newer")
    assert write(agent, "stale")[0] in (409, 412)
    assert read(agent) == "newer"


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
