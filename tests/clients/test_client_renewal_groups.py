"""The leases of a process renew together. clients/testdata/routine.json has the schedule.

A member of a shard group is the process, because it holds many leases and a membership. The tests read the requests'
fields, and count commits, because the times of single requests vary on a busy machine.
"""
import collections
import contextlib
import threading

import pytest

from fault_proxy import FaultProxy, disconnect, forward, replace
from harness.agent import Agent
from harness.postgres import Postgres
from harness.program import wait_for
from harness.shard_workers import VARIANTS, Group

SHARDS, TERM = 12, 15000
PATIENCE_S = 120
WARNING = "request to agent failed"
TOO_MANY = replace(429, '{"code":"EXHAUSTED","message":"rate limit reached"}')

pytestmark = [pytest.mark.parametrize("variant", VARIANTS), pytest.mark.thorough]

Member = collections.namedtuple("Member", "worker group proxy server")


@pytest.fixture
def member(variant, tmp_path, request):
    """The proxy counts as a private agent, at which a group forms at once, unless the test has the parameter `shared`."""
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Postgres(autovacuum="off")).start()
        agent = Agent(tmp_path, DRIVER=None, STORE=server.url())
        stack.callback(agent.stop)
        proxy = FaultProxy(agent.start())
        stack.callback(proxy.kill)
        env = {} if getattr(request, "param", None) == "shared" else {"ELECTION_PRIVATE_ENDPOINT": proxy.url}
        group = stack.enter_context(Group([proxy.url], env, count=SHARDS, term=TERM, tick=1000))
        worker = group.worker(variant).join()
        wait_for(lambda: group.balance([worker]), "all shards", PATIENCE_S)
        yield Member(worker, group, proxy, server)
        assert len(group.tenures()) == SHARDS, "a lease was lost"


def last_requests(proxy):
    """Returns the body of the last renewal of each shard, and of the membership."""
    renewals = [each for each in list(proxy.requests) if each.method == "PATCH" or each.path.startswith("/groups/")]
    return list({each.path: each.body for each in renewals}.values())


def wait_for_batch_wait(proxy, milliseconds):
    def all_send_it():
        return [body.get("batch_wait") for body in last_requests(proxy)] == (SHARDS + 1) * [milliseconds]

    wait_for(all_send_it, f"every lease to send batch_wait={milliseconds}", PATIENCE_S)


def test_the_shards_and_the_membership_share_a_commit(member):
    def versions():
        return member.server.sql("SELECT count(*), count(DISTINCT version) FROM election.ela_records WHERE key LIKE '%orders.%' AND key !~ '^(alive|message)/'")

    wait_for_batch_wait(member.proxy, 250)
    for _ in range(2):
        wait_for(lambda: versions() == f"{SHARDS + 1}|1", "one commit for all leases", PATIENCE_S)
        count = len(member.proxy.sent("PATCH"))
        wait_for(lambda: len(member.proxy.sent("PATCH")) > count + SHARDS, "further renewals", PATIENCE_S)
    renewals = [each.body for each in member.proxy.sent("PATCH")]
    assert "batch_wait" not in renewals[0] and all(body.get("routine") for body in renewals if "batch_wait" in body)
    assert all(body["wait"] <= TERM // 3 - 250 for body in last_requests(member.proxy) if "member" in body)
    assert WARNING not in member.worker.output


@pytest.mark.parametrize(("rejection", "is_logged"), [(TOO_MANY, False), (replace(503, "<html>"), True)], ids=["429", "503"])
def test_a_rate_limit_dissolves_the_group(member, rejection, is_logged):
    wait_for_batch_wait(member.proxy, 250)
    member.proxy.faults["PATCH"] = [forward, rejection]
    wait_for_batch_wait(member.proxy, None)
    count = len(member.proxy.requests)
    wait_for(lambda: len(member.proxy.requests) > count + 2 * SHARDS, "further renewals", PATIENCE_S)
    assert not any("batch_wait" in body for body in last_requests(member.proxy))
    assert (WARNING in member.worker.output) == is_logged


@pytest.mark.parametrize("member", ["shared"], indirect=True)
def test_a_limit_on_connections_dissolves_the_group(member):
    places = threading.Semaphore(2)

    def limit(exchange):
        if exchange.command != "PATCH" or b"batch_wait" not in exchange.body:
            forward(exchange)
        elif places.acquire(blocking=False):
            try:
                forward(exchange)
            finally:
                places.release()
        else:
            disconnect(exchange)

    def has_stopped_waiting():
        return not any("batch_wait" in each.body for each in list(member.proxy.requests)[-3 * SHARDS:])

    wait_for(lambda: not has_stopped_waiting(), "a renewal with batch_wait", PATIENCE_S)
    member.proxy.default = limit
    wait_for(has_stopped_waiting, "separate renewals", PATIENCE_S)
