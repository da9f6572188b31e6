"""Failover without a hold-off, which the operator selects by making the epoch table logged."""
import contextlib
import re
import signal

import pytest

from harness.ports import free_port
from harness.postgres import PgBouncer, Postgres
from harness.program import wait_for
from harness.replicated import Endpoint
from harness.rest_calls import campaign, resign
from test_postgres import on, prefix  # noqa: F401
from test_postgres_clients import findings
from test_postgres_faults import EPOCHS, LONG, TERM, assert_holdoff, checked, primary, renews, start_pair  # noqa: F401
from test_postgres_hosts import MANUAL, url_of


def run_manual(server, prefix, persistence):  # noqa: F811
    server.sql(re.search(f"ALTER TABLE election.ela_epoch SET {persistence}", MANUAL.read_text())[0].replace(".ela", f".{prefix}"), user="app")


def log_epoch(server, prefix):  # noqa: F811
    """Without the hold-off that the change itself starts."""
    server.sql(f"BEGIN; ALTER TABLE election.{prefix}_epoch SET LOGGED; UPDATE election.{prefix}_epoch SET xact = pg_current_xact_id(); COMMIT")


def replicate_synchronously(server):
    server.configure("synchronous_standby_names", "*")
    wait_for(lambda: server.sql("SELECT sync_state FROM pg_stat_replication") == "sync", "synchronous replication")
    server.sql("CHECKPOINT")  # the checkpointer publishes the setting


def has_reconnected(pooler):
    with contextlib.suppress(AssertionError):
        return pooler.sql("SELECT 1", user="app")
    return False


def listed(agent):
    status, body = agent.json("GET", "/elections/default")
    return status == 200 and {one["election"]: one["name"] for one in body.get("leaders", [])}


def test_the_manual_turns_the_holdoff_off_and_on(primary, on, prefix, clock):  # noqa: F811
    agent = on(primary.url()).start()

    def is_held_off(election):
        return clock.wait_for(lambda: (body := campaign(agent, election, "a", TERM)[1]).get("elected") and "no" or
                              "hold-off" in body["message"] and "yes", "a response") == "yes"

    for persistence, held_off in ("LOGGED", False), ("UNLOGGED", True):
        run_manual(primary, prefix, persistence)
        assert is_held_off(f"changed-{persistence}")
        clock.advance(16, step=0.9)
        primary.crash()
        assert is_held_off(f"crashed-{persistence}") == held_off


@pytest.mark.thorough
def test_failovers_to_a_synchronous_standby_cause_no_holdoff(primary, on, prefix, clock):  # noqa: F811
    with contextlib.ExitStack() as stack:
        old, port = primary, free_port()
        agents = start_pair(on, primary.url().replace("@", f"@127.0.0.1:{port},"))
        log_epoch(primary, prefix)
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        with checked(clock, agents):
            for number in range(2):
                new = stack.enter_context(Postgres(old, port=port)).start()
                replicate_synchronously(old)
                old.shut_down(signal.SIGQUIT)
                assert new.sql("SELECT pg_promote()") == "t"
                assert renews(agents[1], token) and renews(agents[0], token)
                assert clock.wait_for(lambda: campaign(agents[0], f"new-{number}", "b", LONG)[1].get("elected"), "a grant", 10)
                wait_for(lambda: [agent.output.count("has restarted or failed over") for agent in agents] == [number + 1] * 2, "the warning")
                old, port = new, old.port
        assert [agent.metric(EPOCHS) for agent in agents] == [0, 0]


@pytest.mark.thorough
@pytest.mark.parametrize("route", ["direct", "pooled"])
def test_the_feed_reports_writes_with_reused_transaction_ids(primary, on, prefix, route):  # noqa: F811
    """The observer's last poll saw IDs that the standby never received. Through PgBouncer, its connection survives the failover."""
    with contextlib.ExitStack() as stack:
        address = Endpoint(primary)
        stack.callback(address.stop)
        pooler = stack.enter_context(PgBouncer(address))
        link = Endpoint(pooler.start() if route == "pooled" else address)
        stack.callback(link.stop)
        observer = on(url_of(link)).start()
        log_epoch(primary, prefix)
        standby = stack.enter_context(Postgres(primary, primary_conninfo="")).start()
        assert standby.sql("SELECT pg_promote()") == "t"
        writer = on(standby.url(), LEASE_MAX_TERM="1h").start()
        assert campaign(writer, "job", "a", LONG)[1]["elected"]
        last = int(primary.sql("SELECT pg_current_xact_id();" * 500).split()[-1])
        polls = []

        def switch_between_polls(data):
            positions = re.findall(rb"'\d+:(\d+):[\d,]*[' ]", data)
            if positions and int(positions[0]) > last and not polls:
                polls.append(data)
                address.target = standby
                primary.shut_down(signal.SIGQUIT)
                wait_for(lambda: has_reconnected(pooler), "PgBouncer")

        link.hold = switch_between_polls
        # Only a change makes an idle agent advance its position.
        primary.sql(f"UPDATE election.{prefix}_records SET version = pg_current_xact_id(), epoch = (SELECT id FROM election.{prefix}_epoch) WHERE key = 'store/id'")
        wait_for(lambda: listed(observer) == {"job": "a"}, "the new primary's election")


@pytest.mark.thorough
def test_a_reused_transaction_id_is_a_different_version(primary, on, prefix):  # noqa: F811
    """The agent has read a vacancy that was then lost. The row now has a lease with the same transaction ID, which no poll reports."""
    agent = on(primary.url(), LEASE_MAX_TERM="1h").start()
    log_epoch(primary, prefix)
    row = f"election.{prefix}_records WHERE key = 'election/default/job'"
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    held = primary.sql(f"SELECT value FROM {row}")
    resign(agent, "job", "a")
    other = on(primary.url(), LEASE_MAX_TERM="1h").start()
    primary.sql(f"UPDATE {row.replace('WHERE', f'SET written = clock_timestamp(), value = $${held}$$ WHERE')}")
    assert campaign(other, "job", "b", LONG)[1]["leader"] == "a"


@pytest.mark.thorough
def test_a_standby_behind_a_pooler_serves_no_reads(primary, on, prefix):  # noqa: F811
    """A standby can read a logged table, so nothing but the server's start time reveals it."""
    with Postgres(primary) as standby, PgBouncer(primary) as pooler:
        link = Endpoint(pooler.start())
        agent = on(url_of(link)).start()
        log_epoch(primary, prefix)
        standby.start()
        link.flowing.clear()
        primary.restart_as_standby_of(standby)
        wait_for(lambda: has_reconnected(pooler), "PgBouncer")
        link.flowing.set()
        assert agent.json("GET", "/election/default/job")[0] == 412
        wait_for(lambda: "read-only" in agent.output, "the agent to reject the standby")
        link.stop()


@pytest.mark.thorough
@pytest.mark.parametrize("how", ["restored dump", "deleted epoch"])
def test_a_restore_still_starts_a_holdoff(primary, on, prefix, clock, how):  # noqa: F811
    agents = start_pair(on, primary.url())
    log_epoch(primary, prefix)
    tables = f"election.{prefix}_records, election.{prefix}_epoch"
    script = primary.tool("pg_dump", "--clean", primary.url()) if how == "restored dump" else f"DELETE FROM election.{prefix}_records; DELETE FROM election.{prefix}_epoch;"
    token = campaign(agents[0], "job", "a", LONG)[1]["token"]
    primary.sql(f"BEGIN; SET LOCAL deadlock_timeout = '1min'; LOCK {tables};\n{script}\nCOMMIT;")
    assert_holdoff(agents, token)
    assert "starts no hold-off" in findings(primary.url(), "--redis-prefix", prefix)


@pytest.mark.thorough
def test_doctor_reports_the_mode_and_asynchronous_standbys(primary, on, prefix):  # noqa: F811
    def found():
        return findings(primary.url(), "--redis-prefix", prefix)

    warning = "note: all standbys are asynchronous"
    on(primary.url()).start().stop()
    assert "ok: a crash or failover starts a hold-off" in found()
    run_manual(primary, prefix, "LOGGED")
    assert "ok: a crash or failover starts no hold-off" in found() and warning not in found() and "wrong" not in found()
    with Postgres(primary).start():
        wait_for(lambda: f"{warning} (synchronous_standby_names is empty)" in found(), "the warning")
        primary.sql("GRANT pg_read_all_stats TO app")
        replicate_synchronously(primary)
        assert warning not in found()
        primary.configure("synchronous_standby_names", "another")
        wait_for(lambda: f"{warning} (none matches synchronous_standby_names)" in found(), "the warning")
        primary.configure("synchronous_commit", "local")
        assert f"{warning} (synchronous_commit is local)" in found()
