"""A handover to a Hold client holds against a preferred former leader, but not against a process that starts later."""
import contextlib
import itertools
import json
import time

import pytest

from harness.agent import wait_for
from harness.holders import Obedient, Shell
from harness.pairs import LONG, elapse, eventually, on_redis, pair, postgres_for  # noqa: F401
from harness.redis import Server


class Program(Shell):
    """An HTTP client that resigns as soon as it receives `drain`."""

    def __init__(self, agent, candidate, election, priority):
        self.agent, self.path = agent, f"/election/default/{election}"
        super().__init__(agent, candidate, path=self.path + "/hold", priority=priority)

    def read(self):
        for line in self.process.stdout:
            if line.startswith("data: "):
                self.told.append(event := json.loads(line[6:]))
                if event["action"] == "drain":
                    self.agent.json("DELETE", self.path, {"leader": event["leader"], "token": event["token"]})


def hold(stack, protocol, agent, candidate, election, priority):
    """Returns the client once it has received its first event."""
    if protocol == "http":
        client = stack.enter_context(Program(agent, candidate, election, priority))
    else:
        client = Obedient(agent, candidate, election=election, priority=priority)
        stack.callback(client.vanish)
    wait_for(client.actions, "the first event")
    return client


def check_handovers(here, there):
    cases = {f"{protocol}-{drain}-{via}": (protocol, drain, (here, there)[via])
             for protocol, drain, via in itertools.product(["http", "grpc"], [0, 5000], [0, 1])}
    with contextlib.ExitStack() as stack:
        primaries, targets = {}, {}
        for election, (protocol, _, _) in cases.items():
            primaries[election] = hold(stack, protocol, here, "primary", election, 0)
            eventually(lambda: "elected" in primaries[election].actions(), "the primary to lead")
            hold(stack, protocol, here, "neighbor", election, 1)
            hold(stack, protocol, there, "bystander", election, 1)
            targets[election] = hold(stack, protocol, there, "target", election, 2)
        elapse(15)  # the start of a wait at another agent is known only to within the delay of a message
        for election, (_, drain, agent) in cases.items():
            assert agent.json("PUT", f"/election/{election}", {"leader": "target", "term": LONG, "drain": drain})[0] == 200
            wait_for(lambda: "elected" in targets[election].actions(), f"the target to lead {election}")
        elapse(12)  # every waiter reads the leader and announces itself within 10 s
        assert [election for election, target in targets.items() if "drain" in target.actions()] == []


def check_restart(here, there):
    for name in ("primary", "renamed"):
        with contextlib.ExitStack() as stack:
            primary = hold(stack, "http", here, "primary", name, 0)
            eventually(primary.leads, "the primary to lead")
            target = hold(stack, "http", there, "target", name, 1)
            assert here.json("PUT", f"/election/{name}", {"leader": "target", "term": LONG})[0] == 200
            wait_for(target.leads, "the target to lead")
            primary.close()
            eventually(hold(stack, "http", here, name, name, 0).leads, "the restarted primary to lead")


@pytest.mark.repetition(quick="redis")
def test_a_former_leader_does_not_hide_a_later_candidate_at_its_agent(pair):  # noqa: F811
    here, there = pair
    with contextlib.ExitStack() as stack:
        primary = hold(stack, "http", here, "primary", "job", 0)
        eventually(primary.leads, "the primary to lead")
        target = hold(stack, "http", there, "target", "job", 1)
        assert there.json("PUT", "/election/job", {"leader": "target", "term": LONG})[0] == 200
        wait_for(lambda: target.leads() and primary.actions()[-1] == "standing", "the primary to wait again")
        hold(stack, "http", here, "later", "job", 0)
        eventually(lambda: "drain" in target.actions(), "the later candidate to preempt the target")


@pytest.mark.repetition(quick="redis")
def test_a_handover_is_not_undone(pair):  # noqa: F811
    check_handovers(*pair)


@pytest.mark.repetition(quick="redis")
def test_a_primary_that_restarts_after_a_handover_leads_again(pair):  # noqa: F811
    check_restart(*pair)


@pytest.mark.thorough
def test_handovers_on_postgres(agents, request, clock):
    url = postgres_for(request).url()
    both = [agents(name, DRIVER=None, STORE=url).start(clock=clock) for name in ("one", "two")]
    check_handovers(*both)
    check_restart(*both)
    for agent in both:
        agent.stop()


@pytest.mark.thorough
def test_a_resignation_whose_event_was_missed_is_not_taken_for_a_handover(agents, request, tmp_path):
    server = Server(tmp_path / "redis")
    request.addfinalizer(server.stop)
    server.start()
    here, there = [agents(name, **on_redis([server.url])).start() for name in ("one", "two")]
    with contextlib.ExitStack() as stack:
        primary = stack.enter_context(Shell(here, "primary", 3000, "/election/default/job/hold", priority=0))
        wait_for(lambda: "renewed" in primary.actions(), "the primary to lead")
        here.pause()
        stack.callback(here.go_on)
        server.call("CLIENT", "KILL", "TYPE", "pubsub")
        there.json("DELETE", "/election/job", {"leader": "primary"})
        wait_for(hold(stack, "http", there, "second", "job", 1).leads, "the second candidate to lead")
        time.sleep(1.1)  # the next renewal is now due before the agent can subscribe again
        here.go_on()
        wait_for(lambda: primary.actions().count("elected") == 2, "the primary to lead again")
    for agent in (here, there):
        agent.stop()
