"""The Assign method: membership, assignments, limits and errors. The rules A1 to A6 are in src/core/shards/DESIGN.md."""
import concurrent.futures
import contextlib
import hashlib
import http.client
import json
import signal

import grpc
import pytest

from harness.agent import wait_for
from harness.postgres import PgBouncer, Postgres
from harness.proxy import Proxy
from harness.redis import Server
from harness.shards import LONG_WAIT_MS, TERM_MS, Member, join_leave_and_change_the_count, settle, slots, waiting_calls

REASSIGNMENTS = "election_agent_shard_reassignments_total"
VACANCY = "election_agent_shard_vacancy_seconds"


def campaign(agent, election, candidate="other", **fields):
    assert agent.json("POST", f"/election/default/{election}", {"candidate": candidate, "term": TERM_MS, **fields})[1]["elected"]


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        return list(pool.map(function, items))


def failure(future):
    status, response = future.result()
    return status, response.get("code")


def send_without_reading(target, member, wait=LONG_WAIT_MS):
    connection = http.client.HTTPConnection("127.0.0.1", target.http_port, timeout=60)
    connection.request("POST", member.path, json.dumps(member.body(wait=wait)))
    return connection


@contextlib.contextmanager
def store_settings(store, directory):
    with contextlib.ExitStack() as stack:
        if store == "redis":
            nodes = [Server(directory / f"redis-{i}").start() for i in range(3)]
            for node in nodes:
                stack.callback(node.stop)
            yield {"DRIVER": "redis", "REDIS_URLS": ",".join(node.url for node in nodes)}
        else:
            server = stack.enter_context(Postgres().start())
            if store == "pgbouncer":
                server = stack.enter_context(PgBouncer(server).start())
            yield {"DRIVER": None, "STORE": server.url()}


def test_members_join_and_leave_on_several_threads(agents):
    agent = agents(THREADS=3).start()
    join_leave_and_change_the_count(agent, agent)
    assert agent.metric(REASSIGNMENTS, kind="default") == 0


@pytest.mark.thorough
@pytest.mark.sanitized
@pytest.mark.parametrize("store", ["redis", "postgres", "pgbouncer"])
def test_members_join_and_leave_at_several_agents(agents, tmp_path, store):
    with store_settings(store, tmp_path) as settings:
        pair = [agents(name, THREADS=2, **settings).start() for name in ("here", "there")]
        join_leave_and_change_the_count(*pair)

        # Two counts that start at once: one of them wins, and the members of the other keep no slot.
        rivals = [Member(pair[i % 2], f"rival-{i}", shards=4 + i % 2, kind="race") for i in range(6)]

        def one_count_runs():
            results = in_parallel(Member.error, rivals)
            winners = {rival.name for rival, result in zip(rivals, results) if result[0] == 200}
            held = {rival.name for rival, result in zip(rivals, results) if result == (409, "HELD")}
            return [winners, held] in ([even, odd], [odd, even]) and set(slots(pair[0], "race").values()) == winners

        even, odd = ({rival.name for rival in rivals[i::2]} for i in (0, 1))
        wait_for(one_count_runs, "one count to win")
        for agent in pair:
            agent.stop()


def test_grpc(agent, stubs, pb):
    request = pb.AssignRequest(group="orders", member="ann", shards=4, term=TERM_MS, wait=LONG_WAIT_MS)
    first = stubs.election.Assign(request, timeout=60)
    assert (first.slot, list(first.assigned)) == ("orders.member-0", [0, 1, 2, 3])
    request.slot, request.token, request.version = first.slot, first.token, first.version

    canceled = stubs.election.Assign.future(request)
    wait_for(lambda: waiting_calls(agent) == 1, "the call")
    canceled.cancel()
    wait_for(lambda: waiting_calls(agent) == 0, "the cancellation")

    waiting = stubs.election.Assign.future(request, timeout=60)
    assert Member(agent, "bob", shards=4).assign() == [2, 3]
    assert (waiting.result().token, list(waiting.result().assigned)) == (first.token, [0, 1])

    for shards, code in {5: grpc.StatusCode.ALREADY_EXISTS, 0: grpc.StatusCode.INVALID_ARGUMENT}.items():
        refused = stubs.election.Assign.future(pb.AssignRequest(group="orders", member="cleo", shards=shards, term=TERM_MS), timeout=60)
        assert refused.code() == code


def test_invalid_requests_name_the_field(agent):
    slot = 'slot: must be the group\'s name followed by ".member-0" to ".member-255", got '
    for fields, message in [
        ({"member": ""}, "member: required field is missing or empty"),
        ({"member": "a\n"}, "member: must be 1 to 253 bytes of UTF-8 without control characters"),
        ({"shards": 0}, "shards: must be between 1 and 256, got 0 or missing"),
        ({"shards": 257}, "shards: must be between 1 and 256, got 257"),
        ({"term": 999}, "term: must be between 1000 and 3600000 milliseconds, got 999"),
        ({"wait": -1}, "wait: must be between 0 and 20000 milliseconds, got -1"),
        ({"wait": 20001}, "wait: must be between 0 and 20000 milliseconds, got 20001"),
        ({"token": str(2 ** 53)}, f"token: must be below 2^53, got {2 ** 53}"),
        ({"token": "1"}, slot + '""'),
        *(({"slot": name}, f'{slot}"{name}"') for name in ("mail.member-0", "orders.member-256", "orders.member-01", "orders.0-of-8")),
    ]:
        assert Member(agent, "ann").call(**fields) == (400, {"code": "INVALID", "message": message})
    for names, message in [
        ({"group": "x" * 231}, "group: must be 1 to 230 bytes, got 231"),
        ({"group": "a/b"}, 'group: must not contain "/", got "a/b"'),
        ({"group": "a\tb"}, "group: must be UTF-8 without control characters"),
        ({"kind": "a b"}, "kind: must be 1 to 63 characters of A-Z a-z 0-9 . _ -"),
    ]:
        assert Member(agent, "ann", **names).call() == (400, {"code": "INVALID", "message": message})
    assert slots(agent) == {}

    longest = Member(agent, "m" * 250, shards=256, group="é." * 76 + "%s", kind="k" * 63)
    assert longest.assign(wait=LONG_WAIT_MS) == list(range(256))
    longest.take([255])
    assert longest.assign() == list(range(256))


def test_a_member_keeps_or_regains_its_slot(agent):
    ann, bob = Member(agent, "ann"), Member(agent, "bob")
    ann.assign()
    bob.assign()
    first = bob.last

    # After a lost response, the next call has no token. It finds the slot by name, although a lower one is vacant.
    ann.resign_slot()
    again = Member(agent, "bob")
    again.assign()
    assert (again.last["slot"], again.last["token"]) == (first["slot"], first["token"])

    # The old slot now belongs to another member.
    Member(agent, "cleo").assign()
    ann.assign()
    assert slots(agent) == {"orders.member-0": "cleo", "orders.member-1": "bob", "orders.member-2": "ann"}

    last = ann.last
    ann.assign(wait=100)
    assert ann.last == last


def test_a_waiting_call_does_not_bring_back_a_departed_member(agent):
    ann = Member(agent, "ann")
    ann.assign()

    def renewed_at():
        return agent.json("GET", "/elections/default/orders.member-0")[1]["renewed_at"]

    before = renewed_at()
    waiting = ann.start_waiting()
    wait_for(lambda: renewed_at() != before, "the renewal")
    ann.resign_slot()
    assert failure(waiting) == (404, "NOT_FOUND")
    assert slots(agent) == {}


@pytest.mark.thorough
def test_a_proxy_that_keeps_the_call_of_a_departed_member_open(agent, tmp_path):
    proxy = Proxy("nginx", tmp_path / "nginx", agent, to_agent="proxy_http_version 1.1; proxy_ignore_client_abort on;")
    try:
        ann, bob = Member(agent, "ann"), Member(agent, "bob")
        settle([ann, bob])
        with contextlib.closing(send_without_reading(proxy, ann)):
            wait_for(lambda: waiting_calls(agent) == 1, "the call")
            bob.assign()  # two rounds, so the renewal that began before them has ended
            bob.assign()
        assert waiting_calls(agent) == 1
        ann.leave()
        wait_for(lambda: waiting_calls(agent) == 0, "the call to end")
        assert bob.assign() == list(range(8))
        assert slots(agent) == {"orders.member-1": "bob"}
    finally:
        proxy.stop()


def test_leases_that_only_resemble_those_of_the_group_are_ignored(agent):
    campaign(agent, "orders.member-0", metadata="many")
    for name in ("orders.member-01", "orders.8-of-8", "orders.00-of-4", "orders.eu.member-0", "orders.eu.0-of-2", "orders"):
        campaign(agent, name, metadata="4")
    for i in range(40):  # more than the first page, before, between and after the group's own names
        campaign(agent, f"orders.{('0', 'a', 'z')[i % 3]}{i}")
    ann = Member(agent, "ann")
    assert (ann.assign(), ann.last["slot"]) == (list(range(8)), "orders.member-1")


def test_a_member_with_another_count_is_rejected_and_loses_its_slot(agent):
    ann, bob = Member(agent, "ann"), Member(agent, "bob")
    settle([ann, bob])
    assert bob.call(shards=16) == (409, {
        "code": "HELD", "message": 'shard count mismatch: group "orders" is running with 8 shards, got 16; '
                                   "a new count takes effect after all members with the old count have left"})
    assert slots(agent) == {"orders.member-0": "ann"}

    # The old count stays in force while any of its shards has a leader.
    ann.leave()
    new = Member(agent, "cleo", shards=16)
    assert new.error() == (409, "HELD") and slots(agent) == {}
    bob.release(bob.held)
    assert new.assign() == list(range(16))


def test_a_shard_that_its_assignee_does_not_take_is_offered_to_another_member(agents, clock):
    agent = agents().start()
    ann, hung = Member(agent, "ann", shards=2), Member(agent, "hung", shards=2)
    ann.assign()
    ann.take([0])
    assert hung.assign() == [1] and ann.assign() == [0]
    clock.jump(5)
    assert ann.assign() == [0] and agent.metric(REASSIGNMENTS, kind="default") == 0
    assert agent.metric(VACANCY, kind="default", group="orders") >= 5

    waiting = ann.start_waiting()
    clock.wait_for(waiting.done, "the offer", seconds=30)
    assert ann.assigned == [0, 1] and hung.assign() == [1]
    assert agent.metric(REASSIGNMENTS, kind="default") == 1
    (warning,) = wait_for(lambda: [event for event in agent.events() if event.get("part") == "shards"], "the warning")
    assert (warning["group"], warning["shard"], warning["assignee"]) == ("orders", 1, "hung")

    # The offer ends with the vacancy.
    ann.take([1])
    assert ann.assign() == [0] and agent.metric(VACANCY) is None


def test_departures_crashes_and_a_new_count_leave_no_vacancy_to_alert_on(agents, clock):
    agent = agents().start()
    ann, bob, crashed = (Member(agent, name, shards=3) for name in ("ann", "bob", "crashed"))
    settle([ann, bob, crashed])
    bob.leave()
    settle([ann, crashed])

    def pass_time(seconds, *members):
        for _ in range(seconds // 15):
            clock.jump(15)
            for member in members:
                member.assign()
                member.take()

    def series():
        return agent.metric(VACANCY), agent.metric("election_agent_leaderless_seconds"), agent.metric("election_agent_leaderless_elections")

    pass_time(75, ann)
    assert ann.assign() == [0, 1, 2] and series() == (None, None, 0)

    new = Member(agent, "new", shards=2)
    assert new.error() == (409, "HELD")
    ann.leave()
    settle([new])
    pass_time(30, new)
    assert series() == (None, None, 0)

    new.leave()
    pass_time(45)
    assert series() == (None, None, 0) and agent.metric(REASSIGNMENTS) == 0


def test_standby_and_shutdown_end_waiting_calls(agents):
    agent = agents(THREADS=2).start()
    members = [Member(agent, f"m{i}", shards=1, group=f"g{i}") for i in range(4)]
    in_parallel(Member.assign, members)
    waiting = [member.start_waiting() for member in members]
    assert agent.json("PUT", "/status", {"state": "standby"})[0] == 200
    assert [failure(call) for call in waiting] == [(418, "STANDBY")] * 4
    assert members[0].error() == Member(agent, "new").error() == (418, "STANDBY")

    assert agent.json("PUT", "/status", {"state": "active"})[0] == 200
    waiting = [member.start_waiting() for member in members]
    agent.stop()
    assert [failure(call) for call in waiting] == [(503, "LEAVING")] * 4


def test_a_store_outage_ends_waiting_calls(agents, redis):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url).start()
    ann = Member(agent, "ann")
    settle([ann])
    waiting = ann.start_waiting()
    Member(agent, "bob", group="mail").assign()  # takes longer than the waiting call's first round
    redis.kill()
    for status, response in (waiting.result(), ann.call(), Member(agent, "cleo").call()):
        assert (status, response["code"]) == (412, "UNAVAILABLE") and response["message"].startswith("store unavailable")


def test_a_member_keeps_its_slot_after_a_disconnect(agent):
    ann = Member(agent, "ann")
    ann.assign()
    with contextlib.closing(send_without_reading(agent, ann)):
        wait_for(lambda: waiting_calls(agent) == 1, "the call")
    wait_for(lambda: waiting_calls(agent) == 0, "the disconnect")
    assert slots(agent) == {"orders.member-0": "ann"}


def test_a_member_that_stops_while_it_joins_keeps_no_slot(agents, redis):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url).start()
    bob = Member(agent, "bob")
    bob.assign()
    redis.pause()
    with contextlib.closing(send_without_reading(agent, Member(agent, "ann"), wait=0)):
        wait_for(lambda: waiting_calls(agent) == 1, "the call")
    redis.go_on()
    wait_for(lambda: waiting_calls(agent) == 0, "the call to end")
    assert slots(agent) == {"orders.member-0": "bob"}


def test_limits(agents):
    agent = agents(LIMIT_ELECTIONS=2, LIMIT_CALLER_STREAMS=1).start()
    ann, bob = Member(agent, "ann"), Member(agent, "bob")
    ann.assign()
    bob.assign()
    assert Member(agent, "cleo").call() == (429, {"code": "EXHAUSTED", "message": "too many elections: limits.elections is reached"})
    assert Member(agent, "ann").assign() == ann.assign() == [0, 1, 2, 3]

    waiting = ann.start_waiting()
    assert Member(agent, "cleo").call(wait=1)[1]["message"] == "too many streams from one caller: limits.caller_streams is reached"
    assert bob.call(wait=1)[0] == 200
    assert bob.assign() == [4, 5, 6, 7]
    bob.resign_slot()
    assert waiting.result()[0] == 200


@pytest.mark.thorough
@pytest.mark.sanitized
def test_the_largest_group(agents):
    agent = agents(THREADS=2).start()
    members = [Member(agent, f"worker-{i}", shards=256, term=600000) for i in range(257)]
    in_parallel(Member.assign, members[:32])
    assignments = in_parallel(Member.assign, members[:32])
    assert sorted(sum(assignments, [])) == list(range(256)) and set(map(len, assignments)) == {8}
    in_parallel(Member.take, members[:32])
    assert in_parallel(Member.assign, members[:32]) == assignments

    # A slot that another call has picked in the same round is skipped, so the last ones may need a retry.
    in_parallel(lambda member: wait_for(lambda: member.call()[0] == 200, "a slot"), members[32:256])
    assert sorted(in_parallel(Member.assign, members[:256])) == [[shard] for shard in range(256)]
    assert members[256].call() == (429, {"code": "EXHAUSTED", "message": 'too many members: all 256 slots of group "orders" are taken'})


def test_permissions(agents, tmp_path):
    rules = {"worker": "candidate default orders.* as=worker-*", "one-slot": "candidate default orders.member-0",
             "plain": "candidate default orders", "observer": "observer *", "mail": "observer default mail.*"}
    tokens = tmp_path / "tokens"

    def write_tokens():
        tokens.with_suffix(".new").write_text("".join(f"{hashlib.sha256(token.encode()).hexdigest()} {rule}\n" for token, rule in rules.items()))
        tokens.with_suffix(".new").rename(tokens)

    def bearer(token):
        return {"Authorization": f"Bearer {token}"}

    def member(token, name="worker-1", **names):
        return Member(agent, name, headers=bearer(token), **names)

    write_tokens()
    agent = agents(AUTH_TOKENS_FILE=tokens, AUTH_BIND_CANDIDATE="true").start()
    assert Member(agent, "worker-1").error() == (401, "UNAUTHENTICATED")
    for token in ("one-slot", "plain", "observer"):
        assert member(token).call()[1]["message"] == 'permission denied: role "candidate" is required for election "default/orders.member-*"'
    assert member("worker", group="mail").error() == member("worker", kind="other").error() == (403, "DENIED")
    assert member("worker", "boss").call()[1]["message"] == "permission denied: member: must be the caller's own name (auth.bind_candidate)"

    worker = member("worker")
    worker.assign()
    worker.take([0])
    wait_for(lambda: 'group="orders"' in agent.http("GET", "/metrics", headers=bearer("observer"))[2], "the vacancy metric")
    assert "orders" not in agent.http("GET", "/metrics", headers=bearer("mail"))[2]

    waiting = worker.start_waiting()
    rules["worker"] = "observer *"
    write_tokens()
    agent.signal(signal.SIGHUP)
    assert failure(waiting) == (403, "DENIED")
