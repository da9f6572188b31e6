"""Listings that the agent and electctl read page by page. tests/conformance covers the page boundaries of each store."""
import pytest

from harness.bulk import elect_all, record_jobs
from harness.electctl import YES, Electctl
from harness.events import Events
from harness.program import wait_for
from harness.redis_setup import all_count, on, servers  # noqa: F401
from harness.rest_calls import leader_of
from harness.shards import Member

ROWS = 1010  # more than the largest page, which is the 1,000 rows of an observer's snapshot
REDIS_ROWS = 300  # more than the 256 reads that Redis has in flight for a list, and the 250 rows of a page of jobs


def numbered(pattern, count):
    return [pattern.format(f"{i:04}") for i in range(count)]


def names(rows):
    return [f"{row['kind']}/{row['election']}" for row in rows]


def snapshot(agent, kind):
    with Events(agent, f"/elections/{kind}/events") as observer:
        wait_for(lambda: "complete" in observer.words()[-1:], "the snapshot")
    return sorted(names(observer.told[:-1]))


def add_unrelated_keys(node):
    """A SCAN visits about 1,000 keys per call, so the keys of a test are spread over several calls."""
    node.call("EVAL", "for i = 1, 5000 do redis.call('SET', 'unrelated:' .. i, '') end", 0)


@pytest.fixture
def agent(agents):
    return agents(EMBEDDED_PATH=":memory:", THREADS=2).start()


@pytest.mark.repetition
def test_jobs_of_several_kinds(agent, clock):
    jobs = numbered("first/z{}", 300) + numbered("second/a{}", 300)  # the order of the names alone would be wrong
    elect_all(agent, jobs)
    record_jobs(agent, jobs)
    assert names(agent.json("GET", "/jobs?page_size=1000")[1]["jobs"]) == jobs
    assert names(Electctl(agent).json("jobs")[1]["jobs"]) == jobs
    clock.wait_for(lambda: agent.metric("election_agent_jobs") == len(jobs), "the metrics of all jobs", 150, step=2)


def test_leaders_and_kinds(agent):
    leaders, kinds = numbered("default/e{}", ROWS), numbered("kind{}/e", ROWS)
    elect_all(agent, leaders + kinds)
    assert ["default/" + row["election"] for row in Electctl(agent).json("elect", "leaders")[1]["leaders"]] == leaders
    assert snapshot(agent, "*") == leaders + kinds


def test_a_group_behind_other_elections(agent):
    elect_all(agent, numbered("default/orders.0a{}", ROWS))
    ann, bob = (Member(agent, name, shards=2) for name in ("ann", "bob"))
    assert (ann.assign(), bob.assign(), ann.assign()) == ([0, 1], [1], [0])
    ann.take()
    bob.take()
    code, group = Electctl(agent).json("elect", "shards", "orders")
    assert code == YES and [(member["name"], member["shards"]) for member in group["members"]] == [("ann", [0]), ("bob", [1])]


def test_a_new_agent_finds_all_leaders_and_jobs_on_redis(agents, redis, clock):
    add_unrelated_keys(redis)
    jobs = numbered("default/e{}", REDIS_ROWS)
    writer = agents("writer", **on([redis], LEASE_MAX_TERM="1h")).start()
    elect_all(writer, jobs + ["other/e"])
    record_jobs(writer, jobs)
    writer.stop()
    agent = agents(**on([redis], LEASE_MAX_TERM="1h")).start()
    assert len(agent.json("GET", "/elections/default?page_size=1000")[1]["leaders"]) == len(jobs)
    assert names(agent.json("GET", "/jobs?page_size=1000")[1]["jobs"]) == jobs
    assert names(Electctl().json("jobs", "--store", redis.url)[1]["jobs"]) == jobs

    def counts():
        return [agent.metric("election_agent_jobs"), *(agent.metric("election_agent_elections", kind=kind) for kind in ("default", "other"))]

    clock.wait_for(lambda: counts() == [len(jobs), len(jobs), 1], "the metrics of all jobs and elections")


def test_the_lease_of_another_election_agent_is_found_among_unrelated_keys(agents, redis):
    """The first agent scans the keys to choose its layout, and would elect a second leader if it missed this one."""
    add_unrelated_keys(redis)
    for i in range(100):  # find a key beyond the first SCAN; Redis seeds its hash function randomly
        key = f"ela/lease/default/job{i}"
        redis.call("SET", key, "other", "PX", 600000)
        if not redis.call("SCAN", 0, "MATCH", key, "COUNT", 2000)[1]:
            break
        redis.call("DEL", key)
    assert leader_of(agents(**on([redis])).start(), f"job{i}") == "other"


def test_recovery_restores_all_leases_to_an_empty_redis_node(agents, servers, clock):  # noqa: F811
    """The agent that granted the leases is gone, so only a scan of the other nodes finds them."""
    nodes = servers(3)
    leaders = numbered("default/e{}", REDIS_ROWS)
    writer = agents("writer", **on(nodes, LEASE_MAX_TERM="1h")).start()
    all_count(writer, nodes)
    elect_all(writer, leaders)
    wait_for(lambda: all(len(node.call("KEYS", "ela/tenure/*")) == len(leaders) for node in nodes), "the leases on every node")
    writer.stop()
    for node in nodes[1:]:
        add_unrelated_keys(node)
    nodes[0].kill()
    nodes[0].start()
    agent = agents(**on(nodes, LEASE_MAX_TERM="1h")).start(clock=clock)
    clock.wait_for(lambda: agent.metric("election_agent_store_node_state", state="up") == 3, "the node to rejoin the quorum")
    assert len(nodes[0].call("KEYS", "ela/tenure/*")) == len(leaders)
