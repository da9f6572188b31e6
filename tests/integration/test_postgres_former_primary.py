"""A process never returns to a primary that it has seen replaced, even if that server accepts writes again."""
import shutil

import pytest

from harness.postgres import Postgres
from harness.rest_calls import campaign, leader_of, says
from test_postgres import on, prefix  # noqa: F401
from test_postgres_clients import job_runs
from test_postgres_faults import LONG, primary  # noqa: F401
from test_postgres_hosts import renews, url_of
from test_postgres_silent_hosts import MOVING, connections, proxy, wait_for_replication  # noqa: F401

SKIPPING = "skipping a former PostgreSQL primary"


@pytest.fixture
def standby(primary):  # noqa: F811
    with Postgres(primary) as server:
        yield server.start()


def promote(old, new):
    wait_for_replication(old, new)
    old.shut_down()
    assert new.sql("SELECT pg_promote()") == "t"


def test_neither_a_stall_nor_an_outage_leads_back_to_the_old_primary(primary, standby, on, proxy, clock):  # noqa: F811
    host = proxy(standby)
    agent = on(url_of(primary, host), LEASE_MAX_TERM="1h").start()
    token = campaign(agent, "job", "a", LONG)[1]["token"]
    promote(primary, standby)
    clock.wait_for(lambda: connections(agent, host) and renews(agent, "job", token), "the new primary")
    primary.start()
    host.flowing.clear()
    clock.wait_for(lambda: says(agent, SKIPPING), "the search", 10)
    host.flowing.set()
    standby.shut_down()
    clock.wait_for(lambda: says(agent, "PostgreSQL is unavailable", "timeline 1 was replaced by 2"), "a round of all hosts")
    standby.start()
    clock.wait_for(lambda: agent.ready() and renews(agent, "job", token), "the new primary")
    assert connections(agent, primary) == 1 and agent.output.count(SKIPPING) == 1 and not says(agent, MOVING)


@pytest.mark.thorough
@pytest.mark.parametrize("server", ["former primary", "restored backup", "another cluster"])
def test_a_single_address_that_leads_to_a_lower_timeline(primary, standby, on, proxy, clock, server):  # noqa: F811
    """Only a former primary is both of the same cluster, and already running while its successor is in use."""
    host = proxy(primary)
    agent = on(url_of(host)).start()
    promote(primary, standby)
    host.target = standby
    clock.wait_for(lambda: connections(agent, host) == 2, "the new primary")
    with Postgres() as other:
        if server == "another cluster":  # the harness's servers share a system identifier
            shutil.rmtree(other.directory / "data")
            other.tool("initdb", "-D", "data", "-U", "postgres", "--no-locale", "--no-sync")
            other.start().sql("CREATE ROLE app LOGIN; CREATE DATABASE app OWNER app", "postgres")
        if server == "former primary":
            primary.start()
        clock.advance(2)
        standby.shut_down()
        clock.wait_for(lambda: not agent.ready(), "the outage")
        clock.advance(2)
        host.target = {"former primary": lambda: primary, "restored backup": primary.start, "another cluster": lambda: other}[server]()
        clock.wait_for(lambda: says(agent, SKIPPING) or agent.ready(), "the next server")
        assert (says(agent, SKIPPING), bool(agent.ready())) == (server == "former primary", server != "former primary")


@pytest.mark.thorough
def test_a_backup_that_starts_while_a_query_waits_is_accepted(primary, standby, on, proxy, clock):  # noqa: F811
    """A paused pooler holds the query, so the agent notices the outage only after the backup has started."""
    host = proxy(primary)
    agent = on(url_of(host)).start()
    promote(primary, standby)
    host.target = standby
    clock.wait_for(lambda: connections(agent, host) == 2, "the new primary")
    host.flowing.clear()
    read = clock.background(leader_of, agent, "job")
    clock.advance(1.5, step=0.1)
    host.target = primary.start()
    clock.advance(0.2, step=0.1)
    standby.shut_down()
    host.flowing.set()
    clock.wait_for(lambda: connections(agent, host) == 3, "the restored backup")
    clock.wait_for(read.done, "the read")


@pytest.mark.thorough
@pytest.mark.parametrize("change", [
    "REVOKE EXECUTE ON FUNCTION pg_control_system, pg_walfile_name FROM PUBLIC",
    "CREATE OR REPLACE FUNCTION pg_catalog.pg_walfile_name(lsn pg_lsn) RETURNS text LANGUAGE plpgsql AS 'BEGIN RAISE feature_not_supported; END'; "
    "ALTER FUNCTION pg_control_system RENAME TO removed"], ids=["revoked", "unsupported"])
def test_a_server_that_hides_its_timeline_is_usable(primary, change):  # noqa: F811
    primary.sql(change)
    assert job_runs(primary.url())
