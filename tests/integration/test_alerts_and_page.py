"""The alert rules and the status page agree on incidents and routine events, for a monitor and for shared agents."""
import os
import re
import signal
import sys

import pytest

from harness.agent import BUILD, wait_for
from harness.alerts import RULES, Recording
from harness.browser import Page, chromium, red_texts  # noqa: F401
from harness.electctl import Electctl
from harness.pairs import eventually, postgres_for
from harness.postgres import PgBouncer
from harness.program import Program
from test_alert_incidents import STEP_S, campaign, standby_of, start_redis

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("page")]
SETUPS = ["monitor-postgres", "monitor-redis", "shared-postgres", "shared-redis"]
TERM_MS = 30000
REPLICA = """
import signal, sys
from election_agent import Election
mode, election = sys.argv[1], Election("job", term=int(sys.argv[2]))

def work(lease):
    print("leads", flush=True)
    if mode == "failing" and not lease.wait(4):  # longer than the other replica's pause, which is at most a term
        raise TimeoutError("the broker does not respond")

if mode == "short":
    election.run(work)
else:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    election.supervise(work)
    signal.sigwait([signal.SIGTERM])
    election.close()
"""


class Deployment:
    """Requires the election "job". Candidates use `first` and `second`, which are scraped only if there is no monitor."""

    def __init__(self, request, agents, directory, browser):
        self.request, self.agents, self.directory, self.browser = request, agents, directory, browser
        self.clock = request.getfixturevalue("clock") if "clock" in request.fixturenames else None
        setup, self.store = request.param.split("-")
        self.has_monitor = setup == "monitor"
        self.server = start_redis(request, directory / "redis") if self.store == "redis" else postgres_for(request)
        self.url = self.server.url if self.store == "redis" else self.server.url()
        if self.store == "pgbouncer":
            self.server = PgBouncer(self.server)
            request.addfinalizer(self.server.stop)
            self.url = self.server.start().url()

    def start(self, **settings):
        settings.update(DRIVER=None, STORE=self.url, METRIC_REQUIRED_ELECTIONS="job")
        self.first, self.second = self.scraped = [self.agents(name, **settings).start() for name in ("first", "second")]
        if self.has_monitor:  # an operator can forget to repeat store.holdoff
            self.scraped = [self.agents("monitor", STORE=self.url, METRIC_REQUIRED_ELECTIONS="job").as_monitor().start()]
        self.recording = Recording(self.clock, self.directory, *self.scraped, step=STEP_S)

    def replica(self, mode, term_s):
        """A program on the Python library, in real time."""
        prefix = [BUILD / "election-agent", "exec", f"--store={self.url}", "--"] if self.has_monitor else []
        self.first, self.second = self.second, self.first
        program = Program().run(*prefix, sys.executable, "-Bc", REPLICA, mode, term_s, env={
            "PATH": os.environ["PATH"], "PYTHONPATH": str(RULES.parents[2] / "clients/python/src"), "ELECTION_ENDPOINTS": self.first.url})
        self.request.addfinalizer(lambda: program.running() and program.interrupt(signal.SIGTERM))
        return program

    def metrics(self, name):
        return {agent.metric(f"election_agent_{name}") for agent in self.scraped}

    def reports(self, name, value):
        eventually(lambda: self.metrics(name) == {value}, f"{name} to be {value}")

    def elect(self, name):
        result = eventually(lambda: (result := campaign(self.first, name, term=TERM_MS)).get("elected") and result, "a leader")
        self.lease = {"leader": name, "token": result["token"], "term": TERM_MS}
        self.reports("has_leader", 1)

    def renew(self):
        eventually(lambda: self.clock.call(self.first.json, "PATCH", "/election/job", self.lease)[0] == 200, "the renewal")

    def follow(self):
        assert not self.clock.call(campaign, self.second, "follower", term=TERM_MS, wait=1000).get("elected")

    def stop_store(self):
        self.server.kill() if self.store == "redis" else self.server.shut_down()

    def page(self, state="Live"):
        """Opens the page after the fact, as an operator does, and waits until it has read the metrics."""
        page = Page(self.browser, self.scraped[-1].url + "/", state=state)
        page.until(lambda: page.all("#nodes li"), "the metrics")
        return page

    def shows_in_red(self, *texts, state="Live"):
        page = self.page(state)
        page.until(lambda: all(any(text in red for red in red_texts(self.browser)) for text in texts), f"{texts} in red")
        return page

    def shows_no_problem(self):
        page = self.page()
        page.until(lambda: page.text("#rows .left") and "With leader\n1" in page.text("#figures"), "the leader")
        assert red_texts(self.browser) == []

    def is_silent(self):
        self.reports("has_leader", 1)
        self.recording.repeat(360)
        self.shows_no_problem()
        assert self.recording.fired() == []

    def critical_alerts(self):
        return self.recording.evaluate('ALERTS{alertstate="firing",severity="critical"}')


@pytest.fixture(params=SETUPS)
def deployment(request, agents, tmp_path, chromium):  # noqa: F811
    yield Deployment(request, agents, tmp_path, chromium)
    chromium.get("about:blank")


# --- Incidents ---

def test_a_store_outage_is_critical_without_any_request(clock, deployment):
    deployment.start()
    deployment.elect("ann")
    deployment.stop_store()
    deployment.reports("store_available", 0)
    deployment.recording.repeat(195)
    assert deployment.critical_alerts() == ["ElectionAgentCannotDecide"]
    deployment.shows_in_red("Current leaders are unknown", state="Store unavailable")


@pytest.mark.parametrize("deployment", ["monitor-pgbouncer", "monitor-redis"], indirect=True)
def test_a_store_that_stops_responding_is_critical(clock, deployment, request):
    deployment.start()
    deployment.elect("ann")
    deployment.server.pause()
    request.addfinalizer(deployment.server.go_on)
    deployment.reports("store_available", 0)
    deployment.recording.run(210)
    assert deployment.critical_alerts() == ["ElectionAgentCannotDecide"]


@pytest.mark.parametrize("deployment", ["monitor-postgres"], indirect=True)
def test_a_read_only_database_is_critical(clock, deployment):
    deployment.start()
    deployment.elect("ann")
    deployment.server.configure("default_transaction_read_only", "on")
    deployment.recording.run(90)
    deployment.recording.repeat(195)
    assert deployment.critical_alerts() == ["ElectionRequiredLeaderMissing job"]  # the monitor's reads still succeed
    deployment.shows_in_red("No leader")


def test_all_replicas_gone_is_critical(clock, deployment):
    deployment.start()
    deployment.elect("ann")
    if deployment.has_monitor:
        deployment.first.kill()
        deployment.second.kill()
    deployment.reports("has_leader", 0)
    deployment.recording.repeat(195)
    assert deployment.critical_alerts() == deployment.recording.fired() == ["ElectionRequiredLeaderMissing job"]
    assert deployment.shows_in_red("No leader", "Without leader").leaders() == {"job": "No leader"}


@pytest.mark.parametrize("dies", ["with the store", "in the hold-off"])
def test_a_dead_leader_in_a_long_hold_off_is_critical(clock, deployment, dies):
    deployment.start(STORE_HOLDOFF="20m")
    deployment.elect("ann")
    if deployment.store == "redis":
        deployment.server.kill()
        deployment.server.start()
    else:
        deployment.server.crash()
    if dies == "in the hold-off":
        deployment.renew()
    deployment.recording.run(120, deployment.follow)
    deployment.recording.repeat(195)
    page = deployment.shows_in_red("Without leader")
    page.until(lambda: re.search("No leader|Stopped renewing", page.text("#rows .vacant")), "the red row")
    assert "With leader\n0" in page.text("#figures")
    assert deployment.critical_alerts() == ["ElectionRequiredLeaderMissing job" if deployment.has_monitor else "ElectionHasNoLeader job"]


@pytest.mark.timed
@pytest.mark.parametrize("deployment", [*SETUPS, "monitor-pgbouncer"], indirect=True)
def test_work_that_fails_slowly_on_every_replica_warns(deployment):
    deployment.start()
    for _ in range(2):
        deployment.replica("failing", term_s=3)
    wait_for(lambda: min(value or 0 for value in deployment.metrics("recent_failed_leases")) >= 4, "four failures", 90)
    deployment.recording.repeat(315)
    assert "ElectionWorkKeepsFailing job" in deployment.recording.firing()
    deployment.shows_in_red("Work keeps failing", "Failing work")


def test_leaders_that_keep_crashing_warn_from_the_fourth_crash(clock, deployment):
    deployment.start()
    for crashes in range(5):
        deployment.elect(f"replica-{crashes}")
        deployment.reports("recent_failed_leases", crashes)
        if crashes == 3:
            deployment.is_silent()
    deployment.recording.repeat(315)
    assert deployment.recording.fired() == ["ElectionWorkKeepsFailing job"] and deployment.critical_alerts() == []
    deployment.shows_in_red("Work keeps failing", "Failing work")


# --- Routine events ---

def test_a_store_restart_of_40_seconds_is_silent(clock, deployment):
    deployment.start()
    deployment.elect("ann")
    deployment.stop_store()
    end = clock.monotonic() + 40
    deployment.recording.run(30, deployment.follow)
    clock.advance(end - clock.monotonic(), step=STEP_S)
    deployment.recording.scrape()
    assert deployment.metrics("store_available") == {0}
    deployment.server.start()
    deployment.recording.run(45, lambda: clock.call(campaign, deployment.first, "bob", term=TERM_MS))
    deployment.elect("bob")
    deployment.is_silent()


def test_a_failover_that_keeps_its_leader_is_silent(clock, deployment, request):
    old = deployment.server
    if deployment.store == "postgres":
        new = standby_of(old, request)
        deployment.url = old.url().replace(f":{old.port}", f":{old.port},127.0.0.1:{new.port}")
    deployment.start(STORE_HOLDOFF="20m")
    deployment.elect("ann")
    deployment.stop_store()
    new.sql("SELECT pg_promote()") if deployment.store == "postgres" else old.start()
    deployment.renew()
    for _ in range(5):
        deployment.recording.run(15, deployment.follow)
        deployment.renew()
        assert deployment.metrics("has_leader") == {1}
    assert deployment.second.metric("election_agent_store_wait_seconds") > 0
    deployment.is_silent()


@pytest.mark.timed
def test_rolling_updates_and_recycled_workers_are_silent(deployment):
    """Both replace the leader with a process that is already waiting."""
    deployment.start()
    leader = None
    for _ in range(6):
        successor = deployment.replica("healthy", term_s=60)
        if leader:
            leader.interrupt(signal.SIGTERM)
        leader = successor
        leader.wait_for(lambda: "leads" in leader.log, "the next leader", 30)
        deployment.reports("has_leader", 1)
        deployment.recording.repeat(45)
    deployment.is_silent()
    assert deployment.metrics("recent_failed_leases") == {0}


@pytest.mark.timed
def test_short_programs_and_healthy_jobs_are_silent(deployment):
    deployment.start()
    for _ in range(5):
        assert deployment.replica("short", term_s=60).ended() == 0
        assert Electctl(deployment.first).run("run", "--once-per", "168h", "backup", "--", "true")[0] == 0
        deployment.recording.scrape()
    deployment.replica("healthy", term_s=60)
    deployment.reports("jobs", 1)
    deployment.is_silent()
    assert deployment.metrics("recent_failed_leases") == {0}
