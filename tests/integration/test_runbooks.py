"""Follows docs/operations/runbooks.md, with leaders behind a private agent and with direct leaders.

Only the addresses are replaced. The tests stand in for `ssh HOST systemctl ...`, the migration tool and `sleep`.
"""
import json
import pathlib
import re
import signal
import subprocess
from collections.abc import Callable

import pytest

from harness.clock import Clock
from harness.pairs import postgres_for
from harness.ports import free_port
from harness.postgres import Postgres, program
from harness.program import SANITIZER, Program, wait_for
from harness.redis import Server
from harness.redis_setup import servers  # noqa: F401
from harness.transcript import Shell, Step, installed_environment, save_python_files, sections
from test_tutorial import PAGE as TUTORIAL
from test_tutorial import TERM_S, URL, move_to_morning, wait_for_a_term

RUNBOOKS = sections("docs/operations/runbooks.md")
CONNECT, *CHECKS = RUNBOOKS["Connect and check"]
PAUSE_A_LEADER = sections("docs/reference/electctl.md")["Pausing a leader with a handover"]
EXEC = ["election-agent", "exec", "--"]
WORKER = ["electctl", "run", "scheduler", "--restart", "--", "sh", "-c", "echo scheduling with token $ELECTION_TOKEN in process $$; exec sleep 3600"]
CRON_JOB = Step("electctl run report --schedule '0 2 * * *' -- true", "...")
# The tutorial's loop prints nothing when it ends.
REPORT_STOP = """
def schedule(lease, work=schedule):
    work(lease)
    print(f"stopped with token {lease.fencing_token}", flush=True)
"""


def operator_environment(directory: pathlib.Path) -> dict[str, str]:
    """Ignores a developer's agent on localhost:8080. test_default_agent.py covers an agent on that port."""
    return {**installed_environment(directory), "ELECTCTL_HOST": "none"}


def start_replica(command: list[str], directory: pathlib.Path, env: dict[str, str], url: str) -> Program:
    """`exec` removes ELECTCTL_STORE, so its command uses the agent."""
    store = {"EA_STORE": url, "ELECTCTL_STORE": url}
    return Program().run(*command, cwd=directory, env={**env, **store})


def stop_replica(replica: Program) -> None:
    replica.signal(signal.SIGTERM)
    assert replica.ended() in (0, -signal.SIGTERM, 128 + signal.SIGTERM) and not SANITIZER.search(replica.output), replica.output


def tokens_of(*replicas: Program) -> set[int]:
    return {int(token) for replica in replicas for token in re.findall(r"scheduling with token (\d+)", replica.output)}


class Shop:
    """The tutorial's service on PostgreSQL, or its equivalent with `electctl run --store`, and the operator's shell."""

    def __init__(self, is_direct: bool, database: Postgres, directory: pathlib.Path, clock: Clock) -> None:
        self.is_direct, self.database, self.directory, self.clock = is_direct, database, directory, clock
        self.env = operator_environment(directory)
        self.replicas: dict[str, Program] = {}
        save_python_files(TUTORIAL, directory)
        with open(directory / "scheduler.py", "a") as scheduler:
            scheduler.write(REPORT_STOP)
        for tool in "pg_dump", "pg_restore", "psql":  # of the server's version
            (directory / tool).symlink_to(program(tool))
        self.shell = Shell(directory, self.env, {URL: database.url(), "postgres://app@db/staging": database.url("staging")},
                           {"ssh": self.ssh})

    def start(self, host: str, database: str = "app") -> Program:
        command = WORKER if self.is_direct else [*EXEC, "python", "service.py", str(free_port())]
        self.replicas[host] = start_replica(command, self.directory, self.env, self.database.url(database))
        return self.replicas[host]

    def start_candidate(self, host: str) -> None:
        def candidates() -> set[str]:
            election = self.election()
            return {candidate["name"] for candidate in election.get("candidates", [])} - {election["leader"]}

        before = candidates()
        self.start(host).wait_for(lambda: candidates() - before, f"{host} to campaign")

    def ssh(self, host: str, tool: str, action: str, unit: str) -> None:
        assert (tool, unit) == ("systemctl", "shop")
        if action != "start":
            stop_replica(self.replicas.pop(host))
        if action == "start":
            self.start(host)
        elif action == "restart":
            self.wait_for_work()
            self.start_candidate(host)

    def query(self, *words: str) -> dict:
        """Does not use the shell, which can be waiting for a stand-in."""
        command = ["electctl", *words, "-o", "json", "--store", self.database.url()]
        return json.loads(subprocess.run(command, env=self.env, stdout=subprocess.PIPE, timeout=120).stdout)

    def election(self) -> dict:
        return self.query("elect", "info", "scheduler")

    def job_state(self) -> str:
        return self.query("jobs")["jobs"][0]["state"]

    def check_paused(self, minutes: int) -> None:
        election = self.election()
        assert election["leader"] == "maintenance" and minutes - 2 < int(election["expires_in"]) / 60000 <= minutes
        assert max(tokens_of(*self.replicas.values())) < int(election["token"])
        wait_for(lambda: all(map(self.has_stopped_work, self.replicas.values())), "the work to stop")

    def has_stopped_work(self, replica: Program) -> bool:
        if self.is_direct:
            return not any(pathlib.Path("/proc", pid).exists() for pid in re.findall(r"in process (\d+)", replica.output))
        return all(f"stopped with token {token}" in replica.output for token in tokens_of(replica))

    def wait_for_work(self) -> str:
        """Returns the host that works with the current lease's token."""
        def working_host() -> str | None:
            token = int(self.election().get("token", 0))
            return next((host for host, replica in self.replicas.items() if token in tokens_of(replica)), None)

        return wait_for(working_host, "the leader's work")

    def wait_out_hold_off(self) -> None:
        """For replicas that have just started."""
        wait_for(lambda: self.database.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") != "0", "a replica to connect")
        wait_for_a_term(self.clock, lambda: tokens_of(*self.replicas.values()), "the end of the hold-off")

    def close(self) -> None:
        self.shell.close()
        for replica in self.replicas.values():
            replica.signal(signal.SIGTERM)
        for replica in self.replicas.values():
            replica.ended()
            assert not SANITIZER.search(replica.output), replica.output


@pytest.fixture(params=["agent", "direct"])
def shop(request: pytest.FixtureRequest, tmp_path: pathlib.Path, clock: Clock) -> Shop:
    """web-1 leads, and web-2 waits."""
    move_to_morning(clock)
    shop = Shop(request.param == "direct", postgres_for(request), tmp_path, clock)
    request.addfinalizer(shop.close)
    shop.database.sql("CREATE TABLE orders AS SELECT 1 id", user="app")
    shop.shell.follow(CONNECT)
    leader = shop.start("web-1")
    leader.wait_for(lambda: tokens_of(leader), "the first leader")
    shop.start_candidate("web-2")
    if shop.is_direct:
        shop.shell.follow(CRON_JOB)
    wait_for(lambda: shop.query("jobs")["jobs"], "the job's record")
    return shop


def test_every_section_with_commands_has_a_test() -> None:
    tests = pathlib.Path(__file__).read_text() + pathlib.Path(__file__).with_name("test_redis_restarts.py").read_text()
    assert set(re.findall(r'RUNBOOKS\["(.*?)"\]', tests)) == set(RUNBOOKS)


@pytest.mark.thorough
def test_check_and_deploy(shop: Shop) -> None:
    *deployment, step_down = RUNBOOKS["Deploy"]
    shop.shell.follow(*CHECKS, *deployment)
    assert shop.wait_for_work() == "web-1" and "expired" not in str(shop.election()["events"])
    token = int(shop.election()["token"])
    shop.shell.follow(step_down)
    assert max(tokens_of(shop.replicas[shop.wait_for_work()])) > token
    if not shop.is_direct:
        history = shop.shell.execute("electctl elect info scheduler")[1]
        assert history.count("electctl/step-down") == 1 and re.search(rf"resigned +\S+ +{token}", history), history


@pytest.mark.thorough
def test_migrate_the_schema(shop: Shop) -> None:
    (shop.directory / "migrate").write_text("#!/bin/sh\nelectctl elect leaders\n")
    (shop.directory / "migrate").chmod(0o755)
    assert shop.shell.follow(*RUNBOOKS["Migrate the schema"]).count("pause@") == 2
    assert shop.wait_for_work() and shop.job_state() == "ok"


@pytest.mark.thorough
def test_pause_and_resume(shop: Shop) -> None:
    [foreground] = RUNBOOKS["Pause and resume"]
    shop.shell.follow(foreground._replace(command=foreground.command.replace("2h", "1s")))
    shop.wait_for_work()


@pytest.mark.thorough
def test_pause_without_a_process(shop: Shop) -> None:
    for step, state in zip(RUNBOOKS["Pause a job"], ["paused", "ok"], strict=True):
        shop.shell.follow(step)
        assert shop.job_state() == state
    pause, extend, resume = PAUSE_A_LEADER
    shop.shell.follow(pause)
    shop.clock.advance(TERM_S + 1)
    shop.check_paused(minutes=10)
    shop.shell.follow(extend)
    shop.check_paused(minutes=30)
    shop.shell.follow(resume)
    shop.wait_for_work()


@pytest.mark.thorough
def test_restore_a_backup_and_wait_out_the_hold_off(shop: Shop) -> None:
    dump, *restore, start_hold_off = RUNBOOKS["Restore a backup"]
    *time_left, leader = RUNBOOKS["Wait out a hold-off"]
    token = int(shop.election()["token"])
    shop.shell.follow(dump)
    shop.database.sql("DROP TABLE orders")
    before_restore = shop.clock.monotonic()
    shop.shell.follow(*restore)
    shop.wait_out_hold_off()
    assert shop.clock.monotonic() - before_restore >= TERM_S
    shop.shell.follow(leader)
    assert min(tokens_of(*shop.replicas.values())) > token and shop.database.sql("SELECT id FROM orders") == "1"

    stop, _, hold_off_is_pending, _ = restore
    shop.shell.follow(stop, start_hold_off, hold_off_is_pending)
    # A hold-off that begins in the future cannot end before a slow machine has shown it.
    shop.database.sql("INSERT INTO election.ela_epoch VALUES (true, gen_random_uuid(), pg_current_xact_id(), now() + interval '30 min')")
    shop.shell.follow(*time_left)


@pytest.mark.thorough
def test_end_a_long_hold_off(shop: Shop) -> None:
    shop.shell.follow(PAUSE_A_LEADER[0])
    token = int(shop.election()["token"])
    shop.database.crash()
    wait_for(lambda: int(shop.election().get("blocked_for", 0)) > 8 * 60000, "a hold-off as long as the pause")
    shop.shell.follow(*RUNBOOKS["End a long hold-off"])
    shop.wait_out_hold_off()
    assert min(tokens_of(*shop.replicas.values())) > token


@pytest.mark.repetition(quick="direct")
def test_refresh_staging(shop: Shop) -> None:
    def staging_epoch() -> str:
        """A new epoch would mean a hold-off."""
        return shop.database.sql("SELECT * FROM election.ela_epoch", "staging")

    shop.database.sql("CREATE DATABASE staging OWNER app")
    replica = shop.start("web-9", "staging")
    replica.wait_for(lambda: tokens_of(replica), "staging's leader")
    epoch = staging_epoch()
    for order in "1", "2":  # into a new database, and over an earlier copy
        shop.database.sql(f"UPDATE orders SET id = {order}")
        assert shop.shell.follow(*RUNBOOKS["Refresh staging"]).strip() != shop.election()["leader"]
        assert shop.database.sql("SELECT id FROM orders", "staging") == order and staging_epoch() == epoch


@pytest.mark.thorough
@pytest.mark.parametrize("command", [EXEC + WORKER, WORKER], ids=["agent", "direct"])
def test_restart_redis_servers(request: pytest.FixtureRequest, servers: Callable[..., list[Server]], tmp_path: pathlib.Path,  # noqa: F811
                               clock: Clock, command: list[str]) -> None:
    """The servers have no persistence. Both leaders are `electctl run`, whose renewals follow the test's clock."""
    def ssh(host: str, *words: str) -> None:
        assert words == ("systemctl", "restart", "redis-server")
        nodes[host].shut_down()
        nodes[host].start()

    move_to_morning(clock)
    nodes = dict(zip(["r1", "r2", "r3"], servers(3)))
    urls, env = ",".join(node.url for node in nodes.values()), operator_environment(tmp_path)
    shell = Shell(tmp_path, env, {URL: urls, "redis://r1,redis://r2,redis://r3": urls, "9780": str(free_port())},
                  {"ssh": ssh, "sleep": lambda seconds: clock.advance(int(seconds))})
    request.addfinalizer(shell.close)
    leader = start_replica(command, tmp_path, env, urls)
    request.addfinalizer(lambda: stop_replica(leader))
    [token] = leader.wait_for(lambda: tokens_of(leader), "the leader")
    shell.follow(CONNECT, CRON_JOB, RUNBOOKS["Pause a job"][0])

    monitor, check, restart, recovery, sleep, stop_monitor = RUNBOOKS["Restart Redis servers"]
    shell.follow(monitor, check)
    for host, node in nodes.items():
        shell.follow(restart._replace(command=restart.command.replace("r1", host)))
        shell.follow(recovery, wait=clock.wait_for)
        assert "paused_until" in node.call("GET", "ela/info/checkpoint/default/report")
        shell.follow(sleep)
    shell.follow(stop_monitor)
    assert tokens_of(leader) == {token} and str(token) in shell.execute("electctl elect leaders")[1]
