"""By default, nobody else ends the lease of a supplied client before its work has stopped."""
import pytest

from harness.agent import BUILD, wait_for
from harness.calls import Client
from harness.electctl import WRONG_USE, YES, Electctl
from harness.pairs import LONG, elapse, pair  # noqa: F401
from harness.rest_calls import campaign, extend, leader_of, resign
from test_step_down import LEADER, in_background


def hand_over(agent, target, **fields):
    return agent.json("PUT", "/election/job", {"leader": target, "term": LONG, **fields})


def wait_for_rejection(agent, token, term):
    wait_for(lambda: extend(agent, "job", LEADER, term, token=token)[0] == 409, "a rejected renewal")
    assert leader_of(agent, "job") == LEADER


@pytest.mark.parametrize("fields", [{}, {"drain": 0, "from": LEADER}], ids=["plain", "from"])
def test_a_handover_without_drain_and_token_waits_for_a_supplied_client(pair, fields):
    here, there = pair
    token = campaign(here, "job", LEADER, LONG)[1]["token"]
    handover = in_background(hand_over, there, "b", metadata="address", **fields)
    wait_for_rejection(here, token, LONG)
    assert resign(here, "job", LEADER, token=token)[0] == 200
    assert handover.result()[0] == 200
    assert (leader_of(here, "job"), here.json("GET", "/election/job")[1]["metadata"]) == ("b", "address")


def test_the_default_drain_is_within_the_maximum_term(agents):
    agent = agents(LEASE_MAX_TERM="8s").start()
    token = campaign(agent, "job", LEADER, 8000)[1]["token"]
    with Client(agent, "grpc") as client:
        handover = in_background(client.call, "Handover", election="job", leader="b", term=8000)
        wait_for_rejection(agent, token, 8000)
        assert resign(agent, "job", LEADER, token=token)[0] == 200
        assert handover.result().code == "OK"


@pytest.mark.parametrize("leader, target, has_token", [
    (LEADER, "b", True), (LEADER, LEADER, False), (LEADER, "electctl/jobs.01234567", False),
    ("web-1.1843921", "b", False), ("electctl/pause@web-1.01234567", "b", False), (None, "b", False)])
def test_other_handovers_are_immediate(agents, leader, target, has_token):
    agent = agents().start()
    token = leader and campaign(agent, "job", leader, LONG)[1]["token"]
    assert hand_over(agent, target, **{"token": token} if has_token else {})[0] == 200
    assert leader_of(agent, "job") == target


def test_electctl_hands_over_immediately_with_a_drain_of_zero(pair):
    here, there = pair
    campaign(here, "job", LEADER, LONG)
    assert Electctl(there).run("elect", "handover", "job", "b", "1m", "--drain", "0")[0] == YES
    assert leader_of(here, "job") == "b"


@pytest.mark.parametrize("max_term", ["1h", "9s"])
def test_a_short_term_does_not_shorten_the_drain(agents, clock, max_term):
    agent = agents(LEASE_MAX_TERM=max_term).start()
    token = campaign(agent, "job", LEADER, 3000)[1]["token"]
    command = in_background(Electctl(agent).run, "elect", "handover", "job", "b", "3s")
    wait_for_rejection(agent, token, 3000)
    elapse(4)
    assert resign(agent, "job", LEADER, token=token)[0] == 200
    assert command.result()[0] == YES


def test_electctl_resigns_for_a_supplied_client_only_with_the_token(agents, redis):
    agent = agents(DRIVER=None, STORE=redis.url).start()
    for destination in (["--host", Electctl(agent).host], ["--store", redis.url]):
        token = campaign(agent, "job", LEADER, LONG)[1]["token"]
        code, _, err = Electctl().run("elect", "resign", "job", LEADER, *destination)
        assert code == WRONG_USE and f"--token {token} " in err and leader_of(agent, "job") == LEADER
        assert Electctl().run("elect", "resign", "job", LEADER, "--token", token, *destination)[0] == YES
        assert leader_of(agent, "job") is None


def test_a_command_resigns_its_own_lease_without_the_token(agents):
    script = '"$0" elect resign "$ELECTION_NAME" "$ELECTION_CANDIDATE"'
    assert Electctl(agents().start()).run("run", "job", "--", "sh", "-c", script, BUILD / "electctl")[1].endswith(" has resigned\n")
