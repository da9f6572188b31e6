"""`electctl pause --all` with several kinds, and with more leaders than it has connections."""
import pathlib
import signal
from collections.abc import Callable

import pytest

from harness import clock as clocks
from harness.agent import Agent
from harness.bulk import elect_all, pipeline
from harness.callers import Callers
from harness.calls import Client
from harness.electctl import Electctl
from harness.pairs import LONG
from harness.program import wait_for
from harness.rest_calls import campaign, extend, leader_of, resign
from harness.shipped_proxy import ShippedProxy
from test_pause import MIGRATE, REJECTED, WORK_RAN, Start, finish, is_paused, pause, shows, site, start  # noqa: F401
from test_pause_pipeline import lead_briefly, status_of, until_command

NAMES = [f"e{i:03}" for i in range(700)]


# --- kinds


@pytest.mark.parametrize("brief, status", [("locks/order", 0), pytest.param("shop/sweep", WORK_RAN, marks=pytest.mark.repetition)])
def test_each_kind_is_paused(site: Agent, start: Start, clock: clocks.Clock, brief: str, status: int) -> None:  # noqa: F811
    elect_all(site, ["shop/relay", "default/relay", "locks/relay"])
    lead_briefly(site, "shop/idle")
    command = pause(start, site, "--kind", "shop", "--all", "-k", "default", "--kind=shop", "idle", "new", *MIGRATE)
    for election in "shop/relay", "default/relay":
        wait_for(lambda election=election: extend(site, election, "a", LONG)[0] == 409, "the drain", 30)
        resign(site, election, "a")
    until_command(command, clock)
    assert all(is_paused(site, f"{kind}/{name}") for kind in ("shop", "default") for name in ("relay", "idle", "new"))
    assert extend(site, "locks/relay", "a", LONG)[0] == 200
    lead_briefly(site, brief)
    command.write_line(0)
    assert status_of(command, clock) == status, command.output


def test_each_kind_is_checked(agents: Callable[..., Agent], tmp_path: pathlib.Path) -> None:
    callers = Callers(tmp_path / "tokens", ops="admin *", team="admin default\nadmin shop order*")
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    agent.http("POST", "/election/relay", {"candidate": "ann", "term": LONG}, callers.header("ops"))
    for kind, caller, status, message in [("shpo", "ops", REJECTED, 'kind "shpo" has no leader'), ("shop", "team", REJECTED, "permission denied"),
                                          ("a/b", "ops", 2, "kind")]:
        code, out, err = Electctl(agent).run("pause", "--all", "-k", kind, "-k", "default", "--wait=5s", "--", "echo", ELECTCTL_BEARER=callers.tokens[caller])
        assert (code, out) == (status, "") and message in err, err


def test_without_all_the_last_kind_applies(site: Agent) -> None:  # noqa: F811
    assert Electctl(site).run("pause", "-k", "shop", "-k", "default", "idle", "--", "echo", "ran")[:2] == (0, "ran\n")


# --- drains in the background


@pytest.mark.parametrize("protocol", ["http1.1", "grpc"])
def test_a_handover_continues_in_the_background(agent: Agent, protocol: str) -> None:
    token = campaign(agent, "job", "ann", LONG)[1]["token"]
    with Client(agent, protocol, {}) as client:
        for condition, result in [(int(token) + 1, "HELD"), (int(token), "OK")]:
            assert client.call("Handover", election="job", kind="default", leader="bob", term=LONG, drain=LONG, token=condition, background=True).first() == result
        assert client.call("GetLeader", election="job", kind="default").first() == "OK"
    assert extend(agent, "job", "ann", LONG)[0] == 409 and leader_of(agent, "job") == "ann"
    resign(agent, "job", "ann")
    wait_for(lambda: leader_of(agent, "job") == "bob", "the handover")


@pytest.mark.thorough
def test_handovers_in_the_background_do_not_crowd_out_renewals(agents: Callable[..., Agent]) -> None:
    """One worker's share of the calls for existing leases is 4,096. The agent also shuts down with the handovers pending."""
    agent = agents(THREADS=4, EMBEDDED_PATH=":memory:").start()
    names = [f"e{i}" for i in range(4200)]
    elect_all(agent, [*names, "other"])
    pipeline(agent, [*(("PUT", f"/election/{name}", {"leader": "b", "term": LONG, "drain": LONG, "background": True}) for name in names),
                     ("PATCH", "/election/other", {"leader": "a", "term": LONG})])


def wait_for_all_drains(agent: Agent) -> None:
    for name in NAMES:
        wait_for(lambda name=name: extend(agent, name, "a", LONG)[0] == 409, f"the drain of {name}", 30)


def resign_all(agent: Agent) -> None:
    pipeline(agent, [("DELETE", f"/election/{name}", {"leader": "a"}) for name in NAMES])


@pytest.mark.timed
@pytest.mark.parametrize("proxy", [None, *(pytest.param(kind, marks=pytest.mark.thorough) for kind in ("nginx", "haproxy"))])
def test_all_leaders_drain_at_the_same_time(request: pytest.FixtureRequest, agent: Agent, start: Start, tmp_path: pathlib.Path,  # noqa: F811
                                            proxy: str | None) -> None:
    target = agent
    if proxy:
        target = ShippedProxy(proxy, tmp_path / proxy, [agent.http_port]).start()
        request.addfinalizer(target.stop)
    elect_all(agent, NAMES)
    command = pause(start, target, "--all", "--drain=10m", *MIGRATE)
    wait_for_all_drains(agent)
    assert "migrating" not in command.output
    resign_all(agent)
    assert finish(shows(command, "migrating")) == 0, command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_a_canceled_pause_releases_the_leases_of_its_drains(agent: Agent, start: Start) -> None:  # noqa: F811
    elect_all(agent, ["default/done", *NAMES])
    command = pause(start, agent, "--all", *MIGRATE)
    wait_for_all_drains(agent)
    resign(agent, "done", "a")
    wait_for(lambda: is_paused(agent, "done"), "the first lease")
    command.signal(signal.SIGTERM)
    wait_for(lambda: not is_paused(agent, "done"), "the release to begin")
    resign_all(agent)
    assert command.ended(60) == 128 + signal.SIGTERM and not agent.json("GET", "/elections/default")[1]["leaders"], command.output
