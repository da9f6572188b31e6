"""Crashes, failovers and restores of real PostgreSQL servers, with the history checker over competing clients."""
import concurrent.futures
import contextlib
import signal

import pytest

from harness.rest_calls import campaign, extend, leader_of, resign, says
from harness.clock import Clock, advance_until
from harness.contenders import Contenders
from harness.ports import free_port
from harness.postgres import PgBouncer, Postgres
from harness.program import wait_for
from test_postgres import on, prefix, unavailable  # noqa: F401

LONG = 600000
TERM = 15000
EPOCHS = "election_agent_store_epoch_changes_total"


@pytest.fixture
def primary():
    with Postgres() as server:
        yield server.start()


def settle(clock):
    """After a minute, an agent no longer uses its initial time limits and assumed term. No limit is below 2 s, so steps can be long."""
    clock.advance(65, step=0.9)


@contextlib.contextmanager
def checked(clock, agents):
    """Clients compete before, during and after the block, which starts in the steady state. A lost commit may end a lease early, but
    must not cause an overlap."""
    settle(clock)
    with Contenders(clock, agents, TERM) as contenders:
        yield
        contenders.wait_for_leaders()


def renews(agent, token):
    advance_until(lambda: extend(agent, "job", "a", LONG, token=token)[0] != 412, "the store to recover")
    return extend(agent, "job", "a", LONG, token=token)[1].get("token") == token


def assert_holdoff(agents, token, grant_lost=True):
    """No rival is elected. The leader keeps its lease, but only the agent that granted it can restore a lost one."""
    one, two = agents

    def epoch(agent):  # each agent that finds the tables missing starts one
        return [event["epoch"] for event in agent.events() if "epoch" in event][-1:]

    advance_until(lambda: all(agent.metric(EPOCHS) and agent.ready() for agent in agents) and epoch(one) == epoch(two) != [], "the new epoch")
    assert says(one, "database may have lost commits")
    for status, answer in (campaign(two, "job", "b", LONG), extend(two, "job", "a", LONG, token=token if grant_lost else 0), extend(one, "job", "a", LONG)):
        assert status == 412 and "hold-off" in answer["message"], answer
    assert (not grant_lost or renews(one, token)) and renews(two, token) and leader_of(two, "job") == "a"


def start_pair(make, url):
    return [make(url, LEASE_MAX_TERM="1h", THREADS=threads).start() for threads in (1, 2)]


@pytest.mark.thorough
def test_a_drain_after_a_crash_does_not_restart_the_holdoff(primary, on, clock):  # noqa: F811
    def renew():
        return clock.call(extend, agent, "job", leader, 60000, token=token)[0]

    agent = on(primary.url(), LEASE_MAX_TERM="1h").start()
    token = campaign(agent, "job", "a", 60000)[1]["token"]
    for leader, successor in "ab", "ba":
        primary.crash()
        for _ in range(4):
            clock.wait_for(lambda: renew() == 200, "a renewal")
            clock.advance(16, step=0.9)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            handover = pool.submit(agent.json, "PUT", "/election/job", {"leader": successor, "term": 60000, "drain": LONG})
            clock.wait_for(lambda: renew() == 409 and agent.json("GET", "/election/job")[1]["expires_in"] > 60000, "the drain")
            assert resign(agent, "job", leader, token=token)[0] == 200
            status, body = handover.result()
        assert status == 200, body
        token = body["token"]


@pytest.mark.thorough
def test_clean_restart_and_vacuum_cause_no_holdoff(primary, on, clock):  # noqa: F811
    agents = start_pair(on, primary.url())
    token = campaign(agents[0], "job", "a", LONG)[1]["token"]
    with checked(clock, agents):
        primary.shut_down()
        unavailable(agents[0], "Connection refused")
        primary.start().sql("VACUUM FULL")
        assert renews(agents[1], token) and campaign(agents[1], "new", "b", LONG)[1]["elected"]
    assert [agent.metric(EPOCHS) for agent in agents] == [0, 0]


@pytest.mark.thorough
def test_crash_behind_pgbouncer(primary, on, clock):  # noqa: F811
    with PgBouncer(primary) as pooler:
        agents = start_pair(on, pooler.start().url())
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        with checked(clock, agents):
            primary.crash()
            assert_holdoff(agents, token, grant_lost=False)


@pytest.mark.thorough
def test_a_long_term_that_is_no_longer_used_does_not_prolong_the_holdoff(primary, on, clock):  # noqa: F811
    agent = on(primary.url(), LEASE_MAX_TERM="1h").start()
    for election, short_leases in (("forgotten", 3), ("recent", 2)):
        for term in [LONG] + [TERM] * short_leases:
            assert campaign(agent, election, "a", term)[1]["elected"]
            resign(agent, election, "a")
    primary.crash()
    clock.wait_for(lambda: agent.metric(EPOCHS) and campaign(agent, "forgotten", "b", TERM)[1].get("elected"), "the hold-off to end", 90)
    assert "hold-off" in campaign(agent, "recent", "b", TERM)[1]["message"]


@pytest.mark.thorough
def test_cold_copy_with_an_older_epoch_starts_a_holdoff(primary, on, prefix, clock):  # noqa: F811
    agent = on(primary.url(), LEASE_MAX_TERM="1h").start()
    # The state that a copy from an hour ago has: a valid epoch whose hold-off is long over, and no lease.
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    primary.sql(f"""BEGIN; DELETE FROM election.{prefix}_records;
                    UPDATE election.{prefix}_epoch SET id = gen_random_uuid(), xact = pg_current_xact_id(), began = now() - interval '1 h'; COMMIT""")
    clock.wait_for(lambda: agent.metric(EPOCHS), "the new epoch")
    assert "hold-off" in campaign(agent, "job", "b", LONG)[1]["message"]


@pytest.mark.thorough
def test_the_lock_delay_follows_a_holdoff_because_a_grant_may_be_lost(primary, on, clock):  # noqa: F811
    agent = on(primary.url()).start()
    assert agent.json("PUT", "/elections/default/job/options", {"lock_delay": 60000})[0] == 200
    primary.crash()
    clock.wait_for(lambda: agent.metric(EPOCHS) and campaign(agent, "plain", "b", 15000)[1].get("elected"), "the hold-off to end")
    assert "hold-off" in campaign(agent, "job", "b", 15000)[1]["message"]
    clock.advance(60)
    assert campaign(agent, "job", "b", 15000)[1]["elected"]


@pytest.mark.thorough
def test_promotion_of_a_standby_that_missed_a_grant(primary, on, prefix, clock):  # noqa: F811
    port = free_port()
    url = primary.url().replace("@", f"@127.0.0.1:{port},")
    agents = start_pair(on, url)
    with Postgres(primary, port=port, primary_conninfo="") as standby:
        standby.start()
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        with checked(clock, agents):
            primary.shut_down(signal.SIGQUIT)
            assert standby.sql(f"SELECT key FROM election.{prefix}_records WHERE key LIKE '%/job'; SELECT pg_promote()") == "t"
            newcomer = on(url, LEASE_MAX_TERM="1h").start()
            assert "hold-off" in campaign(newcomer, "job", "b", LONG)[1]["message"]
            assert_holdoff(agents, token)


@pytest.mark.repetition
def test_switchover_and_back_while_the_former_primary_is_a_standby(on):  # noqa: F811
    """No step waits for a lease to expire, and advancing a clock while the servers start would only add reconnection attempts."""
    settings = {"log_statement": "all", "wal_retrieve_retry_interval": "50ms"}
    with Postgres(**settings) as first, Postgres(first.start(), **settings) as second:
        second.start()
        agents = start_pair(on, first.url().replace("@", f"@127.0.0.1:{second.port},"))
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        for old, new in (first, second), (second, first):
            wait_for(lambda: old.sql("SELECT state FROM pg_stat_replication") == "streaming", "replication")
            seen, epochs = len(agents[0].log), {agent: agent.metric(EPOCHS) for agent in agents}
            old.restart_as_standby_of(new)
            wait_for(lambda: any(line.count("read-only") >= 2 for line in agents[0].log[seen:]), "the agent to reject both standbys")
            assert new.sql("SELECT pg_promote()") == "t"
            wait_for(lambda: all(agent.metric(EPOCHS) > epochs[agent] for agent in agents), "the new epoch")
            assert_holdoff(agents, token, grant_lost=False)
            # Polling would hide a missing subscription, and PostgreSQL has no view of another session's channels.
            wait_for(lambda: "LISTEN" in new.output, "the subscription")


@pytest.mark.thorough
@pytest.mark.parametrize("how", ["restore", "drop"])
def test_restored_dump_or_dropped_tables(primary, on, prefix, clock, how):  # noqa: F811
    agents = start_pair(on, primary.url())
    with checked(clock, agents):
        tables = f"election.{prefix}_records, election.{prefix}_epoch"
        script = primary.tool("pg_dump", "--clean", primary.url()) if how == "restore" else f"DROP TABLE {tables};"
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        primary.sql(f"BEGIN; SET LOCAL deadlock_timeout = '1min'; LOCK {tables};\n{script}\nCOMMIT;")
        assert_holdoff(agents, token)


@pytest.mark.thorough
def test_nothing_is_confirmed_without_the_synchronous_standby(primary, on, clock):  # noqa: F811
    waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    agents = start_pair(on, primary.url())
    token = campaign(agents[0], "job", "a", LONG)[1]["token"]
    with checked(clock, agents):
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


@pytest.mark.thorough
def test_server_clock_steps_do_not_affect_running_agents(on, clock):  # noqa: F811
    with contextlib.closing(Clock()) as server_clock, Postgres() as server:
        agents = start_pair(on, server.start(**server_clock.environment()).url())
        token = campaign(agents[0], "job", "a", LONG)[1]["token"]
        with checked(clock, agents):
            for days in (2, -4, 5):
                assert renews(agents[0], token)
                server_clock.step_wall(days * 86400)
                assert abs(float(server.sql("SELECT extract(epoch FROM now())")) - server_clock.time()) < 3600
                assert clock.wait_for(lambda: campaign(agents[1], "job", "b", LONG)[1].get("leader"), "a response") == "a"
                clock.advance(2)


@pytest.mark.parametrize("loss", ["crash", pytest.param("restore", marks=pytest.mark.thorough)])
@pytest.mark.parametrize("rival_agent", ["settled", "new"])
@pytest.mark.repetition(quick="settled")
def test_the_holdoff_alone_protects_a_lost_grant(primary, on, prefix, clock, loss, rival_agent):  # noqa: F811
    """The leader's agent is gone, so nothing restores the lease. The rival's agent has never seen it."""
    hers, his = on(primary.url()).start(), on(primary.url()).start()
    settle(clock)
    dump = primary.tool("pg_dump", "--clean", primary.url()) if loss == "restore" else None
    his.pause() if rival_agent == "settled" else his.kill()
    deadline = clock.monotonic() + 29
    won = campaign(hers, "job", "a", 30000)[1]
    assert won["elected"]
    hers.kill()
    if dump:
        primary.sql(f"BEGIN;\n{dump}\nCOMMIT;")
    else:
        primary.sql(f"DELETE FROM election.{prefix}_records")  # as if the commit had not reached the disk
        primary.crash()
    his.go_on() if rival_agent == "settled" else his.start()
    clock.wait_for(lambda: "hold-off" in (answer := campaign(his, "job", "b", 30000)[1]).get("message", "") or answer.get("elected"), "a response")
    assert campaign(his, "job", "b", 30000)[0] == 412
    token = clock.wait_for(lambda: clock.advance(1.6) or (answer := campaign(his, "job", "b", 30000)[1]).get("elected") and answer["token"], "a successor", 20)
    assert clock.monotonic() > deadline and int(token) > int(won["token"])
    assert rival_agent == "new" or says(his, "warning", "database may have lost commits")
