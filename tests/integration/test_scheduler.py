"""Hold, waiting campaigns and renewals by request in combination, across two agents."""
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest

from harness.agent import wait_for
from harness.holders import Holder, Shell
from harness.pairs import duration, pair, skip  # noqa: F401
from harness.redis_setup import on, servers  # noqa: F401

JOB = "/election/default/job"
INFO = "/elections/default/job"
TERM = 50000


def call(agent, method, path=JOB, **body):
    status, response = agent.json(method, path, body or None)
    assert status == 200, response
    return response


def wait_in_background(agent, candidate, **fields):
    pool = ThreadPoolExecutor(1)
    result = pool.submit(call, agent, "POST", candidate=candidate, term=TERM, wait=TERM, **fields)
    pool.shutdown(wait=False)
    return result


def test_the_commands_of_the_protocol_page_campaign_renew_and_resign(agent):
    page = (Path(__file__).parents[2] / "docs/clients/protocol.md").read_text()
    script = re.search(r"```sh\n(.*?)```", page, re.S)[1].replace("localhost:8080", agent.url)
    assert "expires_in" in subprocess.check_output(["sh", "-ec", script], text=True, timeout=60)
    events = call(agent, "GET", "/elections/default/report")["events"]
    assert [event["action"] for event in events] == ["elected", "resigned"]


def test_priority_preempts_a_leader_that_renews_by_request(pair):  # noqa: F811
    here, there = pair
    token = call(here, "POST", candidate="backup", term=TERM, fail_back_delay=600000, metadata="backup:1")["token"]
    renewal = {"leader": "backup", "term": TERM, "token": token}
    assert "successor" not in call(here, "PATCH", priority=5, **renewal)
    lost = call(there, "POST", candidate="other", term=TERM, lock_delay=7)
    assert (lost["metadata"], lost["fail_back_delay"], lost["lock_delay"]) == ("backup:1", 600000, 0)

    primary = wait_in_background(there, "primary", priority=0, waited=600000, metadata="primary:2")
    wait_for(lambda: call(here, "PATCH", priority=5, **renewal).get("successor") == "primary", "a successor")
    assert "successor" not in call(here, "PATCH", **renewal)
    assert "successor" not in call(here, "PATCH", priority=0, **renewal)

    call(here, "PUT", leader="primary", term=TERM, token=token, **{"from": "backup"})
    assert primary.result()["elected"]
    wait_for(lambda: call(here, "GET").get("metadata") == "primary:2", "the successor's metadata")
    assert call(here, "GET", INFO)["metadata"] == "primary:2"
    wait_for(lambda: [row.get("metadata") for row in call(here, "GET", "/elections/default")["leaders"]] == ["primary:2"], "the list")


def test_a_rejected_handover_leaves_the_leader_alone(pair):  # noqa: F811
    here, _ = pair
    leader = Holder(here, "a", TERM)
    token = leader.wait("elected").token
    for condition in [{"from": "someone else"}, {"token": "1"}]:
        assert here.json("PUT", JOB, {"leader": "b", "term": TERM, "drain": 1, **condition})[0] == 409
        assert call(here, "PATCH", leader="a", term=TERM, token=token)["expires_in"] > TERM / 2
    leader.end()
    assert "drain" not in leader.actions()


@pytest.mark.thorough
def test_a_running_hold_follows_changed_options(pair):  # noqa: F811
    here, there = pair
    backup = Holder(here, "backup", TERM, priority=5, min_tenure=600000, metadata="backup:1")
    assert backup.wait("elected").min_tenure == 600000
    primary = Holder(there, "primary", TERM, priority=0, metadata="primary:2")
    standing = primary.wait("standing")
    assert (standing.metadata, standing.min_tenure) == ("backup:1", 600000)
    call(there, "PUT", INFO + "/options", min_tenure=0)
    skip(2.4)  # the options are read every two seconds
    assert backup.wait("drain").code == "PREEMPTED"
    backup.end()
    primary.wait("elected")
    wait_for(lambda: call(here, "GET").get("metadata") == "primary:2", "the successor's metadata")
    primary.end()


@pytest.mark.thorough
@pytest.mark.parametrize("renewals", [0, 1])
def test_closing_an_http_hold_honors_a_renewal_at_another_agent(pair, renewals):  # noqa: F811
    here, there = pair
    with Shell(here, "a", duration(30000, 6000), JOB + "/hold") as shell:
        wait_for(shell.leads, "the election")
        token = shell.told[0]["token"]
        call(there, "PATCH", leader="a", term=TERM, token=token)
        skip(11 * renewals)
        wait_for(lambda: shell.actions().count("renewed") >= renewals, "the stream's own renewal")
    wait_for(lambda: here.metric("election_agent_streams", type="hold") == 0, "the end of the stream")
    assert call(here, "PATCH", leader="a", term=TERM, token=token)["token"] == token


def test_a_stalled_agent_does_not_resign_a_lease_that_has_moved(agents, servers, clock):  # noqa: F811
    settings = on(servers(3))
    here, there = agents("one", **settings).start(), agents("two", **settings).start()
    with Shell(here, "a", 30000, JOB + "/hold") as old:
        wait_for(old.leads, "the election")
        token = old.told[0]["token"]
        here.pause()
        with Shell(there, "a", TERM, JOB + "/hold", token=token) as new:
            wait_for(lambda: "renewed" in new.actions(), "the move")
            old.close()
            clock.advance(11)  # until the old stream's renewal is overdue
            here.go_on()
            wait_for(lambda: here.metric("election_agent_streams", type="hold") == 0, "the end of the old stream")
            assert call(there, "GET")["token"] == token


@pytest.mark.thorough
@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_a_store_outage_ends_waiting_streams(agents, servers, clock, fault):  # noqa: F811
    (node,) = servers(1)
    agent = agents(**on([node])).start()
    call(agent, "POST", candidate="a", term=TERM)
    holder = Holder(agent, "b", TERM)
    holder.wait("standing")
    with Shell(agent, "c", TERM, JOB + "/hold") as shell:
        wait_for(lambda: shell.actions() == ["standing"], "the standby")
        getattr(node, fault)()
        clock.advance(6)
        wait_for(lambda: "error" in shell.actions() and holder.stream.done(), "the end of both streams", 30)
        assert shell.told[-1]["code"] == "UNAVAILABLE"
    assert holder.stream.code() == grpc.StatusCode.FAILED_PRECONDITION
    node.kill()
