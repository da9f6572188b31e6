"""The commands of an operator who has only the store's URL. On PostgreSQL, a role with only SELECT does the reading."""
import contextlib
import json
import os

import pytest

from harness import clock as clocks
from harness.agent import BUILD, free_port
from harness.electctl import NO, UNREACHABLE, WRONG_USE, YES, Electctl
from harness.pairs import postgres_for
from harness.postgres import PASSWORD, PgBouncer
from harness.program import Program, wait_for
from harness.rest_calls import campaign, leader_of, resign
from harness.shards import Member, settle

TERM = 15000
LONG = 60000
MISSING = "nothing is stored under key prefix"

on_postgres = pytest.mark.parametrize("store", ["postgres", pytest.param("pgbouncer", marks=pytest.mark.thorough)], indirect=True)


class Store:
    def __init__(self, request, agents):
        self.request, self.agents, self.postgres = request, agents, None
        if request.param == "redis":
            self.url = self.reader_url = request.getfixturevalue("redis").url
            return
        self.postgres = postgres_for(request)
        self.postgres.sql(f"CREATE ROLE reader LOGIN PASSWORD '{PASSWORD}'; ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT SELECT ON TABLES TO reader")
        self.url, self.reader_url = self.postgres.url(), self.postgres.url(user="reader")
        if request.param == "pgbouncer":
            pooler = PgBouncer(self.postgres, server_login_retry=0)
            request.addfinalizer(pooler.stop)
            self.url = self.reader_url = pooler.start().url()

    def agent(self, directory="agent", **settings):
        agent = self.agents(directory, DRIVER=None, EMBEDDED_PATH=None, STORE=self.url, **settings).start()
        self.request.addfinalizer(agent.stop)
        wait_for(lambda: agent.json("GET", "/status")[1].get("store_id"), "the store ID")
        return agent

    def change(self, *arguments):
        return Electctl().run(*arguments, "--store", self.url)

    def read(self, *arguments):
        return Electctl().run(*arguments, host="none", ELECTCTL_STORE=self.reader_url)

    def json(self, *arguments):
        return Electctl().json(*arguments, "--store", self.reader_url)

    def history(self):
        return [(event["action"], event["leader"]) for event in self.json("elect", "info", "job")[1]["events"]]

    @contextlib.contextmanager
    def watch(self, *arguments):
        program = Program().run(BUILD / "electctl", "watch", *arguments, "-o", "json", "--store", self.reader_url, env={**os.environ, **clocks.environment()})
        try:
            program.wait_for(lambda: events(program), "the snapshot")
            yield program
        finally:
            program.kill()
        program.check()


def events(program):
    rows = [json.loads(line) for line in list(program.log) if line.startswith("{")]
    return [f"{row['action']} {row.get('leader', '')}".strip() for row in rows]


@pytest.fixture(params=["postgres", "redis", pytest.param("pgbouncer", marks=pytest.mark.thorough)])
def store(request, agents, clock):
    return Store(request, agents)


@pytest.mark.repetition(quick="postgres")
def test_lists_and_resignation_match_those_of_an_agent(store):
    agent = store.agent()
    settle([Member(agent, name, shards=104, term=LONG) for name in "ab"])  # more than one page
    for name in "batch/job", "batch/other":
        assert campaign(agent, name, "a", LONG, metadata="10.0.0.5")[1]["elected"]
    for command in ["leaders"], ["leaders", "batch"], ["shards"], ["shards", "--kind", "*"], ["shards", "--kind", "batch"]:
        assert store.json("elect", *command) == Electctl(agent).json("elect", *command)
    code, group = store.json("elect", "shards", "orders")
    assert code == YES and [len(member["shards"]) for member in group["members"]] == [52, 52]
    code, _, err = store.read("elect", "info", "orders")
    assert code == NO and "election not found" in err and "elect shards" in err

    assert store.change("elect", "resign", "job", "b", "-k", "batch") == Electctl(agent).run("elect", "resign", "job", "b", "-k", "batch")
    options = "a", "-k", "batch", "-o", "json"
    assert store.change("elect", "resign", "job", *options) == Electctl(agent).run("elect", "resign", "other", *options)
    assert leader_of(agent, "batch/job") is None


def test_invalid_arguments_are_usage_errors(redis):
    for command in (["elect", "leaders", "a b"], ["elect", "resign", "job", "a\tb"], ["elect", "resign", "job", "a", "--token", 2**60],
                    ["elect", "shards", "orders", "-k", "*"], ["watch", "-k", "a b"], ["watch", "job", "-k", "*"], ["watch", "--host", "127.0.0.1:1"],
                    ["control", "set-status", "on"], ["control", "status", "--name", "a\tb"]):
        assert Electctl().run(*command, "--store", redis.url)[0] == WRONG_USE, command


@pytest.mark.parametrize("command", ["elect leaders", "elect shards", "elect shards orders", "elect resign job a", "watch", "control status",
                                     "control set-status standby"])
def test_host_none_selects_the_store_variable(command):
    """Both the bearer token and the URL are invalid, so the error identifies the target, and nothing connects."""
    invalid = {"ELECTCTL_BEARER": "a b", "ELECTCTL_STORE": "unknown://db"}
    code, _, err = Electctl().run(*command.split(), host="none", **invalid)
    assert code == WRONG_USE and err.startswith("electctl: ELECTCTL_STORE")


def test_host_none_does_not_fall_back_to_an_agent():
    for command, store, needed in ("elect leaders", "", "a store or an agent"), ("elect campaign job a 10s", "unknown://db", "an agent"):
        code, _, err = Electctl().run(*command.split(), host="none", ELECTCTL_STORE=store, ELECTCTL_BEARER="a b")
        assert code == WRONG_USE and f"requires {needed}" in err
    assert Electctl().run("store", "schema", "app", host="none")[0] == YES


@pytest.mark.parametrize("use", ["run job --once-per 1h -- true", "elect handover job a 10m --kind batch"])
def test_redis_store_without_an_id_is_found(redis, use):
    assert Electctl().run("--store", redis.url, *use.split())[0] == YES
    redis.call("HDEL", "ela/info/node", "id")  # A short command does not always get to store it.
    for command in "jobs", "control status", "elect leaders", "control set-status standby":
        code, _, err = Electctl().run("--store", redis.url, *command.split())
        assert code == YES and MISSING not in err, (command, err)


@pytest.mark.parametrize("flag, code", [("--key-prefix", YES), ("--key_prefix", YES), ("--key.prefix", WRONG_USE), ("--key_prefi", WRONG_USE)])
def test_key_prefix_has_the_same_spellings_as_in_the_agent(redis, flag, code):
    assert Electctl().run("elect", "handover", "job", "a", "10m", "--store", redis.url, f"{flag}=shop")[0] == code
    assert Electctl().run("elect", "leader", "job", "--store", redis.url, "--key-prefix=shop")[1] == ("a\n" if code == YES else "")


@pytest.mark.repetition(quick="redis")
def test_missing_store_is_reported_and_not_created(store):
    for command in ("elect resign job a", "elect step-down job", "elect handover job b 10s --from a", "control set-status active", "jobs forget job",
                    "elect leaders", "elect shards", "elect shards orders", "elect info job", "control status", "jobs"):
        code, _, err = store.change(*command.split(), "--key-prefix", "election.ela")
        assert (code, err.count(MISSING)) == (NO, 1), command
    if store.postgres:
        assert store.postgres.sql("SELECT to_regnamespace('election') IS NULL") == "t"
        store.agent(KEY_PREFIX="election.ela")
        assert "use the key prefix election.ela" in store.read("jobs", "--key-prefix", "public.ela")[2]


@pytest.mark.parametrize("store", ["postgres"], indirect=True)
@pytest.mark.repetition
def test_forgotten_key_prefix_is_named_and_creates_no_second_store(store):
    code, _, err = store.change("elect", "handover", "job", "a", "1m", "--drain", "1s", "--key-prefix", "election.shop")
    assert code == YES and MISSING in err
    for command in "elect handover job b 1m", "elect handover job b 1m --drain 1s", "elect options job --lock-delay 1s", "elect step-down job", "jobs":
        code, _, err = store.change(*command.split())
        assert code == NO and "election.shop" in err, command
    assert store.postgres.sql("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'") == "0"
    assert store.change("elect", "handover", "job", "b", "1m", "--key-prefix", "ela")[0] == YES


@pytest.mark.parametrize("store", ["postgres"], indirect=True)
def test_read_only_role_can_read_but_a_read_only_database_is_an_outage(store):
    campaign(store.agent(), "job", "a", LONG)
    store.postgres.sql("ALTER ROLE reader SET default_transaction_read_only = on")
    assert store.history() == [("elected", "a")]
    code, _, err = Electctl().run("elect", "resign", "job", "a", "--store", store.reader_url, advance=20)
    assert code == UNREACHABLE and "session is read-only" in err
    store.postgres.sql("ALTER DATABASE app SET default_transaction_read_only = on")
    code, _, err = Electctl().run("elect", "leaders", "--store", store.url, advance=20)
    assert code == UNREACHABLE and "session is read-only" in err


@pytest.mark.repetition
def test_watch_follows_a_store_from_its_creation_to_the_death_of_its_last_agent(store, clock):
    with store.watch("job") as one, store.watch("--kind", "*") as every:
        assert MISSING in one.output
        agent = store.agent()
        clock.advance(2)
        # On Redis, a reader subscribes only once a writer has chosen the key layout, and then reads again.
        snapshots = [[name] if store.postgres else [name, "lagged", name] for name in ("vacant", "complete")]
        clock.wait_for(lambda: [events(one), events(every)] == snapshots, "the snapshots")
        campaign(agent, "job", "a", TERM)
        resign(agent, "job", "a")
        campaign(agent, "job", "b", TERM)
        clock.wait_for(lambda: "elected b" in events(every), "the second leader")
        campaign(agent, "batch/job", "c", LONG)
        agent.kill()
        clock.wait_for(lambda: "expired b" in events(one) and "expired b" in events(every), "the expiry")
        assert events(one) == [*snapshots[0], "elected a", "resigned a", "elected b", "expired b"]
        assert events(every) == [*snapshots[1], "elected a", "resigned a", "elected b", "elected c", "expired b"]
    assert store.history()[-2:] == [("elected", "b"), ("expired", "b")]


@pytest.mark.parametrize("store", ["postgres"], indirect=True)
@pytest.mark.repetition
def test_watch_reports_an_outage_and_reads_the_leaders_again(store, clock):
    campaign(store.agent(), "job", "a", LONG)
    with store.watch() as watch:
        store.postgres.shut_down()
        clock.wait_for(lambda: "error" in events(watch), "the outage")
        store.postgres.start()
        clock.wait_for(lambda: events(watch).count("complete") == 2, "the second snapshot")
        assert events(watch) == ["leads a", "complete", "error", "lagged", "leads a", "complete"]


@pytest.mark.repetition(quick="postgres")
def test_history_shows_an_expiry_that_a_grant_replaced(store, clock):
    first, second = store.agent("first"), store.agent("second")
    campaign(first, "job", "a", TERM)
    first.kill()
    waiting = clock.background(campaign, second, "job", "b", LONG, wait=LONG)
    clock.advance(13)
    clock.wait_for(waiting.done, "the failover", step=0.05)  # before the second agent would store the expiry
    assert store.history() == [("elected", "a"), ("expired", "a"), ("elected", "b")]


@pytest.mark.repetition(quick="postgres")
def test_history_of_a_step_down_names_the_previous_leader(store):
    agent = store.agent()
    for name in "a", "electctl/step-down":
        assert campaign(agent, "job", name, LONG)[1]["elected"]
        resign(agent, "job", name)
    for _ in "grant", "renewal":
        assert campaign(agent, "job", "b", LONG)[1]["elected"]
        rows = store.read("elect", "info", "job")[1].splitlines()[-3:]
        assert [row.split()[1:3] for row in rows] == [["resigned", "a"], ["elected", "electctl/step-down"], ["elected", "b"]]
    resign(agent, "job", "b")
    assert store.history()[-4:] == [(action, name) for name in ("electctl/step-down", "b") for action in ("elected", "resigned")]


@pytest.mark.repetition(quick="redis")
def test_standby_is_reported_and_ended_without_an_agent(store, clock):
    agent = store.agent(NAME="billing eu")
    assert Electctl(agent).run("control", "set-status", "standby")[0] == YES
    agent.stop()
    for command in ["elect", "info", "job"], ["doctor"], ["control", "status"]:
        assert 'agents named "billing eu" are in standby' in store.read(*command)[1], command
    code, missing = store.json("elect", "info", "job")
    assert (code, missing["message"], missing["standby"]) == (NO, "the election has no leader", ["billing eu"])
    assert store.json("control", "status", "--name", "billing eu")[1]["state"] == "standby"
    agent = store.agent("second", NAME="billing eu")
    assert campaign(agent, "job", "a", LONG)[1]["blocked"] == "standby"
    assert "billing eu" in store.change("control", "set-status", "active")[1]
    code, out, _ = store.change("control", "set-status", "active", "--name", "billing eu")
    assert code == YES and "standby" not in out
    clock.wait_for(lambda: campaign(agent, "job", "a", LONG)[1]["elected"], "the agent to become active")
    assert "standby" not in store.read("elect", "info", "job")[1]


@pytest.mark.thorough
@on_postgres
def test_reader_survives_a_crash_without_starting_an_epoch(store, clock):
    agent = store.agent()
    campaign(agent, "job", "a", LONG)
    agent.kill()
    with store.watch() as watch:
        store.postgres.crash()
        clock.wait_for(lambda: "hold-off" in store.read("elect", "info", "job")[1], "the hold-off")
        clock.wait_for(lambda: "expired a" in events(watch), "the expiry", 90)
        assert store.postgres.sql("SELECT count(*) FROM election.ela_epoch") == "0"
        agent = store.agent("second")
        clock.wait_for(lambda: campaign(agent, "other", "b", TERM)[1].get("elected"), "the end of the hold-off")
        clock.wait_for(lambda: {"elected b", "leads b"} & set(events(watch)), "the new leader")


@on_postgres
@pytest.mark.repetition
def test_long_hold_off_is_reported_with_and_without_a_lease(store, clock):
    agent = store.agent(STORE_HOLDOFF="5m")
    campaign(agent, "job", "dead", TERM)
    campaign(agent, "vacant", "gone", TERM)
    resign(agent, "vacant", "gone")
    store.postgres.crash()
    clock.wait_for(lambda: leader_of(agent, "job") == "dead", "the restored lease")
    code, _, err = store.change("elect", "step-down", "job")
    assert code == UNREACHABLE and "hold-off" in err
    clock.advance(20)
    for name in "job", "vacant":
        assert "hold-off" in campaign(agent, name, "b", TERM)[1]["message"]
        assert "hold-off" in Electctl(agent).run("elect", "info", name)[1]
        assert "hold-off" in store.read("elect", "info", name)[1]
    out = Electctl(agent).run("doctor")[1]
    assert "hold-off for about" in out and "election is in its hold-off" in out, out


def test_doctor_skips_the_test_election_on_an_admin_port(agents):
    port = free_port()
    agents(ADMIN_PORT=port).start()
    code, out, _ = Electctl().run("doctor", host=f"127.0.0.1:{port}")
    assert code == YES and "test election skipped: this port is read-only" in out, out
