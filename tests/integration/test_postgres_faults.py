"""Crashes, failovers and restores of real PostgreSQL servers, with the history checker over competing clients."""
import concurrent.futures
import contextlib
import pathlib
import signal
import time

import pytest

from harness import history
from harness.agent import wait_for
from harness.ports import free_port
from harness.postgres import PgBouncer, Postgres
from test_crash import Crowd
from test_postgres import on, prefix, unavailable  # noqa: F401
from test_redis import campaign, extend, leader_of, resign, says

pytestmark = pytest.mark.thorough

LONG = 600000
EPOCHS = "election_agent_store_epoch_changes_total"


@pytest.fixture
def primary():
    with Postgres() as server:
        yield server.start()


@contextlib.contextmanager
def checked(agents, directory):
    """Clients compete before, during and after the block. A lost commit may end a lease early, but must not cause an overlap."""
    def wait_for_elections():
        since = time.clock_gettime(time.CLOCK_BOOTTIME)
        wait_for(lambda: time.sleep(0.1) or len({o["token"] for o in history.load(crowd.files)
                                                 if o["sent"] > since and history.grants(o)}) >= 8, "new leaders", 30)

    with Crowd(agents, directory, 3, term=2000, pause_ms=20) as crowd:
        wait_for(crowd.began, "the clients to start", 60)
        wait_for_elections()
        yield
        wait_for_elections()
        operations = crowd.finish()
    for election in {o["election"] for o in operations}:
        of_one = [o for o in operations if o["election"] == election]
        assert history.one_leader(of_one) + history.tokens(of_one) == []


def renews(agent, token):
    wait_for(lambda: extend(agent, "job", "a", LONG, token=token)[0] != 412, "the store to recover")
    return extend(agent, "job", "a", LONG, token=token)[1].get("token") == token


def assert_holdoff(agents, token, grant_lost=True):
    """No rival is elected. The leader keeps its lease, but only the agent that granted it can restore a lost one."""
    one, two = agents

    def epoch(agent):  # each agent that finds the tables missing starts one
        return [event["epoch"] for event in agent.events() if "epoch" in event][-1:]

    wait_for(lambda: all(agent.metric(EPOCHS) and agent.ready() for agent in agents) and epoch(one) == epoch(two) != [], "the new epoch")
    assert says(one, "database may have lost commits")
    for status, answer in (campaign(two, "job", "b", LONG), extend(two, "job", "a", LONG, token=token if grant_lost else 0), extend(one, "job", "a", LONG)):
        assert status == 412 and "hold-off" in answer["message"], answer
    assert (not grant_lost or renews(one, token)) and renews(two, token) and leader_of(two, "job") == "a"


def start_pair(make, url):
    return [make(url, LEASE_MAX_TERM="1h", THREADS=threads).start() for threads in (1, 2)]


def test_clean_restart_and_vacuum_cause_no_holdoff(primary, on, tmp_path):  # noqa: F811
    agents = start_pair(on, primary.url())
    token = campaign(agents[0], "job", "a", LONG)[1]["token"]
    with checked(agents, tmp_path):
        primary.shut_down()
        unavailable(agents[0], "Connection refused")
        primary.start().sql("VACUUM FULL")
        assert renews(agents[1], token) and campaign(agents[1], "new", "b", LONG)[1]["elected"]
    assert [agent.metric(EPOCHS) for agent in agents] == [0, 0]


@pytest.mark.parametrize("pooled", [False, True])
def test_crash(primary, on, tmp_path, pooled):  # noqa: F811
    with PgBouncer(primary) as pooler:
        agents = start_pair(on, (pooler.start() if pooled else primary).url())
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        with checked(agents, tmp_path):
            primary.crash()
            assert_holdoff(agents, token, grant_lost=False)


def test_a_long_term_that_is_no_longer_used_does_not_prolong_the_holdoff(primary, on):  # noqa: F811
    agent = on(primary.url(), LEASE_MAX_TERM="1h").start()
    for election, short_leases in (("forgotten", 3), ("recent", 2)):
        for term in [LONG] + [1000] * short_leases:
            assert campaign(agent, election, "a", term)[1]["elected"]
            resign(agent, election, "a")
    primary.crash()
    wait_for(lambda: agent.metric(EPOCHS) and campaign(agent, "forgotten", "b", 1000)[1].get("elected"), "the hold-off to end", 30)
    assert "hold-off" in campaign(agent, "recent", "b", 1000)[1]["message"]


def test_cold_copy_with_an_older_epoch_starts_a_holdoff(primary, on, prefix):  # noqa: F811
    agent = on(primary.url(), LEASE_MAX_TERM="1h").start()
    # The state that a copy from an hour ago has: a valid epoch whose hold-off is long over, and no lease.
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    primary.sql(f"""BEGIN; DELETE FROM {prefix}_records;
                    UPDATE {prefix}_epoch SET id = gen_random_uuid(), xact = pg_current_xact_id(), began = now() - interval '1 h'; COMMIT""")
    wait_for(lambda: agent.metric(EPOCHS), "the new epoch")
    assert "hold-off" in campaign(agent, "job", "b", LONG)[1]["message"]


def test_the_lock_delay_follows_a_holdoff_because_a_grant_may_be_lost(primary, on, clock):  # noqa: F811
    agent = on(primary.url()).start()
    assert agent.json("PUT", "/elections/default/job/options", {"lock_delay": 60000})[0] == 200
    primary.crash()
    clock.wait_for(lambda: agent.metric(EPOCHS) and campaign(agent, "plain", "b", 15000)[1].get("elected"), "the hold-off to end")
    assert "hold-off" in campaign(agent, "job", "b", 15000)[1]["message"]
    clock.advance(60)
    assert campaign(agent, "job", "b", 15000)[1]["elected"]


def test_promotion_of_a_standby_that_missed_a_grant(primary, on, prefix, tmp_path):  # noqa: F811
    port = free_port()
    url = primary.url().replace("@", f"@127.0.0.1:{port},")
    agents = start_pair(on, url)
    with Postgres(primary, port=port, primary_conninfo="") as standby:
        standby.start()
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        with checked(agents, tmp_path):
            primary.shut_down(signal.SIGQUIT)
            assert standby.sql(f"SELECT key FROM {prefix}_records WHERE key LIKE '%/job'; SELECT pg_promote()") == "t"
            newcomer = on(url, LEASE_MAX_TERM="1h").start()
            assert "hold-off" in campaign(newcomer, "job", "b", LONG)[1]["message"]
            assert_holdoff(agents, token)


@pytest.mark.parametrize("how", ["restore", "drop"])
def test_restored_dump_or_dropped_tables(primary, on, prefix, tmp_path, how):  # noqa: F811
    agents = start_pair(on, primary.url())
    with checked(agents, tmp_path):
        tables = f"{prefix}_records, {prefix}_epoch"
        script = primary.tool("pg_dump", "--clean", primary.url()) if how == "restore" else f"DROP TABLE {tables};"
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        primary.sql(f"BEGIN; SET LOCAL deadlock_timeout = '1min'; LOCK {tables};\n{script}\nCOMMIT;")
        assert_holdoff(agents, token)


def test_nothing_is_confirmed_without_the_synchronous_standby(primary, on, tmp_path):  # noqa: F811
    waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    agents = start_pair(on, primary.url())
    token = campaign(agents[0], "job", "a", LONG)[1]["token"]
    with checked(agents, tmp_path):
        primary.configure("synchronous_standby_names", "missing")
        for agent in agents:
            unavailable(agent, "statement timeout", "synchronous standby")
        assert int(primary.sql(f"SELECT count(*) {waiting}")) <= len(agents)
        primary.configure("synchronous_standby_names", "")
        assert renews(agents[0], token)
    # A canceled wait for replication commits locally and reports success.
    primary.configure("synchronous_standby_names", "missing")
    primary.sql("CHECKPOINT")  # the checkpointer publishes the setting
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answer = pool.submit(campaign, agents[0], "canceled", "a", LONG)
        while not answer.done():
            primary.sql(f"SELECT pg_cancel_backend(pid) {waiting}")
    assert answer.result()[0] == 412


def test_server_clock_steps_do_not_affect_running_agents(on, tmp_path):  # noqa: F811
    library = next(pathlib.Path("/usr/lib").glob("*/faketime/libfaketime.so.1"), None) or pytest.skip("libfaketime is not installed")
    with Postgres() as server:
        offset = server.write("offset", "+0")
        server.start(LD_PRELOAD=str(library), FAKETIME_TIMESTAMP_FILE=str(offset), FAKETIME_NO_CACHE="1", FAKETIME_DONT_FAKE_MONOTONIC="1")
        agents = start_pair(on, server.url())
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        with checked(agents, tmp_path):
            for days in (2, -2, 3):
                assert renews(agents[0], token)
                server.write("next", f"{days:+}d").replace(offset)
                assert round((float(server.sql("SELECT extract(epoch FROM now())")) - time.time()) / 86400) == days
                assert wait_for(lambda: campaign(agents[1], "job", "b", LONG)[1].get("leader"), "a response") == "a"
