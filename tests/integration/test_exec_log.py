"""The leader changes that the private agent of `election-agent exec` logs."""
import json

import pytest

from harness.electctl import YES, Electctl
from harness.pairs import postgres_for
from test_exec import ELECTCTL, run, start  # noqa: F401

SHARDS = [f"orders.{i}-of-64" for i in range(64)]


def changes(lines):
    rows = [json.loads(line) for line in list(lines) if "leader changed" in line]
    return [(row["election"].partition(".")[0], row["reason"], row["leader"], row.get("previous_reason")) for row in rows]


def take(command, elections, name):
    for election in elections:
        assert json.loads(command.call("POST", f"/election/{election}", {"candidate": name, "term": 15000})[1])["elected"]


@pytest.mark.parametrize("store", ["postgres", "redis"])
@pytest.mark.repetition(quick="redis")
def test_agent_logs_its_own_leases_and_why_the_previous_one_ended(request, store, start, clock):  # noqa: F811
    url = postgres_for(request).url() if store == "postgres" else request.getfixturevalue("redis").url
    first, second = (start(f"--store={url}", "--log_format=json", env=clock.environment()) for _ in range(2))

    def are_ready():
        """Also wakes the agents. They have closed the descriptor through which the clock does that."""
        return all(command.call("GET", "/readyz")[0] == 200 for command in (first, second))

    clock.wait_for(are_ready, "the store")
    take(first, ["job", *SHARDS], "a")
    clock.wait_for(lambda: are_ready() and changes(first.log), "the first line")
    assert (changes(first.log), changes(second.log)) == ([("job", "elected", "a", None)], [])
    clock.advance(17, each=are_ready)
    take(second, ["job", *SHARDS], "b")
    for election in *SHARDS, "job":
        assert second.call("DELETE", f"/election/{election}", {"leader": "b"})[0] == 200
    clock.wait_for(lambda: are_ready() and len(changes(second.log)) >= 3, "the resignation")
    assert changes(second.log) == [("job", "elected", "b", "expired"), ("orders", "elected", "b", "expired"), ("job", "resigned", "", None)]
    assert sorted(changes(first.log)[1:]) == [("job", "expired", "", None), ("orders", "expired", "", None)]


def test_target_of_a_handover_logs_its_lease(redis, start, clock):  # noqa: F811
    command = start(f"--store={redis.url}", "--log_format=json")
    command.wait_for(lambda: command.call("GET", "/readyz")[0] == 200, "the store")
    assert Electctl().run("elect", "handover", "job", "a", "1m", "--store", redis.url)[0] == YES
    waiting = clock.background(command.call, "POST", "/election/job", {"candidate": "b", "term": 15000, "wait": 30000})
    command.wait_for(lambda: '"b"' in command.call("GET", "/elections/default/job")[1], "the candidate")
    assert Electctl().run("elect", "handover", "job", "b", "1m", "--drain=0", "--store", redis.url)[0] == YES
    assert json.loads(waiting.result()[1])["elected"]
    assert command.wait_for(lambda: changes(command.log), "the line") == [("job", "handed_over", "b", None)]


@pytest.mark.parametrize("flags, mode, lines", [([], [], 2), ([], ["--once-per=1h"], 0), (["--log_level=warning"], [], 0),
                                                (["--log_level=info"], ["--once-per=1h"], 2)])
def test_healthy_jobs_and_an_explicit_level(flags, mode, lines):
    result = run("--store=memory", "--log_format=json", *flags, "--", ELECTCTL, "run", "job", *mode, "--", "true")
    assert result.returncode == 0 and len(changes(result.stderr.splitlines())) == lines, result.stderr


# Each row has an election, its steps before and after a pause, and the reasons logged by then and in the end.
FIRST_GRANTS = [
    ("slow-job", "read take", "record resign", [], []),
    ("leader", "take read", "", ["elected"], ["elected"]),
    ("reelected", "take read resign take", "", ["elected", "resigned", "elected"], ["elected", "resigned", "elected"]),
    ("inspected", "read take", "", [], ["elected"]),
    ("inspected-and-resigned", "read take", "resign", [], ["elected", "resigned"]),
    ("last", "take", "", ["elected"], ["elected"]),
]


def test_first_grant_of_a_job_is_not_logged_although_its_record_is_late(redis, start, clock):  # noqa: F811
    command = start(f"--store={redis.url}", "--log_format=json", env=clock.environment())
    tokens = {}

    def is_ready():
        return command.call("GET", "/readyz")[0] == 200

    def perform(election, steps):
        lease, checkpoint = f"/election/{election}", f"/elections/default/{election}/checkpoint"
        for step in steps.split():
            status, body = command.call(*{
                "read": ("GET", checkpoint), "record": ("PUT", checkpoint, {"leader": "a", "token": tokens.get(election), "value": record}),
                "take": ("POST", lease, {"candidate": "a", "term": 600000}), "resign": ("DELETE", lease, {"leader": "a"})}[step])
            assert status == (404 if step == "read" else 200), body
            if step == "take":
                tokens[election] = json.loads(body)["token"]

    def reasons(election):
        return [reason for name, reason, *_ in changes(command.log) if name == election]

    clock.wait_for(is_ready, "the store")
    assert Electctl().run("run", "model", "--once-per=1h", "--store", redis.url, "--", "true")[0] == YES
    record = json.loads(command.call("GET", "/elections/default/model/checkpoint")[1])["value"]
    for election, before, *_ in FIRST_GRANTS:
        perform(election, before)
    clock.wait_for(lambda: is_ready() and reasons("last"), "the lines that are not deferred")
    for election, _, after, early, _ in FIRST_GRANTS:
        assert reasons(election) == early, election
        perform(election, after)
    clock.wait_for(lambda: is_ready() and reasons("inspected"), "the deferred line")
    assert [reasons(row[0]) for row in FIRST_GRANTS] == [row[-1] for row in FIRST_GRANTS]
