"""Replicated services under `election-agent exec`, with only a database. tests/integration/test_exec.py covers its process handling."""
import contextlib
import os
import re
import signal
import time

import pytest

from harness.agent import BUILD, wait_for
from harness.alerts import Recording
from harness.postgres import Postgres
from harness.redis import Server
from harness.replicas import LEASES, STARTUP_S, Replicas, service

pytestmark = [pytest.mark.thorough, pytest.mark.timed]

SHORT_TERM_S = 2  # for leases that must expire; a busy machine may also lose them at other times
LONG_TERM_S = 600  # for leases that must not; waiting for one to expire fails the test
OUTAGE = re.compile("store is unavailable|node is excluded from the quorum")


class OnPostgres:
    """During the outage, connections are refused."""

    def __init__(self, stack, _):
        self.server = stack.enter_context(Postgres()).start()
        self.url = self.server.url()

    @contextlib.contextmanager
    def outage(self):
        self.server.shut_down()
        yield
        self.server.start()


class OnRedis:
    """During the outage, a majority is silent. A restart would be followed by a hold-off as long as the requested term."""

    def __init__(self, stack, directory):
        self.servers = [Server(directory / f"redis-{i}") for i in range(3)]
        for server in self.servers:
            stack.callback(server.stop)
            server.start()
        self.url = ",".join(server.url for server in self.servers)

    @contextlib.contextmanager
    def outage(self):
        for server in self.servers[1:]:
            server.pause()
        yield
        for server in self.servers[1:]:
            server.go_on()


@pytest.fixture(params=[OnPostgres, OnRedis], ids=["postgresql", "redis"])
def store(request, tmp_path):
    with contextlib.ExitStack() as stack:
        yield request.param(stack, tmp_path)


def start_three(replicas, term_s):
    for replica in [replicas.add(term_s) for _ in range(3)]:
        replica.serves()


def test_replicas_survive_a_crash_an_outage_a_rolling_restart_and_agent_crashes(tmp_path, language, store):
    with Replicas(tmp_path, service(language), store.url) as replicas:
        start_three(replicas, SHORT_TERM_S)

        crashed = replicas.all_work_runs().replica
        crashed.signal(signal.SIGKILL)
        crashed.has_exited()
        replicas.all_work_runs()

        # The crashed replica's replacement starts during the outage.
        logged = {replica: len(replica.agent_log) for replica in replicas.running}
        with store.outage():
            expired = time.monotonic() + SHORT_TERM_S
            replicas.add(SHORT_TERM_S)
            for replica in replicas.running:
                replica.wait_for(lambda: OUTAGE.search(replica.agent_log, logged.get(replica, 0)), "the agent to report the outage", STARTUP_S)
            wait_for(lambda: any("request to agent failed" in replica.output for replica in replicas.running), "a library to report the outage")
            time.sleep(max(0, expired + 0.3 - time.monotonic()))  # time for work that ignores the deadline to show up
            assert [tick for name in LEASES for tick in replicas.ticks(name, expired)] == []
        replicas.all_work_runs()

        # A rolling restart, which also changes the term.
        for old in replicas.running:
            replicas.add(LONG_TERM_S).serves()
            old.shut_down()
            leader = replicas.all_work_runs()

        for crashes in 1, 2:
            agent = leader.replica.agent_pid()
            os.kill(agent, signal.SIGKILL)
            wait_for(lambda: leader.replica.agent_pid() not in (None, agent), "a new agent")
            leader.replica.wait_for(lambda: leader.replica.get() == str(leader.token), "the new agent to report the same lease")
            leader.replica.wait_for(lambda: leader.replica.agent_log.count("the election agent died") == crashes, "the report of the crash")
            replicas.all_work_runs()
        assert {(tick.token, tick.pid) for tick in replicas.ticks("scheduler", leader.at)} == {(leader.token, leader.replica.pid)}

        # Only resignations can explain these handovers. The first ones go through the restarted agent.
        while len(replicas.running) > 1:
            leader.replica.shut_down()
            leader = replicas.all_work_runs()
        leader.replica.shut_down()
        assert replicas.overlaps() == []


def test_a_healthy_run_is_silent_and_a_shared_agent_alerts_when_no_replica_is_left(bare_rig, store):
    # Only the agents that members call export a group's metrics. Any agent can watch a shard, which is an election.
    shard = "tenants.0-of-3"
    shared = bare_rig.new_agent(DRIVER=None, STORE=store.url, METRIC_REQUIRED_ELECTIONS=f"scheduler,{shard}").start()
    wait_for(lambda: not shared.metric("election_agent_store_node_state", state="recovering"), "all new Redis servers to join the quorum")

    def alerts(has_leader):
        wait_for(lambda: [shared.metric("election_agent_has_leader", election=name) for name in ("scheduler", shard)] == [has_leader] * 2,
                 f"election_agent_has_leader to be {has_leader}")
        recording = Recording(None, bare_rig.directory, shared)
        recording.repeat(600)
        return recording.fired()

    with Replicas(bare_rig.directory, service("python"), store.url) as replicas:
        start_three(replicas, LONG_TERM_S)
        replicas.all_work_runs()
        for old in replicas.running:
            replicas.add(LONG_TERM_S).serves()
            old.shut_down()
            leader = replicas.all_work_runs()
        assert int(shared.json("GET", "/election/scheduler")[1]["token"]) == leader.token
        assert {"scheduler", shard} <= {one["election"] for one in shared.json("GET", "/elections")[1]["leaders"]}
        assert shared.metric("election_agent_leader_changes_total", reason="resigned") > 0
        assert alerts(has_leader=1) == []

        for replica in replicas.running:
            replica.shut_down()
        assert alerts(has_leader=0) == [f"ElectionRequiredLeaderMissing {name}" for name in ("scheduler", shard)]
        assert [replica.agent_log + replica.output for replica in replicas.all] == [""] * 6
        assert replicas.overlaps() == []
        shared.stop()


def test_starting_on_healthy_redis_servers_reports_no_outage(tmp_path):
    """In some starts, the agent reads the store's ID before the store is ready."""
    with contextlib.ExitStack() as stack:
        command = [BUILD / "electctl", "elect", "leaders"]
        replicas = stack.enter_context(Replicas(tmp_path, command, OnRedis(stack, tmp_path).url))
        for _ in range(10):
            assert [replica.has_exited() for replica in [replicas.add() for _ in range(3)]] == [0, 0, 0]
        assert [replica.agent_log for replica in replicas.all if "store is unavailable" in replica.agent_log] == []


@pytest.mark.parametrize("language, server", [("python", "postgresql"), ("go", "redis"), ("typescript", "redis"), ("java", "redis")])
def test_the_first_error_names_a_rejected_password(tmp_path, language, server):
    """With a term of 9 s, a campaign times out after 8 s, which is less than the agent waits for a store that is down."""
    with contextlib.ExitStack() as stack:
        if server == "postgresql":
            url, cause = stack.enter_context(Postgres()).start().url(password="wrong"), "authentication failed"
        else:
            redis = Server(tmp_path / "redis", "--requirepass", "secret")
            stack.callback(redis.stop)
            url, cause = redis.start().url.replace("//", "//:wrong@"), "WRONGPASS"
        replica = stack.enter_context(Replicas(tmp_path, service(language), url)).add(9)
        errors = replica.wait_for(lambda: re.findall("request to agent failed.*", replica.output), "the first error", STARTUP_S)
        assert cause in errors[0]
