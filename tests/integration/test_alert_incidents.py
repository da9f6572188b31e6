"""The shipped alert rules, unchanged, on the metrics of real agents: each incident fires its alert, and routine events fire none."""
import re
import shutil
import subprocess

import pytest

from harness.agent import wait_for
from harness.alerts import RULES, Recording
from harness.bulk import elect_all, pipeline
from harness.electctl import NO, YES, Electctl
from harness.pairs import postgres_for
from harness.postgres import Postgres, program
from harness.redis import Server
from harness.redis_setup import make_cluster, servers  # noqa: F401
from harness.replicated import synchronize
from harness.shards import Member, settle
from test_docs import blocks
from test_redis_cluster import move_slot

pytestmark = pytest.mark.thorough
TERM_MS = 300000
STEP_S = 1.5  # below the store timeouts


def campaign(agent, candidate, election="job", term=TERM_MS, **fields):
    return agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": term, **fields})[1]


def renew(agent, token):
    return agent.json("PATCH", "/election/job", {"leader": "ann", "term": TERM_MS, "token": token})[0]


def on_store(agents, *urls, **settings):
    return [agents(f"agent-{i}", DRIVER=None, STORE=url, **settings).start() for i, url in enumerate(urls)]


def identified(*agents):
    for agent in agents:
        wait_for(lambda: agent.metric("election_agent_store_info") and agent.metric("election_agent_store_server_info"), "the store's IDs")
    return agents


def standby_of(primary, request):
    standby = Postgres(primary)
    request.addfinalizer(standby.stop)
    return standby.start()


def start_redis(request, directory, *options):
    server = Server(directory, *options)
    request.addfinalizer(server.stop)
    return server.start()


@pytest.fixture
def agent(agents):
    return agents(EMBEDDED_PATH=":memory:").start()


# --- Stores ---

@pytest.mark.parametrize("method", ["pg_dump", "template", "base backup with a logged epoch", "redis replica"])
def test_agents_on_two_copies_of_a_store_alert(agents, clock, request, tmp_path, method):
    server = start_redis(request, tmp_path / "redis", "--repl-diskless-sync", "no") if method == "redis replica" else postgres_for(request)
    url = server.url if method == "redis replica" else server.url()
    (first,) = identified(*on_store(agents, url))
    if method == "redis replica":
        copy = start_redis(request, tmp_path / "copy", "--replicaof", "127.0.0.1", str(server.port))
        synchronize(server, copy)
        copy.call("REPLICAOF", "NO", "ONE")
        copy_url = copy.url
    elif method == "pg_dump":
        server.sql("CREATE DATABASE moved OWNER app")
        server.sql(server.tool("pg_dump", url), database="moved")
        copy_url = server.url("moved")
    elif method == "template":
        first.stop()
        server.sql("CREATE DATABASE moved TEMPLATE app OWNER app", database="postgres")
        first.start()
        copy_url = server.url("moved")
    else:
        server.sql("ALTER TABLE election.ela_epoch SET LOGGED")
        copy = standby_of(server, request)
        copy.sql("SELECT pg_promote()")
        copy_url = copy.url()
    second = agents("second", DRIVER=None, STORE=copy_url).start(clock=clock)
    identified(first, second)
    assert first.json("GET", "/status")[1]["store_id"] == second.json("GET", "/status")[1]["store_id"]
    recording = Recording(clock, tmp_path, first, second)
    recording.repeat(180)
    status, out, _ = Electctl(first).run("doctor", "--store", copy_url)
    assert status == NO and "this agent uses another copy of the store" in out, out

    second.stop()
    second.settings.update(STORE=url)
    second.environment = lambda environment=second.environment: {**environment(), "PGTZ": "Asia/Tokyo"}
    identified(second.start())
    recording.repeat(180)
    assert recording.fired() == ["ElectionAgentsUseDifferentStores"] and recording.firing() == []
    assert "split brain:" not in Electctl(first).run("doctor", "--store", url)[1]


def test_agents_on_two_copies_of_an_embedded_store_alert(agents, clock, tmp_path):
    first, second = agents("first").start(), agents("second")
    first.stop()
    shutil.copytree(first.directory / "db", second.directory / "db")
    recording = Recording(clock, tmp_path, *identified(first.start(), second.start()))
    recording.repeat(180)
    assert recording.fired() == ["ElectionAgentsUseDifferentStores"]


def test_agents_that_reach_different_majorities_of_a_quorum_use_one_store(agents, clock, request, tmp_path):
    a, b, c, unreachable = (start_redis(request, tmp_path / name) for name in "abcd")
    unreachable.stop()
    first = agents("first", DRIVER=None, STORE=f"{a.url},{b.url},{c.url}").start(clock=clock)
    second = agents("second", DRIVER=None, STORE=f"{a.url},{b.url},{unreachable.url}").start(clock=clock)
    wait_for(lambda: [agent.metric("election_agent_store_server_info") for agent in identified(first, second)] == [3, 2], "the servers")
    recording = Recording(clock, tmp_path, first, second)
    recording.repeat(180)
    assert recording.fired() == ["ElectionAgentStoreDown"]


def test_agents_on_one_cluster_report_the_same_server_after_a_slot_has_moved(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 3, "--cluster-node-timeout", "600000")

    def server_ids(agent):
        return re.findall(r'server_id="(\w+)"', agent.http("GET", "/metrics")[2])
    (first,) = identified(*on_store(agents, nodes[0].url, REDIS_MODE="cluster"))
    before = server_ids(first)
    move_slot(nodes, 0, nodes[0], nodes[1])
    (second,) = identified(agents("second", DRIVER=None, STORE=nodes[2].url, REDIS_MODE="cluster").start(clock=clock))
    clock.wait_for(lambda: server_ids(first) == server_ids(second) not in (before, []), "the new owner of the slot")


def test_clean_restarts_of_the_store_are_silent_and_an_outage_alerts(agents, clock, request, tmp_path):
    server = postgres_for(request)
    first, second = identified(*on_store(agents, server.url(), server.url()))
    token = campaign(first, "ann")["token"]
    recording = Recording(clock, tmp_path, first, second)

    def stop_store():
        server.shut_down()
        clock.wait_for(lambda: not first.ready() and not second.ready(), "the outage")

    def fail_requests():
        calls = [clock.background(renew, first, token), clock.background(campaign, second, "bob")]
        clock.wait_for(lambda: all(call.done() for call in calls), "the requests to fail")
        assert calls[0].result() == 412 and calls[1].result()["code"] == "UNAVAILABLE"

    for _ in range(2):
        stop_store()
        fail_requests()
        recording.scrape()
        server.start()
        clock.wait_for(lambda: first.ready() and second.ready(), "the store")
        assert renew(first, token) == 200 and campaign(second, "bob")["leader"] == "ann"
        recording.repeat(360)
    assert recording.fired() == []

    stop_store()
    for _ in range(8):
        fail_requests()
        recording.repeat(15)
    assert recording.fired() == ["ElectionAgentCannotDecide", "ElectionAgentStoreDown"]


def test_no_leader_during_a_long_hold_off_alerts(agents, clock, request, tmp_path):
    """A client library with this term pauses for up to 50 s, and alternates between the agents."""
    server = postgres_for(request)
    both = identified(*on_store(agents, server.url(), server.url()))
    server.crash()
    clock.wait_for(lambda: all(agent.metric("election_agent_store_epoch_changes_total") and agent.ready() for agent in both), "the hold-off")
    recording = Recording(clock, tmp_path, *both, step=STEP_S)
    for agent in both * 2:
        clock.wait_for(lambda: "hold-off" in campaign(agent, "bob", term=2 * TERM_MS)["message"], "the rejection")
        recording.run(45)
    assert recording.fired() == ["ElectionHasNoLeader job"]


@pytest.mark.parametrize("store", ["postgres", "redis"])
def test_a_failover_that_keeps_its_leader_is_silent(agents, clock, request, tmp_path, store):
    if store == "postgres":
        old = postgres_for(request)
        new = standby_of(old, request)
        url = old.url().replace(f":{old.port}", f":{old.port},127.0.0.1:{new.port}")
    else:
        old = start_redis(request, tmp_path / "redis")
        url = old.url
    first, second = identified(*on_store(agents, url, url))
    token = campaign(first, "ann")["token"]
    recording = Recording(clock, tmp_path, first, second, step=STEP_S)
    if store == "postgres":
        old.shut_down()
        new.sql("SELECT pg_promote()")
    else:
        old.kill()
        old.start()
    clock.wait_for(lambda: clock.call(renew, first, token) == 200 and second.ready(), "the restored lease")

    def work():
        clock.wait_for(lambda: renew(first, token) == 200, "the renewal")
        for agent in (first, second):
            assert not campaign(agent, "bob").get("elected")
    recording.run(210, work)
    assert first.metric("election_agent_store_wait_seconds") > 0 and second.json("GET", "/election/job")[1]["leader"] == "ann"
    assert recording.fired() == []


def test_locked_rows_are_reported_by_the_alert_the_log_and_doctor(agents, clock, request, tmp_path):
    server = postgres_for(request)
    (agent,) = identified(*on_store(agents, server.url()))
    assert campaign(agent, "ann")["elected"] and agent.json("DELETE", "/election/job", {"leader": "ann"})[0] == 200
    recording = Recording(clock, tmp_path, agent, step=STEP_S)
    with subprocess.Popen([program("psql"), "-XqAt", server.url()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as psql:
        print("BEGIN; SELECT 'locked' FROM election.ela_records WHERE key LIKE 'election/%' FOR UPDATE;", file=psql.stdin, flush=True)
        assert psql.stdout.readline() == "locked\n"
        recording.run(135, lambda: clock.call(campaign, agent, "bob"))
        assert recording.fired() == ["ElectionHasNoLeader job"]
        assert any(line["message"] == "campaign failed although the store is available" and "is locked" in line["why"] for line in agent.events())
        status, out, _ = Electctl(agent).run("doctor", "--store", server.url())
        assert status == NO and "campaigns for default/job have failed" in out and "has locked 1 election rows" in out, out
    clock.wait_for(lambda: campaign(agent, "bob").get("elected"), "a leader")
    status, out, _ = Electctl(agent).run("doctor", "--store", server.url())
    assert status == YES, out


# --- Groups ---

def work(members):
    for member in members:
        member.assign()
        member.take(set(member.held))


def start_group(agent, n, **options):
    members = [Member(agent, f"member-{i}", term=TERM_MS, **options) for i in range(n)]
    settle(members)
    return members


@pytest.mark.parametrize("failing, interval_s", [({3}, 60), ({0, 1, 2}, 30)])
def test_shards_that_keep_failing_alert_once_for_their_group(agent, clock, tmp_path, failing, interval_s):
    members = start_group(agent, 2, shards=4)
    healthy = start_group(agent, 1, group="healthy", shards=1)
    recording = Recording(clock, tmp_path, agent)
    for _ in range(660 // interval_s + 5):
        for member in members:
            shards = member.held & failing
            member.release(shards)
            member.take(shards)
        work(members + healthy)
        recording.run(interval_s)
    assert recording.fired() == ["ElectionShardKeepsFailing orders"]
    recording.repeat(330)
    assert recording.firing() == []


def test_a_group_that_has_lost_all_members_alerts(agents, clock, tmp_path):
    agent = agents(METRIC_REQUIRED_ELECTIONS="orders.0-of-4").start()
    start_group(agent, 2, shards=4)
    clock.advance(6)
    recording = Recording(clock, tmp_path, agent)
    recording.repeat(240)
    assert recording.fired() == []
    clock.jump(TERM_MS / 1000)
    recording.repeat(150)
    assert recording.firing() == ["ElectionGroupHasNoMembers orders"]

    # The agent forgets the group, but the alert for the required shard keeps firing until a member is back.
    clock.jump(3600)
    recording.repeat(240)
    assert recording.firing() == ["ElectionRequiredLeaderMissing orders.0-of-4"]
    start_group(agent, 1, shards=4)
    recording.run(15)
    assert recording.firing() == []


def test_rolling_updates_of_agents_and_members_are_silent(agents, redis, clock, tmp_path):
    first, second = identified(*on_store(agents, redis.url, redis.url, METRIC_REQUIRED_ELECTIONS="job"))
    token = campaign(first, "ann")["token"]
    members = start_group(first, 4)
    recording = Recording(clock, tmp_path, first, second, step=STEP_S)

    def rebalance():
        assert renew(members[0].agent, token) == 200
        settle(members)
        recording.run(15)

    for stopped, other in ((second, first), (first, second)):
        for member in members:
            member.agent = other
        stopped.stop()
        rebalance()
        stopped.start()
    for i in range(4):
        members.pop(0).leave()
        rebalance()
        members.append(Member(first, f"new-{i}", term=TERM_MS))
        members[-1].assign()
        rebalance()
    assert {agent.metric("election_agent_shard_repeated_failures_total") for agent in (first, second)} == {0}
    recording.repeat(900)
    assert recording.fired() == []


def test_a_group_that_has_moved_to_another_agent_is_silent(agents, redis, clock, tmp_path):
    first, second = identified(*on_store(agents, redis.url, redis.url))
    (member,) = members = [Member(first, "ann", shards=1)]
    settle(members)
    member.agent = second
    recording = Recording(clock, tmp_path, first, second, step=STEP_S)
    recording.run(75, lambda: work(members))
    assert [agent.metric("election_agent_group_members") for agent in (first, second)] == [0, 1]
    recording.repeat(300)
    assert recording.fired() == []


# --- Elections and jobs ---

def test_a_required_election_alerts_without_any_candidate(agents, clock, tmp_path):
    agent = agents(METRIC_REQUIRED_ELECTIONS="job,billing/never-started").start()
    campaign(agent, "ann")
    recording = Recording(clock, tmp_path, agent)
    clock.wait_for(lambda: [agent.metric("election_agent_has_leader", kind=kind) for kind in ("default", "billing")] == [1, 0], "both reads")
    recording.repeat(240)
    assert recording.fired() == ["ElectionRequiredLeaderMissing never-started"]
    campaign(agent, "bob", "billing/never-started", term=3600000)
    clock.jump(TERM_MS / 1000)
    recording.run(30)
    recording.repeat(240)
    assert recording.firing() == ["ElectionRequiredLeaderMissing job"]


def test_a_job_that_ran_late_and_succeeded_is_silent(agent, clock, tmp_path):
    def run(command):
        return Electctl(agent).run("run", "--schedule", "0 * * * *", "backup", "--", command, TZ="UTC")[0]

    def skip_to(minute):
        clock.jump((minute * 60 - clock.time()) % 3600)

    skip_to(1)
    assert run("true") == 0
    recording = Recording(clock, tmp_path, agent)
    skip_to(59)
    recording.run(120)
    skip_to(15)
    recording.run(120)
    assert run("false") == 1
    recording.run(120)
    assert run("true") == 0
    recording.run(15)
    skip_to(45)
    recording.run(15)
    recording.repeat(360)
    assert recording.fired() == []
    clock.jump(3600)
    recording.run(120)
    assert recording.fired() == ["ElectionJobOverdue backup"]


@pytest.mark.parametrize("ending", ["expiry", "resume"])
def test_a_paused_job_is_silent_and_alerts_if_it_does_not_run_afterward(agent, clock, tmp_path, ending):
    def run(name, command):
        return electctl.run("run", "--schedule", "0 * * * *", name, "--", command, TZ="UTC")[0]

    electctl = Electctl(agent)
    clock.jump((60 - clock.time()) % 3600)
    assert [run("recovers", "false"), run("failed", "false"), run("healthy", "true")] == [1, 1, 0]
    start = clock.time()
    assert electctl.run("jobs", "pause", "--all", "--for", "3h")[0] == 0
    recording = Recording(clock, tmp_path, agent)
    for seconds in 0, 2 * 3600:  # without the pause, the jobs would be failed and then overdue
        clock.jump(seconds)
        recording.run(15)
        recording.repeat(360)
    assert agent.metric("election_agent_jobs", state="paused") == 3
    if ending == "resume":
        assert electctl.run("jobs", "resume", "--all")[0] == 0
    else:
        clock.jump(start + 3 * 3600 - clock.time())
    recording.run(180)
    assert run("recovers", "true") == 0
    assert recording.fired() == []
    recording.run(180)
    recording.repeat(360)
    assert recording.fired() == ["ElectionJobOverdue failed", "ElectionJobOverdue healthy"]


def test_the_selector_in_the_manual_excludes_a_kind_from_flapping(agent, clock, tmp_path):
    def lead_briefly():
        for election in "locks/import", "default/scheduler":
            assert campaign(agent, "ann", election)["elected"]
            assert agent.json("DELETE", f"/election/{election}", {"leader": "ann"})[0] == 200

    recording = Recording(clock, tmp_path, agent)
    recording.run(900, lead_briefly)
    assert recording.fired() == ["ElectionFlapping import", "ElectionFlapping scheduler"]
    selector = blocks("docs/operations/monitoring.md", "promql")[0].strip()
    edited = tmp_path / "alerts.yaml"
    edited.write_text(RULES.read_text().replace(re.sub(r", kind[^}]*", "", selector), selector))
    assert recording.fired(edited) == ["ElectionFlapping scheduler"]


def test_regular_runs_of_doctor_fire_no_alert(agent, clock, tmp_path):
    recording = Recording(clock, tmp_path, agent)
    recording.run(900, lambda: Electctl(agent).run("doctor"))
    assert agent.metric("election_agent_new_leaders_total", election="electctl-doctor") > 3 * 8
    assert recording.fired() == []


def test_failing_jobs_beyond_the_series_limit_alert(agent, clock, tmp_path):
    assert Electctl(agent).run("run", "--once-per", "168h", "failed", "--", "false")[0] == 1
    record = agent.json("GET", "/elections/default/failed/checkpoint")[1]["value"]
    names = [f"default/job-{i}" for i in range(2002)]
    elect_all(agent, names)
    pipeline(agent, [("PUT", f"/elections/{name}/checkpoint", {"leader": "a", "value": record}) for name in names])
    clock.wait_for(lambda: agent.metric("election_agent_dropped_series", type="failing_jobs") == 3, "the listing")
    assert agent.metric("election_agent_dropped_series") == 3
    recording = Recording(clock, tmp_path, agent)
    recording.samples = [[{name: value for name, value in recording.samples[0][0].items() if "election=" not in name}]] * 22
    assert recording.fired() == ["ElectionSeriesDropped failing_jobs"]
