"""Leading by holding a stream: curl as in the README, and clients that beat, move, break and hang."""
import signal

import grpc
import pytest

from harness.agent import wait_for
from harness.holders import Holder, Shell
from harness.pairs import LONG, duration, eventually, pair, skip  # noqa: F401
from harness.redis_setup import on, servers  # noqa: F401


def leader(agent):
    return agent.json("GET", "/election/job")[1]["leader"]


def test_who_leaves_before_it_was_told_anything_leaves_well(agents, servers):  # noqa: F811
    (node,) = servers(1)
    agent = agents(**on([node])).start()
    node.pause()
    holder = Holder(agent)
    holder.end()
    node.go_on()
    assert (holder.stream.code(), holder.told) == (grpc.StatusCode.OK, [])


@pytest.mark.repetition(quick="embedded")
def test_the_second_shell_leads_when_the_first_is_interrupted(pair):  # noqa: F811
    here, there = pair
    with Shell(here, "a", duration(15000, 9000)) as first:
        wait_for(first.leads, "the first to lead")
        with Shell(there, "a") as second:  # under the same name, and yet somebody else
            wait_for(lambda: second.actions() == ["standing"], "the second to stand")
            skip(16)
            wait_for(lambda: "renewed" in first.actions(), "a renewal")
            assert second.actions() == ["standing"] and "lost" not in first.actions()
            first.process.send_signal(signal.SIGINT)
            wait_for(second.leads, "the second to lead")
            wait_for(lambda: here.metric("election_agent_leader_changes_total", reason="resigned") == 1, "a resignation, not an expiry")
            assert int(second.told[-1]["token"]) > int(first.told[0]["token"])
            wait_for(lambda: here.metric("election_agent_streams", type="hold") == (here is there), "the first stream to end")
    # The second lease may remain. If a Redis node still had the first one during the grant, a client with that name may be leading
    # through a third-party agent, so the store lets the lease expire.
    wait_for(lambda: there.metric("election_agent_streams", type="hold") == 0, "the second stream to end")


@pytest.mark.repetition(quick="redis")
def test_a_broken_stream_is_waited_for_and_may_go_on_elsewhere(pair):  # noqa: F811
    here, there = pair
    first = Holder(here, term=24000)
    token = first.wait("elected").token
    heir = Holder(there, "b", 60000)
    heir.wait("standing")
    first.vanish()
    again = Holder(there, term=24000, token=token)
    assert again.wait("renewed").token == token
    for beat in range(1, 6):
        again.send(heartbeat=beat)
        heir.send(heartbeat=beat)
        wait_for(lambda: again.told[-1].heartbeat == beat, "the reply")
        skip(5)
    assert "lost" not in again.actions() and "elected" not in heir.actions()
    again.end()
    assert heir.wait("elected").token > token
    heir.end()


def test_a_shell_goes_on_elsewhere_with_its_token(pair):  # noqa: F811
    here, there = pair
    first = Shell(here, "a")
    wait_for(first.leads, "the first to lead")
    token = first.told[0]["token"]
    heir = Holder(there, "b", 60000, election="demo")
    heir.wait("standing")
    again = Shell(there, "a", token=token)
    try:
        wait_for(lambda: again.actions()[:1] == ["renewed"], "it to go on")
        assert again.told[0]["token"] == token
        first.process.wait(60)  # its agent ends it, and nothing is resigned by that
        wait_for(lambda: first.told[-1]["reason"] == "the lease moved to another stream", "what it said last to be read")
        assert there.json("GET", "/election/demo")[1]["token"] == token
        again.close()
        assert there.json("DELETE", "/election/demo", {"leader": "a", "token": token})[0] == 200
        heir.wait("elected")
        late = Shell(there, "a", token=token)  # it is over: it stands like everybody
        wait_for(lambda: late.actions() == ["standing"], "it to stand")
        late.close()
    finally:
        again.close()
        first.close()
    heir.end()


def test_a_shell_whose_agent_has_died_keeps_its_tenure(agents, servers):  # noqa: F811
    settings = on(servers(3), THREADS=2)
    here, there = agents("one", **settings).start(), agents("two", **settings).start()
    first = Shell(here, "a")
    wait_for(first.leads, "the first to lead")
    here.kill()
    again = Shell(there, "a", token=first.told[0]["token"])
    wait_for(lambda: again.actions()[:1] == ["renewed"], "it to go on")
    again.close()
    first.close()


def test_a_late_drained_ends_no_newer_tenure(agent):
    a = Holder(agent, term=60000)
    token = a.wait("elected").token
    a.send(drained=True, drained_token=token)
    newer = a.wait("elected", 2).token
    a.send(heartbeat=7, drained=True, drained_token=token)
    assert a.wait("renewed").token == newer
    assert agent.json("GET", "/election/job")[1]["token"] == str(newer)
    a.end()


@pytest.mark.parametrize("fast", [True, False])
def test_a_client_that_dies_is_replaced_at_once_only_if_it_promised_to_stop(agent, clock, fast):
    first = Holder(agent, fast_release=fast)
    first.wait("elected")
    heir = Holder(agent, "b", 10 * LONG)
    heir.wait("standing")
    first.vanish()
    if not fast:
        wait_for(lambda: agent.metric("election_agent_streams", type="hold") == 1, "the stream to end")
        clock.advance(30)
        assert leader(agent) == "a"
        clock.advance(31)
    heir.wait("elected")
    events = agent.json("GET", "/elections/default/job")[1]["events"]
    assert [event["action"] for event in events] == ["elected", "resigned" if fast else "expired", "elected"]
    heir.end()


def test_a_client_that_hangs_loses_its_leadership(agent, clock):
    first = Holder(agent, term=30000)
    assert first.wait("elected").expires_in <= 30000
    heir = Holder(agent, "b", 10 * LONG)
    heir.wait("standing")
    eventually(lambda: leader(agent) == "b", "the next leader")
    lost = first.wait("lost")
    assert lost.reason and lost.token == first.told[0].token
    heir.wait("elected")
    first.send(heartbeat=1)  # it wakes up, and stands again
    first.wait("standing")

    def has_moved():  # who hands in its resignation goes on standing, and may be the quicker one again
        first.send(heartbeat=2)
        heir.send(drained=True)
        return first.actions().count("elected") == 2

    heir.send(drained=True)
    heir.wait("lost")
    clock.wait_for(has_moved, "the first to lead again")
    first.end()
    heir.end()


def test_an_agent_that_stops_drains_its_leaders(agent, clock):
    first = Holder(agent)
    first.wait("elected")
    shell = Shell(agent, "s", path="/election/default/other/hold")
    wait_for(shell.leads, "the shell to lead")
    agent.signal(signal.SIGTERM)
    assert 0 < first.wait("drain").expires_in <= 2000
    wait_for(lambda: "drain" in shell.actions(), "the drain of the shell")
    clock.advance(2.4)
    assert agent.ended() == 0
    wait_for(lambda: "lost" in shell.actions(), "the last events")
    causes = [(event["code"], event["reason"]) for event in shell.told if event["action"] in ("drain", "lost")]
    assert causes == [("SHUTDOWN", "the agent shuts down")] * 2
    assert first.actions()[-1] == "drain"  # it may go on at another agent
    shell.close()
