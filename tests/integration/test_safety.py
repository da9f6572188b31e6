"""Safeguards that another mechanism usually hides. Each test arranges that only one of them can act."""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import signal
import time
import uuid

import pytest

from harness.agent import Agent, wait_for
from harness.postgres import Postgres
from harness.run import Run, is_alive, stat_of

LONG = 60000


def campaign(agent, candidate, term=LONG):
    return agent.json("POST", "/election/job", {"candidate": candidate, "term": term})


# --- PostgreSQL ---

@pytest.fixture(scope="module")
def postgres():
    with Postgres(synchronous_commit="off") as server:
        yield server.start()


@pytest.fixture
def prefix():
    return "t" + uuid.uuid4().hex[:8]


@pytest.fixture
def on_postgres(postgres, prefix, tmp_path):
    agent = Agent(tmp_path / "agent", DRIVER=None, EMBEDDED_PATH=None, STORE=postgres.url(), KEY_PREFIX=prefix, STORE_HOLDOFF="10m")
    yield agent.start()
    agent.stop()


def new_epoch(prefix, began="now()"):
    return f"UPDATE election.{prefix}_epoch SET id = gen_random_uuid(), xact = pg_current_xact_id(), began = {began};"


def test_a_grant_is_flushed_although_the_server_commits_asynchronously(on_postgres, postgres, prefix):
    postgres.sql(f"""CREATE TABLE {prefix}_log (setting text);
                     CREATE FUNCTION {prefix}_note() RETURNS trigger LANGUAGE plpgsql AS
                       $$BEGIN INSERT INTO {prefix}_log VALUES (current_setting('synchronous_commit')); RETURN NULL; END$$;
                     CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE ON election.{prefix}_records INITIALLY DEFERRED
                       FOR EACH ROW WHEN (NEW.key LIKE 'election/%') EXECUTE FUNCTION {prefix}_note()""", user="app")
    wait_for(lambda: campaign(on_postgres, "a")[1].get("elected"), "a grant")
    assert postgres.sql(f"SHOW synchronous_commit; SELECT DISTINCT setting FROM {prefix}_log").split() == ["off", "on"]


def test_a_write_that_was_planned_in_an_earlier_epoch_is_not_applied(on_postgres, postgres, prefix):
    """The table lock lets polls pass and holds the write, so the agent cannot learn of the new epoch first."""
    locks = f"FROM pg_locks WHERE relation = 'election.{prefix}_records'::regclass"
    wait_for(lambda: campaign(on_postgres, "a")[1].get("elected"), "a grant")
    wait_for(lambda: on_postgres.json("DELETE", "/election/job", {"leader": "a"})[0] != 412, "the resignation")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        failover = pool.submit(postgres.sql, f"""
            BEGIN; LOCK election.{prefix}_records IN EXCLUSIVE MODE;
            DO $$BEGIN WHILE NOT EXISTS (SELECT {locks} AND NOT granted) LOOP PERFORM pg_sleep(0.005); END LOOP; END$$;
            {new_epoch(prefix)} COMMIT""")
        wait_for(lambda: failover.done() or postgres.sql(f"SELECT 1 {locks} AND mode = 'ExclusiveLock'"), "the lock")
        status, answer = campaign(on_postgres, "b")
        failover.result()
    assert status == 412, answer
    assert postgres.sql(f"SELECT value::json->>'leader' FROM election.{prefix}_records WHERE key LIKE 'election/%'") == ""


def test_a_cold_copy_starts_a_hold_off_of_at_least_store_holdoff(on_postgres, postgres, prefix):
    """A copy from an hour ago has a valid epoch whose own hold-off is over."""
    postgres.sql(new_epoch(prefix, "now() - interval '1 h'"))
    wait_for(lambda: on_postgres.metric("election_agent_store_epoch_changes_total"), "the new epoch")
    status, answer = campaign(on_postgres, "a", 1000)
    assert status == 412 and int(re.search(r"hold-off.*retry in (\d+) ms", answer["message"])[1]) > 300000, answer


# --- Redis ---

def test_a_former_leader_cannot_write_a_checkpoint_before_its_successor_has_written_one(redis):
    """The agent checks the lease first. The script's own check covers a lease that changes after that."""
    script = pathlib.Path(__file__).parents[2] / "src/store/redis/schema/scripts/checkpoint.lua"
    redis.call("MSET", "checkpoint", "5 1 stored", "tenure", "7 1 b")
    with pytest.raises(Exception, match="the lease has ended, or a newer checkpoint exists"):
        redis.call("EVAL", "local call = redis.call\n" + script.read_text(), 2, "checkpoint", "tenure", "5 2 late", 5)
    assert redis.call("GET", "checkpoint") == "5 1 stored"


# --- electctl run ---

@pytest.fixture
def running(agent, clock):
    run = Run(agent, "--kill-after", "10m", term="1h", command="trap '' TERM; echo leads; exec sleep 1000", env=clock.environment())
    try:
        run.says("leads")
        yield run
    finally:
        run.end()


def test_a_supervisor_that_resumes_after_the_lease_kills_without_waiting_for_kill_after(running, clock):
    """The frontend also kills the command at the deadline, so it stays stopped here."""
    keeper, command = running.keeper, running.command
    for pid in (running.pid, keeper):
        os.kill(pid, signal.SIGSTOP)
    wait_for(lambda: all(stat_of(pid)[0] == "T" for pid in (running.pid, keeper)), "both to stop")
    clock.jump(7200)
    os.kill(keeper, signal.SIGCONT)
    wait_for(lambda: not is_alive(command), "the command to be killed")


def test_the_timers_that_stop_a_command_include_a_suspend(agent):
    """The movable clock replaces these timers, so this test asks the kernel which clock they use."""
    run = Run(agent, term="60s")
    try:
        run.says("leads")
        for pid in (run.pid, run.keeper):
            clocks = set()
            for path in pathlib.Path(f"/proc/{pid}/fdinfo").iterdir():
                with contextlib.suppress(FileNotFoundError):
                    clocks.update(map(int, re.findall(r"^clockid:\s*(\d+)", path.read_text(), re.M)))
            assert clocks == {time.CLOCK_BOOTTIME}
    finally:
        run.end()
