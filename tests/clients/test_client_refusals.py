"""An agent stops serving a leader that it has accepted before. test_client_shards.py covers the members of a group."""
import signal

import pytest

from fault_proxy import forward, replace
from harness.agent import wait_for
from scenario import ask

GRACE = 200000


def set_rule(rig, rule):
    """Gives the leader's token this rule, or revokes it, and waits until the agent applies that."""
    rig.tokens_file(root="admin *", **({"leader": rule} if rule else {}))
    rig.agent.signal(signal.SIGHUP)
    wait_for(lambda: (rig.agent.http("GET", "/status", headers={"Authorization": "Bearer leader"})[0] == 200) == bool(rule), "the reload")


def set_state(rig, state):
    assert rig.agent.http("PUT", "/status", {"state": state}, rig.headers)[0] == 200


@pytest.mark.parametrize("refusal, error", [("revocation", "HTTP 401"), pytest.param("standby", "standby", marks=pytest.mark.thorough)])
@pytest.mark.repetition(quick="python")
def test_a_refused_leader_stops_in_time_and_leads_again(rig, clock, refusal, error):
    """The adapter uses start(), which the same responses would end if they came before the first accepted campaign."""
    rig.agent = rig.new_agent(AUTH_TOKENS_FILE=rig.tokens_file(root="admin *", leader="candidate *")).start()
    rig.headers = {"Authorization": "Bearer root"}
    leader = rig.leader(*[rig.proxy] * 3, bearer="leader", grace=GRACE, signal_only=1)  # no backoff within a round of endpoints
    if refusal == "revocation":
        set_rule(rig, None)
        rig.proxy.faults["POST"] = [replace(403, '{"code":"DENIED"}'), replace(429, '{"code":"EXHAUSTED"}'), replace(400, '{"code":"INVALID"}')]
    else:
        set_state(rig, "standby")

    leader.advance(250000)
    wait_for(lambda: error in (ask(leader, "status")["last_error"] or ""), "the error in the status")
    leader.logs("request to agent failed")
    assert leader.query()["leader"], "a refused renewal does not end the lease"
    leader.send(f"jump_clock 0 {600000 - GRACE} silently")
    assert leader.expect("canceled")["reason"] == "expiring" and leader.expect("stopped")
    assert int(rig.lease()["token"]) == leader.token

    wait_for(lambda: rig.proxy.sent("DELETE"), "the resignation, which is repeated for one term")
    clock.jump(600)
    leader.query(f"jump_clock 0 {2 * 600000 - GRACE}")
    wait_for(lambda: len(rig.proxy.sent("POST")) > 1 + 3 or leader.all("error"), "a campaign after every endpoint has refused one")
    status = ask(leader, "status")
    assert status["running"] and not status["leading"], status
    set_rule(rig, "candidate *")
    set_state(rig, "active")
    assert leader.expect("started")["token"] > leader.token


@pytest.mark.repetition(quick="python")
def test_a_leader_fails_over_repeatedly_between_agents_that_stay_reachable(rig):
    serving = "a"

    def route(exchange):
        """The two endpoints differ in their path prefix."""
        _, endpoint, path = exchange.path.split("/", 2)
        exchange.path = "/" + path
        (forward if endpoint == serving else replace(400, '{"code":"STANDBY"}'))(exchange)

    rig.proxy.default = route
    leader = rig.leader(f"{rig.proxy.url}/a", f"{rig.proxy.url}/b")
    for serving in "bab":
        rig.keeps_leading(leader)
    renewals = [request.path[1] for request in rig.proxy.sent("PATCH")]
    assert "".join(renewals) == "a" + "ab" + "ba" + "ab", "each renewal starts at the endpoint that worked last"
