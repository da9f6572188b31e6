"""Answers to "why is there no leader?" and "is this the right store?": blocked elections, candidates, jobs and store IDs.

The tests that take `pair` also run on Kubernetes, in tests/kube/test_agent_diagnosis.py.
"""
import json
import os
import re
import signal
import uuid

import pytest

from harness import clock as clocks
from harness.agent import wait_for
from harness.callers import Callers
from harness.electctl import NO, WRONG_USE, YES
from harness.electctl import Electctl as RealTimeElectctl
from harness.events import Events
from harness.pairs import eventually, postgres_for, skip
from harness.postgres import Postgres
from harness.program import BUILD, Program
from harness.rest_calls import campaign, leader_of, resign
from harness.run import ELECTCTL
from harness.terminal import Terminal

LONG = 60000
STORE_ID = re.compile(r"[0-9a-f]{16}")


class Electctl(RealTimeElectctl):
    """On the clock, as every client of a Redis server on the clock must be."""

    def run(self, *words, **env):
        return super().run(*words, **clocks.environment() | env)


@pytest.fixture(params=["redis", pytest.param("postgres", marks=pytest.mark.thorough)])
def store(request, clock):
    return request.getfixturevalue("redis") if request.param == "redis" else postgres_for(request)


@pytest.fixture
def url(store):
    return store.url() if isinstance(store, Postgres) else store.url


@pytest.fixture
def prefix():
    return "t" + uuid.uuid4().hex[:8]


@pytest.fixture
def on(agents, prefix):
    def start(name, url, **settings):
        return agents(name, **{"DRIVER": None, "EMBEDDED_PATH": None, "STORE": url, "KEY_PREFIX": prefix, **settings}).start()

    return start


@pytest.fixture
def pair(on, url):
    return on("first", url), on("second", url, THREADS=2)


@pytest.fixture
def background():
    """Starts commands, which are killed at the end of the test."""
    started = []

    def start(*command):
        started.append(Program().run(*command, env=os.environ | clocks.environment()))
        return started[-1]

    yield start
    for program in started:
        if program.running():
            program.signal(signal.SIGTERM)
        program.ended(20)


def store_id(agent):
    return eventually(lambda: agent.json("GET", "/status")[1].get("store_id"), "the store ID")


def info(agent, election="job"):
    return agent.json("GET", f"/elections/default/{election}")[1]


def candidates(answer):
    return {candidate["name"] for candidate in answer.get("candidates", [])}


def hold(agent, candidate, term=LONG):
    return Events(agent, "/election/default/job/hold", "--json", json.dumps({"candidate": candidate, "term": term}))


# Store IDs

def test_agents_on_one_store_report_one_id(pair):
    first, second = pair
    eventually(lambda: store_id(first) == store_id(second), "the agents to agree")
    known = store_id(first)
    assert STORE_ID.fullmatch(known)
    for agent in pair:
        agent.stop()
    assert store_id(second.start()) == known


def test_an_embedded_store_keeps_its_own_id(agents):
    first, second = agents("first").start(), agents("second").start()
    known = store_id(first)
    assert STORE_ID.fullmatch(known) and store_id(second) != known
    first.kill()
    assert store_id(first.start()) == known


@pytest.mark.parametrize("layout", ["auto", "flat", "kind"])
def test_redis_has_an_id_with_every_key_layout(on, redis, layout):
    assert STORE_ID.fullmatch(store_id(on("agent", redis.url, REDIS_KEY_LAYOUT=layout)))


def test_a_running_agent_restores_the_id_that_redis_lost(on, redis, prefix, clock):
    known = store_id(on("first", redis.url))
    redis.call("HDEL", f"{prefix}/info/node", "id")
    clock.wait_for(lambda: known in (redis.call("HGET", f"{prefix}/info/node", "id") or ""), "the ID to return")


@pytest.mark.repetition
def test_doctor_finds_a_store_that_the_agent_does_not_use(on, url, prefix):
    agent = on("agent", url)
    known, electctl = store_id(agent), Electctl(agent)
    status, out, _ = electctl.run("doctor", "--store", url, "--key-prefix", prefix)
    assert status == YES and known in out, out
    status, out, _ = electctl.run("doctor", "--store", url, "--key-prefix", "unused")
    assert status == NO and f"split brain: this agent uses store ID {known}, but the store that you specified has no ID" in out, out
    other = store_id(on("other", url, KEY_PREFIX=prefix + "x"))
    status, out, _ = electctl.run("doctor", "--store", url, ELECTCTL_KEY_PREFIX=prefix + "x")
    assert status == NO and f"store ID {known}, but the store that you specified has ID {other}" in out, out


def test_doctor_contacts_no_agent_unless_one_is_named(redis, background, monkeypatch):
    monkeypatch.delenv("ELECTCTL_HOST", raising=False)
    doctor = background(ELECTCTL, "doctor", "--store", redis.url)
    assert doctor.ended(20) == YES and "8080" not in doctor.output and "agent unreachable" not in doctor.output, doctor.output


def test_run_prints_the_id_of_its_store(on, url, prefix):
    agent = on("agent", url)
    for target in ([], ["--store", url, "--key-prefix", prefix]):
        status, _, err = Electctl(agent).run("run", "-v", *target, "job", "--", "true")
        assert status == 0 and f"store ID {store_id(agent)}" in err, err


def test_run_warns_of_a_leader_under_the_default_prefix_of_libelection(on, redis, background):
    assert campaign(on("agent", redis.url, KEY_PREFIX="job"), "job", "library", LONG)[1]["elected"]
    run = background(ELECTCTL, "run", "--store", redis.url, "job", "--", "sleep", "1000")
    wait_for(lambda: "also has a leader under another key prefix" in run.output, "the warning")


# Candidates

def test_every_agent_lists_the_candidates_of_all(pair):
    first, second = pair
    assert campaign(first, "job", "leader", LONG)[1]["elected"]
    assert not campaign(second, "job", "polling", LONG)[1]["elected"]
    with hold(second, "next"), hold(second, "behind the next"), hold(first, "local"):
        expected = {"leader", "polling", "next", "behind the next", "local"}
        for agent in pair:
            wait_for(lambda: candidates(info(agent)) == expected, f"all candidates in {info(agent)}")
        assert [one["name"] for one in info(first)["candidates"] if one["leading"]] == ["leader"]


def test_direct_candidates_and_those_of_agents_see_each_other(on, url, prefix, background):
    agent, store = on("agent", url), ["--store", url, "--key-prefix", prefix]
    assert campaign(agent, "job", "leader", LONG)[1]["elected"]
    background(ELECTCTL, "run", *store, "--candidate", "direct", "job", "--", "true")
    with hold(agent, "waiting"):
        expected = {"leader", "direct", "waiting"}
        wait_for(lambda: candidates(info(agent)) == expected, "the direct candidate")
        wait_for(lambda: candidates(Electctl(agent).json("elect", "info", "job", *store)[1]) == expected, "the agent's candidate")


def test_a_handover_finds_a_candidate_by_its_name_without_the_suffix(pair):
    first, second = pair
    assert campaign(first, "job", "web-1.0123456789ab", LONG)[1]["elected"]
    with hold(second, "web-2.95e8bfe9042c"), hold(second, "web-2.example.0123456789ab"):
        wait_for(lambda: len(candidates(info(first))) == 3, "the candidates")
        assert Electctl(first).run("elect", "handover", "job", "web-2", "30s", "--from", "web-1", "--drain=0")[::2] == (YES, "")
        assert leader_of(second, "job") == "web-2.95e8bfe9042c"


def test_a_handover_to_an_ambiguous_or_unknown_name_lists_the_choices(agent):
    electctl = Electctl(agent)
    assert campaign(agent, "job", "old", LONG)[1]["elected"]
    assert electctl.run("elect", "handover", "job", "web-1", "30s", "--drain=0")[::2] == (YES, "")  # no candidate waits
    with hold(agent, "web-2.aaaaaaaaaaaa"), hold(agent, "web-2.bbbbbbbbbbbb"):
        wait_for(lambda: {"web-2.aaaaaaaaaaaa", "web-2.bbbbbbbbbbbb"} <= candidates(info(agent)), "the candidates")
        status, _, err = electctl.run("elect", "handover", "job", "web-2", "30s")
        assert status == WRONG_USE and "ambiguous" in err and "web-2.aaaaaaaaaaaa" in err and "web-2.bbbbbbbbbbbb" in err
        assert leader_of(agent, "job") == "web-1"
        status, _, err = electctl.run("elect", "handover", "job", "web-3", "30s", "--drain=0")
        assert status == YES and '"web-3" is not a live candidate' in err and "web-2.aaaaaaaaaaaa" in err


@pytest.mark.parametrize("command, advice", [(["handover", "job", "b", "30s", "--drain=0"], "--drain"), (["resign", "job", "a"], "step-down")])
def test_an_operator_is_warned_of_a_possible_overlap(agent, command, advice):
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    terminal = Terminal(BUILD / "electctl", "--host", Electctl(agent).host, "elect", *command)
    try:
        terminal.says(f"electctl: warning: the previous leader may keep working.*{advice}.*")
    finally:
        terminal.end()


# Blocked elections

def test_a_lock_delay_is_visible_at_every_agent(pair):
    first, second = pair
    assert campaign(first, "job", "a", 1000, lock_delay=600000)[1]["elected"]
    skip(1.2)
    for agent in pair:
        wait_for(lambda: info(agent).get("blocked") == "lock_delay", "the lease to expire")
        assert 0 < info(agent)["blocked_for"] <= 600000
        assert re.search(r"blocked by +lock delay for .*, until 20", Electctl(agent).run("elect", "info", "job")[1])
    status, out, _ = Electctl(second).run("elect", "campaign", "job", "b", "10s")
    assert status == NO and out.startswith("not elected; lock delay for "), out


def test_standby_is_visible(agent, background):
    assert agent.json("PUT", "/status", {"state": "standby"})[0] == 200
    assert campaign(agent, "job", "a")[1]["blocked"] == "standby"
    run = background(ELECTCTL, "run", "-v", "--host", Electctl(agent).host, "job", "--", "true")
    wait_for(lambda: "blocked by" in run.output and "standby" in run.output, "the reason")
    assert info(agent)["blocked"] == "standby" and "blocked_for" not in info(agent)


def lose_data(store):
    if isinstance(store, Postgres):
        store.crash()
    else:
        store.kill()
        store.start()


def test_a_hold_off_and_its_candidates_are_visible_everywhere(on, store, url, prefix, background):
    first, second = on("first", url, STORE_HOLDOFF="5m"), on("second", url, STORE_HOLDOFF="5m")
    direct = ["--store", url, "--key-prefix", prefix, "--store-holdoff", "5m"]
    lose_data(store)
    skip(2)
    for name, target in [("remote", ["--host", Electctl(first).host]), ("direct", direct)]:
        run = background(ELECTCTL, "run", "-v", *target, "--candidate", name, "job", "--", "true")
        run.wait_for(lambda: "blocked by a hold-off" in run.output, f"the {name} candidate to report the hold-off", 20)
    for agent in (first, second):
        wait_for(lambda: info(agent).get("blocked") == "hold_off" and candidates(info(agent)) == {"remote", "direct"}, "the candidates")
        assert info(agent)["leader"] == "" and 0 < info(agent)["blocked_for"] <= 310000
    assert first.metric("election_agent_store_wait_seconds") > 0
    for target in ([], direct):
        status, out, _ = Electctl(second).run("elect", "info", "job", *target)
        assert status == YES and re.search(r"blocked by +hold-off for ", out), out


def test_a_hold_off_that_only_a_long_term_causes_is_visible(on, store, url):
    agent = on("agent", url)
    assert campaign(agent, "other", "a", 1000)[1]["elected"]
    lose_data(store)
    eventually(lambda: "hold-off" in campaign(agent, "job", "probe", 300000)[1].get("message", ""), "the hold-off")
    with hold(agent, "waiting", 300000):
        wait_for(lambda: info(agent).get("blocked_for", 0) > 60000, "the hold-off for the candidate's term")
        assert agent.metric("election_agent_store_wait_seconds") > 60


# Jobs

def write_checkpoint(agent, kind, election, value):
    assert campaign(agent, f"{kind}/{election}", "writer", LONG)[1]["elected"]
    assert agent.json("PUT", f"/elections/{kind}/{election}/checkpoint", {"leader": "writer", "value": value})[0] == 200
    assert resign(agent, f"{kind}/{election}", "writer")[0] == 200


def all_jobs(agent, page_size):
    jobs, token = [], ""
    while True:
        status, _, text = agent.http("GET", f"/jobs?page_size={page_size}&page_token={token}")
        page = json.loads(text)
        assert status == 200 and len(page["jobs"]) <= page_size, text
        jobs += [f"{job['kind']}/{job['election']}" for job in page["jobs"]]
        if not (token := page["next_page_token"]):
            return jobs


RECORD = '{"invoked_at":"2026-01-02T03:00:00.000Z","finished_at":"2026-01-02T03:04:05.000Z","host":"db-1","candidate":"db-1.0a0b0c0d"}'


def test_jobs_are_listed_page_by_page_without_other_checkpoints(pair):
    first, second = pair
    expected = ["billing/a", "billing/c", "default/a", "orders/z"]
    for name in expected:
        write_checkpoint(first, *name.split("/"), RECORD)
    write_checkpoint(first, "billing", "b", "offset=42")
    wait_for(lambda: all_jobs(second, 100) == expected, "the jobs")
    assert all_jobs(second, 1) == all_jobs(second, 2) == expected
    job = second.json("GET", "/jobs")[1]["jobs"][0]
    assert (job["state"], job["last_success"]) == ("ok", {"at": "2026-01-02T03:04:05.000Z", "host": "db-1"})


def test_a_caller_sees_only_the_jobs_that_it_may_observe(agents, tmp_path):
    agent = agents(THREADS=2).start()
    for name in ["a/first", "b/mine", "c/secret"]:
        write_checkpoint(agent, *name.split("/"), RECORD)
    agent.stop()
    callers = Callers(tmp_path / "tokens", observer="observer b")
    agent.settings["AUTH_TOKENS_FILE"] = callers.path
    status, _, text = agent.start().http("GET", "/jobs?page_size=1", headers=callers.header("observer"))
    page = json.loads(text)
    assert (status, [job["election"] for job in page["jobs"]], page["next_page_token"]) == (200, ["mine"], "")


def test_an_invalid_page_of_jobs_is_rejected(agent):
    for query in ["page_size=1001", "page_size=-1", "page_token=nonsense"]:
        status, error = agent.json("GET", f"/jobs?{query}")
        assert status == 400 and error["message"].startswith(query.partition("=")[0])
