"""After several Redis servers restart, elections resume, or the product reports why they cannot. The runbooks are followed as written."""
import json
import re

import pytest

from harness.electctl import Electctl
from harness.previous import SAMPLE, released
from harness.redis_setup import is_in_quorum, lead_everywhere, on, servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign, says
from harness.transcript import Shell, installed_environment, sections

DISPUTED = "election-agent:disputed"
RUNBOOKS = sections("docs/operations/runbooks.md")
HOUR = 3600000
SETTINGS = {"LEASE_MAX_TERM": "1h", "REDIS_OPERATION_TIMEOUT": "3s", "LOG_LEVEL": "debug"}


@pytest.fixture
def nodes(servers, clock):  # noqa: F811
    return servers(3, "--appendonly", "yes")


@pytest.fixture
def agent(agents, nodes):
    return agents(**on(nodes, **SETTINGS)).start()


@pytest.fixture
def shell(tmp_path, nodes):
    def start_empty_server(*words):
        assert words == ("r3", "systemctl", "start", "redis-server")
        nodes[2].directory /= "empty"
        nodes[2].directory.mkdir()
        nodes[2].start()

    env = {**installed_environment(tmp_path), "ELECTCTL_HOST": "none", "ELECTCTL_STORE": urls(nodes)}
    shell = Shell(tmp_path, env, {}, {"ssh": start_empty_server})
    yield shell
    shell.close()


def urls(nodes):
    return ",".join(node.url for node in nodes)


def restart(*nodes):
    for node in nodes:
        node.shut_down()
    for node in nodes:
        node.start()


def wait_for_leader(clock, agent, election):
    clock.wait_for(lambda: clock.call(campaign, agent, election, "bob", 15000)[1].get("elected"), f"a leader of {election}")


def dispute(clock, agent, nodes, election):
    """The lease ends between the shutdowns of the first server and of the others."""
    token = lead_everywhere(agent, nodes, election, "alice", HOUR)["token"]
    nodes[0].shut_down()
    assert resign(agent, election, "alice", token=token)[0] == 200
    restart(*nodes[1:])
    nodes[0].start()
    wait_for_leader(clock, agent, f"beside-{election}")
    clock.wait_for(lambda: all(is_in_quorum(agent, node) for node in nodes), "all nodes")
    assert campaign(agent, election, "alice")[1]["leader"] == DISPUTED
    return token


def test_a_disputed_lease_blocks_only_its_election(clock, agent, nodes, shell):
    for election in "report", "scheduler":
        token = dispute(clock, agent, nodes, election)
        assert extend(agent, election, "alice", token=token)[0] == 409
        assert says(agent, "election is blocked until a disputed lease expires", f'"election":"{election}"', '"holder":"alice"', "remaining_ms")
    assert says(agent, "recovery decision", "block the election", "disagree") and says(agent, "recovery decision", "readmit the node")
    for destination in (f"--host=127.0.0.1:{agent.http_port}", f"--store={urls(nodes)}"):
        assert re.search(r"blocked by +disputed lease for 5\d min.*, until 20", Electctl().run("elect", "info", "report", destination)[1])
        code, out, _ = Electctl().run("doctor", destination)
        assert code == 0 and re.search(r"default/report +blocked by a disputed lease for 5\d min.*, until 20", out), out
    shell.follow(*RUNBOOKS["End a disputed lease"])
    wait_for_leader(clock, agent, "scheduler")
    assert campaign(agent, "report", "bob")[1]["leader"] == DISPUTED


@pytest.mark.thorough
def test_a_pause_reports_a_disputed_lease_and_does_not_drain_it(clock, agent, nodes):
    dispute(clock, agent, nodes, "job")
    code, out, err = Electctl(agent).run("pause", "job", "--wait=2s", "--", "echo", "migrating", advance=30)
    assert (code, out) == (73, "") and "blocked by a disputed lease" in err and "cannot release" not in err, err
    assert "1970-" not in Electctl(agent).run("elect", "info", "job")[1]


@pytest.mark.thorough
def test_a_cron_job_reports_the_dispute_that_it_finds(agent, nodes):
    lead_everywhere(agent, nodes, "job", "alice", HOUR)
    nodes[0].shut_down()
    assert resign(agent, "job", "alice")[0] == 200
    agent.stop()
    restart(*nodes[1:])
    nodes[0].start()
    code, out, err = Electctl().run("run", "other", "--store", urls(nodes), "--wait=20s", "--", "echo", "ran", advance=40)
    assert (code, out) == (0, "ran\n") and "disputed lease" in err and "holder=alice" in err, err


def test_no_candidate_can_take_the_name_of_a_disputed_lease(agent, nodes):
    for status, answer in (campaign(agent, "job", DISPUTED), extend(agent, "job", DISPUTED),
                           agent.json("PUT", "/election/job", {"leader": DISPUTED, "term": 5000}),
                           agent.json("PUT", "/elections/default/job/checkpoint", {"leader": DISPUTED, "value": "x"})):
        assert status == 400 and "is reserved" in answer["message"], answer
    code, _, err = Electctl().run("elect", "handover", "job", DISPUTED, "15s", "--store", urls(nodes))
    assert code == 2 and "is reserved" in err, err


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE)
def test_an_earlier_release_obeys_a_disputed_lease(clock, agents, agent, nodes, release):
    dispute(clock, agent, nodes, "job")
    agent.stop()
    old = agents("old", **on(nodes, **SETTINGS))
    old.program = released("election-agent", release)
    old.start()
    restart(*nodes)
    wait_for_leader(clock, old, "other")
    clock.wait_for(lambda: clock.call(campaign, old, "job", "bob")[1].get("leader") == DISPUTED, "the block")


@pytest.mark.parametrize("restarted, readyz, doctor", [(1, "waits indefinitely", "waits indefinitely"),
                                                       (2, r"waits 3[56]\d\d s more", "longest term (3600 s")], ids=["one", "two"])
def test_a_wait_for_a_lost_server_gives_the_way_out(clock, agent, nodes, shell, restarted, readyz, doctor):
    lead_everywhere(agent, nodes, "job", "alice", HOUR)
    nodes[2].kill()
    restart(*nodes[:restarted])
    clock.wait_for(lambda: re.search(f"{readyz} for a missing node.*start an empty server", json.dumps(agent.json("GET", "/readyz")[1])), "the advice")
    diagnose, replace, confirm = RUNBOOKS["Replace a lost Redis server"]
    assert doctor in shell.follow(diagnose, status=1)
    shell.follow(replace)
    wait_for_leader(clock, agent, "other")
    assert "AOF" not in shell.follow(confirm)
    clock.wait_for(lambda: clock.call(campaign, agent, "job", "bob")[1].get("leader") == "alice", "the lease that was kept")


def test_a_server_that_rejects_writes_counts_as_down(clock, agent, nodes):
    lead_everywhere(agent, nodes, "job", "alice", 15000)
    nodes[0].options += ("--maxmemory", "1")
    restart(*nodes)
    wait_for_leader(clock, agent, "other")
    assert says(agent, "node rejects commands", "OOM")
    nodes[0].call("CONFIG", "SET", "maxmemory", 0)
    clock.wait_for(lambda: is_in_quorum(agent, nodes[0]), "the server")
