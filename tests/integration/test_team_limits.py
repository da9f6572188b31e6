"""Limits on an agent that several teams share."""
import contextlib
import socket
import time

import grpc
import pytest

from harness.callers import Callers
from harness.holders import Holder
from harness.postgres import Postgres

LEASE = {"candidate": "a", "term": 600000}


@pytest.fixture
def teams(tmp_path):
    return Callers(tmp_path / "tokens", **{name: f"candidate {name} label=team-{name}" for name in ("orders", "billing", "mail")})


@pytest.fixture(params=["embedded", "redis", pytest.param("postgres", marks=pytest.mark.thorough)])
def store(request):
    if request.param == "postgres":
        with Postgres() as database:
            database.start()
            yield {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": database.url()}
    else:
        yield {"DRIVER": "redis", "REDIS_URLS": request.getfixturevalue("redis").url} if request.param == "redis" else {}


def rejections(agent, what="request"):
    agent.stop()
    return [line for line in agent.events() if line["message"] == f"{what} rejected by a limit"]


@pytest.mark.parametrize("in_use, leaked", [(0, 50), (40, 13)])
@pytest.mark.repetition(quick="embedded")
def test_a_leak_leaves_room_for_other_kinds(store, agents, teams, in_use, leaked):
    agent = agents(AUTH_TOKENS_FILE=teams.path, LIMIT_ELECTIONS=50, **store).start()

    def campaign(team, name):
        return agent.http("POST", f"/election/{team}/{name}", LEASE, teams.header(team))[0]

    assert all(campaign("mail", i) == 200 for i in range(in_use))
    assert [campaign("orders", i) for i in range(60)] == [200] * leaked + [429] * (60 - leaked)
    for _ in range(3):  # a job has no leader between its runs
        assert campaign("billing", "job") == 200
        assert agent.http("DELETE", "/election/billing/job", {"leader": "a"}, teams.header("billing"))[0] == 200
        assert campaign("orders", "another") == 429
    assert agent.http("POST", "/groups/billing/workers", {"member": "a", "shards": 1, "term": 600000}, teams.header("billing"))[0] == 200
    assert {(line["limit"], line["caller"].split()[0]) for line in rejections(agent)} == {("limits.elections", "team-orders")}


def test_a_leak_of_kinds_ends_with_the_reserve(agents):
    agent = agents(LIMIT_ELECTIONS=20).start()
    assert [agent.http("POST", f"/election/kind-{i}/job", LEASE)[0] for i in range(24)] == [200] * 22 + [429] * 2


@pytest.mark.parametrize("limit, count", [("rate", 40), ("caller_rate", 1)])
def test_a_rate_limited_log_line_names_the_limit_and_the_caller(agents, teams, limit, count):
    agent = agents(AUTH_TOKENS_FILE=teams.path, **{f"LIMIT_{limit.upper()}": 1}).start()
    began = time.monotonic()
    for _ in range(count):
        agent.wait_for(lambda: agent.http("GET", "/election/orders/job", None, teams.header("orders"))[0] == 429, "a rejection")
    lines = rejections(agent)
    assert 1 <= len(lines) <= 11 + time.monotonic() - began
    assert lines[0]["limit"] == f"limits.{limit}" and lines[0]["caller"].startswith("team-orders") and lines[0]["client"].startswith("127.0.0.1:")
    assert teams.tokens["orders"] not in agent.output


def test_a_connection_that_is_closed_before_any_request_is_logged(agents):
    agent = agents(LIMIT_CALLER_CONNECTIONS=1).start()
    with contextlib.ExitStack() as stack:
        def connect():
            with contextlib.suppress(ConnectionError):
                stack.enter_context(socket.create_connection(("127.0.0.1", agent.http_port), 60))
            return "connection rejected" in agent.output

        agent.wait_for(connect, "the warning")
    line = rejections(agent, "connection")[0]
    assert line["limit"] == "limits.caller_connections" and line["client"].startswith("127.0.0.1:")


def test_leaders_keep_their_leases_at_the_stream_limit(agents):
    agent = agents(LIMIT_ALL_STREAMS=4).start()
    tokens = [int(agent.json("POST", f"/election/job{i}", LEASE)[1]["token"]) for i in range(2)]
    waiting = {**LEASE, "wait": 1}
    with contextlib.ExitStack() as cleanup:
        def hold(**fields):
            holder = Holder(agent, **fields)
            cleanup.callback(holder.vanish)
            return holder

        for i in range(4):
            hold(election=f"leak{i}").wait("elected")
        assert agent.http("POST", "/election/other", waiting)[0] == 429
        assert agent.http("PATCH", "/election/job0", {"leader": "a", "term": 600000})[0] == 200
        assert agent.json("POST", "/election/job0", waiting)[1]["elected"]
        assert hold(election="job0", token=tokens[0]).wait("renewed").token == tokens[0]
        assert hold(election="job1", token=tokens[1]).stream.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, "the reserve is bounded"
