"""After one timeout, agents and sidecars leave the connections to a dead API server. An overloaded server keeps its connections."""
import concurrent.futures
import threading

import pytest

from elector import pod
from harness.agent import wait_for
from harness.rest_calls import campaign, extend, says
from lease_agents import agents  # noqa: F401

TERM = 600000
IDLE = 8


@pytest.fixture
def kube(kube_servers, pki):
    return kube_servers(cert=pki / "server.crt", key=pki / "server.key")


@pytest.fixture
def agent(agents, kube, pki, clock):
    agent = agents(kube, ca=str(pki / "ca.crt")).start()
    assert campaign(agent, "job", "a", TERM)[1]["elected"]
    return agent


def open_idle_connections(agent, kube):
    """The server holds each read until all have arrived, so that each has its own connection."""
    barrier = threading.Barrier(IDLE, timeout=30)
    kube.fault(verb="get", path="/leases/burst", barrier=barrier, times=IDLE)
    with concurrent.futures.ThreadPoolExecutor(IDLE) as pool:
        assert set(pool.map(lambda i: agent.json("GET", f"/election/burst{i}")[0], range(IDLE))) == {404}
    assert not barrier.broken


def listed(agent):
    status, response = agent.json("GET", "/elections/default")
    return status == 200 and {row["election"]: row["name"] for row in response["leaders"]}


def set_holder(kube, name, holder):
    kube.put({"kind": "Lease", "metadata": {"name": name}, "spec": {"holderIdentity": holder, "leaseDurationSeconds": 3600}})


def test_one_timeout_moves_an_agents_requests_and_watch_to_new_connections(agent, kube, clock):
    for successor in "b", "c":
        open_idle_connections(agent, kube)
        assert kube.silence_connections() > IDLE
        set_holder(kube, "other", successor)
        clock.call(extend, agent, "job", "a", TERM)  # The one timeout, unless the agent's own probe has had it.
        assert clock.call(extend, agent, "job", "a", TERM)[0] == 200
        clock.wait_for(lambda: agent.ready() and listed(agent) == {"job": "a", "other": successor}, "the change to be listed", 10)
    assert says(agent, "did not respond in time")


def test_only_a_silent_watch_is_reopened_and_without_a_warning(kube, pki, electors, clock):
    """A follower with `renew` sends no request that could time out."""
    set_holder(kube, "the-election", "a")
    follower = electors(kube, "follower", ca=str(pki / "ca.crt"), strategy="renew")
    wait_for(lambda: kube.asked(verb="watch"), "the watch")
    for holder in "bcde":
        set_holder(kube, "the-election", holder)
        wait_for(lambda: follower.leader == holder, "the event")
        clock.advance(50, step=10)
    assert kube.asked(verb="watch") == 1
    for holder in "fg":
        kube.silence_connections()
        set_holder(kube, "the-election", holder)
        opened = kube.opened
        clock.wait_for(lambda: kube.opened > opened, "a new connection", 140, step=5)  # A further step could time out its handshake.
        wait_for(lambda: follower.leader == holder, "a new watch to deliver the change")
    assert not says(follower, "failed") and kube.asked(verb="list") == 1


def test_a_watch_without_a_response_is_reported_and_retried(agent, kube, clock):
    wait_for(lambda: kube.asked(verb="watch"), "the watch")
    clock.advance(2)
    kube.fault(verb="watch", hang=True, times=1)
    kube.end_watches()
    clock.wait_for(lambda: says(agent, "watch restored"), "a new watch", 30, step=1)
    assert says(agent, "watch failed", "did not respond in time")


@pytest.mark.parametrize("fault", [{"hang": True}, {"status": 429, "retry_after": 1}], ids=["queued", "throttled"])
@pytest.mark.repetition(quick="throttled")
def test_replacing_the_watch_on_an_overloaded_server_leaves_the_agent_ready(agent, kube, clock, fault):
    wait_for(lambda: kube.asked(verb="watch", code=200), "the watch")
    kube.fault(name="slow", hang=True)
    kube.fault(verb="watch", times=1, **fault)
    for _ in range(2):
        assert clock.call(agent.json, "GET", "/election/slow")[0] == 412
    clock.wait_for(lambda: kube.asked(verb="watch", code=200) > 1, "a new watch")
    assert not says(agent, "watch failed")


@pytest.mark.repetition
def test_repeated_timeouts_replace_connections_at_a_limited_rate(agent, kube, clock):
    kube.fault(name="slow", hang=True)
    open_idle_connections(agent, kube)
    start, before, timeouts = clock.monotonic(), kube.opened, 12
    for _ in range(timeouts):
        assert clock.call(agent.json, "GET", "/election/slow")[0] == 412
        open_idle_connections(agent, kube)
    allowed = 3 + (clock.monotonic() - start) // 10
    assert kube.asked(verb="watch") <= 1 + allowed
    assert kube.opened - before <= timeouts + (allowed + 1) * (IDLE + 2)  # The watch and the probe have one each.
    assert extend(agent, "job", "a", TERM)[0] == 200


@pytest.mark.parametrize("strategy", ["owner", "renew"])
@pytest.mark.repetition(quick="renew")
def test_one_timeout_shows_a_sidecar_the_change_that_its_dead_watch_missed(kube, pki, electors, clock, strategy):
    def lease(holder):
        kube.put({"kind": "Lease", "metadata": {"name": "the-election"}, "spec": {"holderIdentity": holder}})

    for name in "a", "b", "c":
        kube.put(pod(name))
    lease("a")
    follower = electors(kube, "follower", ca=str(pki / "ca.crt"), strategy=strategy)
    wait_for(lambda: follower.leader == "a" and kube.asked(verb="watch"), "the leader")
    for watches, (leader, successor) in enumerate(["ab", "bc"], 1):
        # A connection that is opened after the others were silenced would never time out.
        clock.wait_for(lambda: kube.asked(verb="watch") >= watches and kube.asked(verb="get", resource="pods", name=leader), "both connections")
        kube.silence_connections()
        lease(successor)
        clock.wait_for(lambda: follower.leader == successor, "the new leader", 30, step=1)
