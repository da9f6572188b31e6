"""What the log and the metrics report about elections and jobs, on every store. test_alerts.py runs Prometheus on top."""
import json
import re
import subprocess

import pytest

from harness.agent import BUILD, wait_for
from harness.callers import Callers
from harness.calls import Client
from harness.electctl import Electctl
from harness.events import Events
from harness.pairs import duration, eventually, postgres_for, skip
from harness.program import NotYet
from harness.shards import Member, settle


@pytest.fixture(params=["embedded", "redis", pytest.param("postgres", marks=pytest.mark.thorough)])
def pair(request, agents, clock):
    """Two agents on one store. On the embedded store, both are the same."""
    if request.param == "embedded":
        return (agents(THREADS=2).start(),) * 2
    url = request.getfixturevalue("redis").url if request.param == "redis" else postgres_for(request).url()
    return agents("first", DRIVER=None, STORE=url, THREADS=2).start(), agents("second", DRIVER=None, STORE=url).start()


def campaign(agent, election, candidate, term=60000, **fields):
    return agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": term, **fields})[1]


def logged(agent, message="leader changed"):
    return [line for line in agent.events() if line["message"] == message]


def subscribed(agent):
    """Redis holds requests back until the agent has subscribed to the changes."""
    assert agent.json("GET", "/election/none")[0] == 404
    return agent


def test_every_agent_logs_each_leader_change(pair):
    first, second = map(subscribed, pair)
    assert campaign(first, "billing", "ann")["elected"]
    assert first.json("PUT", "/election/billing", {"leader": "bob", "term": 60000})[0] == 200
    skip(0.8)  # a line waits for the request that caused it
    wait_for(lambda: len(logged(second)) == 2, "the handover")
    assert first.json("DELETE", "/election/billing", {"leader": "bob"})[0] == 200
    skip(0.8)
    wait_for(lambda: len(logged(second)) == 3, "the resignation")
    campaign(first, "billing", "cleo", duration(10000, 3000))
    skip(11)
    for agent in pair:
        wait_for(lambda: len(logged(agent)) == 5, "the expiry")
        lines = logged(agent)
        assert [(line["kind"], line["election"], line["reason"], line["leader"]) for line in lines] == [
            ("default", "billing", *change) for change in
            [("elected", "ann"), ("handed_over", "bob"), ("resigned", ""), ("elected", "cleo"), ("expired", "")]]
        assert [lines[i]["previous"] for i in (1, 2, 4)] == ["ann", "bob", "cleo"]
        assert [agent.metric("election_agent_leader_changes_total", reason=reason) for reason in ("elected", "expired")] == [2, 1]
    assert [line.get("method") for line in logged(first)] == ["Campaign", "Handover", "Resign", "Campaign", None]
    assert logged(first)[1]["client"].startswith("127.0.0.1") and logged(first)[1]["caller"] == "anonymous"
    assert first is second or not any("caller" in line for line in logged(second))


@pytest.mark.repetition(quick="redis")
def test_every_agent_reports_the_same_elections_jobs_and_store(pair):
    first, second = pair
    for election in ("a", "b", "other/c"):
        assert campaign(first, election, "ann")["elected"]
    run = ["run", "--once-per", "168h"]
    assert Electctl(first).run(*run, "good", "--", "true")[0] == 0
    assert Electctl(first).run(*run, "--attempts", "1", 'bad "job" \\', "--", "sh", "-c", "exit 42")[0] == 42
    skip(6)  # the interval between listings
    for agent in pair:
        wait_for(lambda: [agent.metric("election_agent_elections", kind=kind) for kind in ("default", "other")] == [2, 1], "all elections")
        wait_for(lambda: agent.metric("election_agent_jobs") == 2, "both jobs")
        bad = {"election": r'bad \"job\" \\'}
        assert agent.metric("election_agent_job_state", election="good", state="ok") == 1
        assert agent.metric("election_agent_job_state", **bad, state="failed") == 1
        assert [agent.metric("election_agent_job_failed_attempts", **job) for job in (bad, {"election": "good"})] == [1, 0]
        assert agent.metric("election_agent_job_last_success_timestamp_seconds", **bad) is None
        assert agent.metric("election_agent_job_last_failure_timestamp_seconds", **bad) > 1e9
        store_id = wait_for(lambda: first.json("GET", "/status")[1].get("store_id"), "the store's ID")
        wait_for(lambda: agent.metric("election_agent_store_info", store_id=store_id) == 1, "the same ID")
        wait_for(lambda: [line["store_id"] for line in logged(agent, "store identified")] == [store_id], "the ID in the log")


def test_a_vacancy_with_a_waiting_candidate_is_reported_until_there_is_a_leader(pair):
    first, second = pair
    campaign(first, "locked", "ann", 1000, lock_delay=600000)
    campaign(first, "abandoned", "ann", 1000)
    with Events(second, "/election/default/locked/hold", "-d", '{"candidate":"bob","term":60000}'):
        wait_for(lambda: second.metric("election_agent_streams", type="hold"), "the candidate")
        eventually(lambda: second.metric("election_agent_leaderless_seconds", election="locked", reason="lock_delay"), "the vacancy")
        assert second.metric("election_agent_leaderless_elections") == 1
        assert first.json("PUT", "/election/locked", {"leader": "cleo", "term": 60000})[0] == 200
        eventually(lambda: second.metric("election_agent_leaderless_seconds") is None, "its end")


@pytest.mark.thorough
def test_a_hold_off_is_reported_as_the_reason_of_a_vacancy(agents, request, clock):
    server = postgres_for(request)
    agent = agents(DRIVER=None, STORE=server.url()).start()
    assert campaign(agent, "other", "ann")["elected"]
    server.crash()

    def reported():
        campaign(agent, "job", "bob", 300000)
        return agent.metric("election_agent_leaderless_seconds", election="job", reason="hold_off")
    clock.wait_for(reported, "the vacancy")


def test_a_hold_off_is_no_vacancy_while_the_leader_keeps_its_lease(agents, redis, clock):
    first, second = (agents(name, DRIVER=None, STORE=redis.url).start() for name in ("first", "second"))
    renewal = {"leader": "ann", "term": 300000, "token": campaign(first, "kept", "ann", 300000)["token"]}
    redis.kill()
    redis.start()
    eventually(lambda: clock.call(first.json, "PATCH", "/election/kept", renewal)[0] == 200 and second.ready(), "the restored lease")

    def vacancies():
        return [campaign(second, name, "bob", 300000) and second.metric("election_agent_leaderless_seconds", election=name) for name in ("kept", "new")]
    eventually(lambda: (vacancies()[1] or 0) >= 5, "the vacancy of the other election")
    eventually(lambda: vacancies()[0] is None, "no vacancy")


def test_requested_waiting_is_not_latency(agent, clock):
    for election, term in [("job", 30000), ("other", 60000), ("drained", 30000)]:
        assert campaign(agent, election, "ann", term)["elected"]
    with Client(agent, "http1.1") as client:
        won, lost = (client.start("Campaign", election=election, candidate="bob", term=60000, wait=40000) for election in ("job", "other"))
        handover = client.start("Handover", election="drained", leader="bob", term=60000, drain=30000)
        wait_for(lambda: agent.metric("election_agent_requests_in_flight") == 3, "the requests to wait")
        clock.wait_for(lambda: agent.metric("election_agent_requests_in_flight") == 0, "the responses")
        assert [call.end() for call in (won, lost, handover)] == ["OK"] * 3
    assert won.responses[0]["elected"] and not lost.responses[0]["elected"]
    for action, count in [("campaign", 5), ("handover", 1)]:
        assert agent.metric("election_agent_request_duration_seconds_count", action=action) == count
        assert agent.metric("election_agent_request_duration_seconds_sum", action=action) < 20  # each request waited for 30 s or more


def test_the_log_of_changes_is_limited_and_counts_what_it_omits(agents):
    agent = agents(EMBEDDED_PATH=":memory:").start()
    with Client(agent, "http1.1") as client:
        for i in range(200):
            assert client.call("Handover", election="flapping", leader=f"c{i}", term=60000).code == "OK"
    assert campaign(agent, "quiet", "ann")["elected"]
    assert agent.metric("election_agent_new_leaders_total") == agent.metric("election_agent_new_leaders_total", election="flapping") == 200
    agent.stop()
    omitted = sum(line["omitted"] for line in logged(agent, "too many leader changes; some were not logged"))
    assert omitted > 0 and len(logged(agent)) + omitted == 201


def test_the_log_names_the_token_that_forced_a_change_and_a_scrape_shows_only_readable_names(agents, tmp_path):
    callers = Callers(tmp_path / "tokens", team="candidate orders label=orders-team", ops='admin * label=ops"1')
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    for name, path in [("ops", "/election/secret/e"), ("team", "/election/orders/e")]:
        for i in range(5):
            assert agent.http("PUT", path, {"leader": f"c{i}", "term": 60000}, callers.header(name))[0] == 200
    assert agent.http("DELETE", "/election/orders/e", {"leader": "c4", "token": 1}, callers.header("ops"))[0] == 404
    assert agent.http("DELETE", "/election/orders/e", {"leader": "c4"}, callers.header("team"))[0] == 200
    for name, kinds in [("ops", {"orders", "secret"}), ("team", {"orders"})]:
        assert set(re.findall(r'kind="(\w+)",election=', agent.http("GET", "/metrics", None, callers.header(name))[2])) == kinds
    agent.stop()
    assert (logged(agent)[-1]["reason"], logged(agent)[-1]["caller"]) == ("resigned", f"orders-team (token {callers.lines['team'][:8]})")
    assert logged(agent, "admin request")[0]["caller"] == f"ops\"1 (token {callers.lines['ops'][:8]})"


def test_a_hold_stream_is_logged_as_the_caller(agent):
    with Events(agent, "/election/default/job/hold", "-d", '{"candidate":"ann","term":60000}'):
        wait_for(lambda: logged(agent), "the election")
    wait_for(lambda: len(logged(agent)) == 2, "the resignation")
    assert [(line["reason"], line["method"]) for line in logged(agent)] == [("elected", "Hold"), ("resigned", "Hold")]


def check_config(agent):
    return subprocess.run([BUILD / "election-agent", "--check-config"], env=agent.environment(), cwd=agent.directory, capture_output=True,
                          text=True, timeout=60)


def test_required_elections_are_read_from_the_store(agents, redis, clock):
    first = agents("first", DRIVER=None, STORE=redis.url, METRIC_REQUIRED_ELECTIONS="job, default/job, billing/a/b").start()
    second = agents("second", DRIVER=None, STORE=redis.url).start()

    def series():
        return re.findall(r'^election_agent_has_leader.*kind="(.*)",election="(.*)"} (.)', first.http("GET", "/metrics")[2], re.M)
    assert campaign(second, "job", "ann", 600000)["elected"]
    eventually(lambda: series() == [("default", "job", "1"), ("billing", "a/b", "0")], "both elections")
    assert second.json("DELETE", "/election/job", {"leader": "ann"})[0] == 200
    eventually(lambda: series() == [("default", "job", "0"), ("billing", "a/b", "0")], "the resignation")
    redis.kill()
    eventually(lambda: series() == [] and first.metric("election_agent_store_available") == 0, "the outage")
    assert first.metric("election_agent_store_server_info") is None

    invalid = check_config(agents(METRIC_REQUIRED_ELECTIONS="billing/"))
    assert invalid.returncode == 78 and "metric.required_elections: election" in invalid.stderr


def test_failed_leases_of_a_required_election_count_for_15_minutes(agents, clock):
    agent = agents(METRIC_REQUIRED_ELECTIONS="job", THREADS=3).start()

    def failures_after(seconds):
        clock.jump(seconds)
        return agent.metric("election_agent_recent_failed_leases")

    for priority, failures in (999999, 0), (1000000, 1):
        assert campaign(agent, "job", "ann", 60000)["elected"]
        agent.json("POST", "/election/job", {"candidate": "bob", "term": 60000, "priority": priority})
        assert agent.json("DELETE", "/election/job", {"leader": "ann"})[0] == 200
        assert failures_after(1) == failures
    assert campaign(agent, "job", "ann", 60000)["elected"] and campaign(agent, "other", "ann", 60000)["elected"]
    assert [failures_after(minutes * 60) for minutes in (5, 8, 2, 5)] == [2, 2, 1, 0]


@pytest.mark.repetition
def test_a_leader_that_stops_renewing_in_a_hold_off_is_missing(agents, request, clock):
    server = postgres_for(request)
    agent = agents(DRIVER=None, STORE=server.url(), STORE_HOLDOFF="5m", METRIC_REQUIRED_ELECTIONS="job").start()
    lease = {"leader": "ann", "term": 20000, "token": campaign(agent, "job", "ann", 20000)["token"]}
    server.crash()
    eventually(lambda: clock.call(agent.json, "PATCH", "/election/job", lease)[0] == 200, "the renewal")
    eventually(lambda: agent.metric("election_agent_has_leader") == 1, "the restored lease")
    eventually(lambda: agent.metric("election_agent_has_leader") == 0, "the missed term")
    eventually(lambda: campaign(agent, "job", "bob", 20000) and agent.metric("election_agent_leaderless_seconds", reason="hold_off"), "the vacancy")
    assert agent.json("GET", "/election/job")[1]["leader"] == "ann"


def test_a_group_is_reported_with_its_failures_and_after_its_last_member(pair):
    first, second = map(subscribed, pair)
    ann = Member(second, "ann", shards=3, term=600000)
    ann.assign()
    ann.take([0, 1])
    for _ in range(6):
        ann.release([1])
        ann.take([1])

    def state():
        return [second.metric("election_agent_group_members", group="orders"), bool(second.metric("election_agent_shard_repeated_failures_total")),
                *(second.metric("election_agent_group_shards", state=state) for state in ("owned", "vacant"))]
    eventually(lambda: state() == [1, True, 2, 1] or NotYet(state()), "the group")
    assert Member(first, "bob", shards=4).error() == (409, "HELD")
    wait_for(lambda: [line["member"] for line in logged(first, "shard count mismatch; the member cannot join")] == ["bob"], "the warning")
    ann.leave()
    eventually(lambda: state()[0] == 0, "the departure")


def test_rebalancing_is_not_a_shard_failure(agent):
    ann, bob = Member(agent, "ann", shards=2, term=600000), Member(agent, "bob", shards=2, term=600000)
    settle([ann])
    for _ in range(3):  # shard 1 is released six times, three of them by a member that leaves
        bob.assign()
        settle([ann, bob])
        bob.leave()
        settle([ann])
    assert agent.metric("election_agent_shard_repeated_failures_total") == 0


def test_a_lost_store_setting_is_reported(agents):
    lost = check_config(agents(DRIVER=None, DATABASE_URL="postgres://app:secret@db.invalid/app"))
    assert lost.returncode == 78 and "EA_DATABASE_URL holds a store URL" in lost.stderr and "secret" not in lost.stderr
    empty = check_config(agents(DRIVER=None, STORE="", LOG_LEVEL="error"))
    assert empty.returncode == 0 and "EA_STORE is empty" in empty.stderr


def test_rules_that_cannot_work_are_reported_with_their_line(agents, tmp_path):
    (tmp_path / "tokens").write_text("cert:a candidate orders,billing\ncert:a candidate orders*\ncert:a candidate orders as=worker-*\n")
    for bind, lines in [("false", [1, 3]), ("true", [1])]:
        checked = check_config(agents(AUTH_TOKENS_FILE=tmp_path / "tokens", AUTH_BIND_CANDIDATE=bind))
        assert checked.returncode == 0 and [json.loads(line)["line"] for line in checked.stderr.splitlines() if "as written" in line] == lines
    made = subprocess.run([BUILD / "election-agent", "--new-token", "candidate", "orders/nightly"], capture_output=True, text=True, timeout=60)
    assert made.returncode == 78 and "the kind matches no request" in made.stderr and made.stdout == ""
