"""Runs the programs of docs/guides/shards.md, and those in examples/shards."""
import json
import os
import re
import signal
import socket
import sys

import psycopg2
import pytest

import python_programs
from harness import sdk
from harness.postgres import PgBouncer, Postgres
from harness.program import BUILD, wait_for

pytestmark = pytest.mark.thorough

KEYS = json.loads((sdk.ROOT / "clients/testdata/shard_keys.json").read_text())["keys"]


def block(name):
    return re.search(rf"^```\w+\n((?:#|--) {re.escape(name)}\n.*?)^```", (sdk.ROOT / "docs/guides/shards.md").read_text(), re.M | re.S)[1]


@pytest.mark.parametrize("language, name", [("python", "sharded.py"), ("go", "sharded.go"), ("typescript", "sharded.mjs"), ("java", "Sharded.java")])
def test_the_example_runs_and_leaves_on_sigterm(bare_rig, language, name):
    source = sdk.ROOT / "examples/shards" / name
    program = bare_rig.spawn(*sdk.program(language, source), ELECTION_ENDPOINTS=bare_rig.agent.url)
    wait_for(lambda: "polling acme in shard 5" in program.output and "polling initech in shard 2" in program.output, "both tenants to be polled", 15)
    program.signal(signal.SIGTERM)
    assert program.ended(60) in (0, 128 + signal.SIGTERM), program.output  # the JVM reports the signal
    for election in ("tenants.member-0", "tenants.5-of-8", "tenants.2-of-8"):
        assert bare_rig.agent.json("GET", f"/election/default/{election}")[0] == 404


def spawn(rig, source, *arguments, **variables):
    return rig.spawn(sys.executable, "-c", source, *arguments, PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS=rig.agent.url, **variables)


def with_options(source, options):
    assert source.count('Shards("orders", 64)') == 1
    return source.replace('Shards("orders", 64)', f'Shards("orders", 64, {options})')


def route(rig):
    program = spawn(rig, block("route.py"), "order-42")
    assert program.ended() == 0, program.output
    return program.output.strip()


def test_a_request_is_routed_to_the_worker_that_owns_its_key(bare_rig):
    worker = spawn(bare_rig, block("worker.py"))
    wait_for(lambda: worker.output.count("working on shard") >= 64 and route(bare_rig) == socket.gethostname(), "the worker to own the key")
    worker.interrupt(signal.SIGTERM)
    assert route(bare_rig) == "vacant"


def test_the_commands_change_the_delay_and_pause_a_shard(bare_rig):
    def run(line):
        sdk.execute("bash", "-ec", line, cwd=bare_rig.directory, PATH=f"{BUILD}:{os.environ['PATH']}", ELECTCTL_HOST=bare_rig.agent.grpc_target)

    def owner():
        return bare_rig.agent.json("GET", "/election/default/orders.3-of-64")[1].get("leader")

    spawn(bare_rig, block("worker.py").replace("metadata=", "term=6, metadata="))
    wait_for(owner, "an owner")
    run(re.search(r"^for .* elect options .*", (sdk.ROOT / "docs/guides/shards.md").read_text(), re.M)[0])
    assert bare_rig.agent.json("POST", "/election/default/orders.3-of-64", {"candidate": "probe", "term": 1000})[1]["fail_back_delay"] == 2000
    run("electctl elect handover orders.3-of-64 parked 1h --drain 10s")
    assert owner() == "parked" and bare_rig.agent.json("GET", "/election/default/orders.3-of-64")[1]["expires_in"] > 1800000
    run("electctl elect resign orders.3-of-64 parked")
    wait_for(lambda: owner() not in (None, "parked"), "the shard to resume")


def published(relay):
    return [json.loads(line) for line in list(relay.log) if line.startswith('{"id"')]


def test_the_outbox_relay_publishes_every_message_and_respects_the_fence(bare_rig):
    def sql(statement, *values):
        connection = psycopg2.connect(database.url())
        try:
            with connection, connection.cursor() as cursor:
                cursor.execute(statement, values or None)
                return cursor.description and cursor.fetchall()
        finally:
            connection.close()

    def relay_messages():
        sql("INSERT INTO outbox (key, payload) SELECT 'order-' || n % 200, 'paid' FROM generate_series(1, 400) n")
        wait_for(lambda: sql("SELECT count(*) FROM outbox") == [(0,)], "an empty outbox", 15)
        return True

    with Postgres() as database:
        database.start()
        sql(block("schema.sql"))
        for key in KEYS.keys() - {"a\0b", "\ud83d"}:  # PostgreSQL cannot store these
            assert sql("SELECT shard_of(%s, 64)", key) == [(int(KEYS[key], 16) % 64,)]

        source = with_options(block("relay.py"), "term=3, fail_back_delay=0")
        relays = [spawn(bare_rig, source, DATABASE=database.url()) for _ in range(2)]
        wait_for(lambda: relay_messages() and all(map(published, relays)), "both relays to publish", 15)

        # To the relays, this looks as if a successor had already published.
        sql("UPDATE outbox_fence SET token = token + 1e15 WHERE shard = shard_of('order-42', 64)")
        [(fenced,)] = sql("INSERT INTO outbox (key, payload) VALUES ('order-42', 'shipped') RETURNING id")
        wait_for(lambda: any("has an owner with a newer fencing token" in relay.output for relay in relays), "the fence to reject the relay")
        assert fenced not in [message["id"] for relay in relays for message in published(relay)]
        sql("UPDATE outbox_fence SET token = 0 WHERE shard = shard_of('order-42', 64)")

        relays[0].kill()
        sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app' AND pid <> pg_backend_pid()")
        relay_messages()
        relays[1].interrupt(signal.SIGTERM)

        [(last,)] = sql("SELECT last_value FROM outbox_id_seq")
        assert {message["id"] for relay in relays for message in published(relay)} == set(range(1, last + 1))
        for relay in relays:
            first_deliveries = list(dict.fromkeys((message["key"], message["id"]) for message in published(relay)))
            assert sorted(first_deliveries, key=lambda delivery: delivery[0]) == sorted(first_deliveries)


@pytest.fixture
def outbox():
    with Postgres() as database:
        database.start().sql(block("schema.sql"), user="app")
        yield database


def slow_relay(seconds):
    """The guide's relay, with a broker that takes this long for each message."""
    source, count = re.subn(r"(def publish\(.*\n)", rf"\1    time.sleep({seconds})\n", "import time\n" + block("relay.py"))
    assert count == 1
    return source


def test_the_outbox_relay_delivers_to_a_slow_broker_through_pgbouncer_and_a_restart(bare_rig, outbox):
    """A full batch takes longer than the session's timeout."""
    outbox.sql("INSERT INTO outbox (key, payload) SELECT 'acme', n FROM generate_series(1, 110) n")
    source = slow_relay(0.03).replace("10s", "2s")
    with PgBouncer(outbox) as pooler:
        relay = spawn(bare_rig, with_options(source, "term=6"), DATABASE=pooler.start().url())
        relay.wait_for(lambda: published(relay), "the first message", 30)
        outbox.shut_down()
        outbox.start()
        relay.wait_for(lambda: outbox.sql("SELECT count(*) FROM outbox") == "0", "an empty outbox", 30)
    wait_for(lambda: list(dict.fromkeys(message["id"] for message in published(relay))) == list(range(1, 111)), "every message in order")


def test_a_backlog_does_not_starve_other_shards_and_sigterm_repeats_nothing(bare_rig, outbox):
    *busy, quiet = outbox.sql("SELECT min('k' || n) FROM generate_series(1, 999) n GROUP BY shard_of('k' || n, 64) LIMIT 7").split()
    outbox.sql(f"INSERT INTO outbox (key, payload) SELECT key, n FROM unnest(ARRAY{busy}) key, generate_series(1, 10000) n")
    relay = spawn(bare_rig, slow_relay(0.01), DATABASE=outbox.url())
    relay.wait_for(lambda: {message["key"] for message in published(relay)} == set(busy), "every busy shard to publish", 15)
    outbox.sql(f"INSERT INTO outbox (key, payload) VALUES ('{quiet}', 'urgent')")
    relay.wait_for(lambda: "urgent" in relay.output, "the message of the quiet shard", 15)
    relay.interrupt(signal.SIGTERM)
    remaining = set(map(int, outbox.sql("SELECT id FROM outbox").split()))
    assert sorted([*remaining, *(message["id"] for message in published(relay))]) == list(range(1, 60002))


def test_a_failed_publication_does_not_repeat_the_messages_before_it(bare_rig, outbox):
    outbox.sql("INSERT INTO outbox (key, payload) SELECT 'acme', n FROM generate_series(1, 5) n")
    source, count = re.subn(r"(def publish\(.*\n)", r"\1    assert payload != '4', 'message rejected'\n", block("relay.py"))
    assert count == 1
    relay = spawn(bare_rig, source, DATABASE=outbox.url())
    relay.wait_for(lambda: relay.output.count("AssertionError: message rejected") >= 2, "two failures", 30)
    assert outbox.sql("SELECT id FROM outbox ORDER BY id").split() == ["4", "5"]
    assert [message["id"] for message in published(relay)] == [1, 2, 3]


def test_the_outbox_relay_uses_child_processes_inside_a_transaction(bare_rig, outbox):
    outbox.sql("INSERT INTO outbox (key, payload) SELECT 'acme', n FROM generate_series(1, 3) n")
    source, count = re.subn(r"(def publish\(.*\n)", r"\1    import children; children.use_all()\n", block("relay.py").replace("10s", "600s"))
    assert count == 1
    (bare_rig.directory / "children.py").write_text(python_programs.CHILDREN)
    (bare_rig.directory / "relay.py").write_text(source)
    relay = bare_rig.spawn(sys.executable, "relay.py", PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS=bare_rig.agent.url, DATABASE=outbox.url())
    relay.wait_for(lambda: len(published(relay)) >= 3, "every message", 90)
    relay.signal(signal.SIGTERM)
    assert relay.ended(60) == 0 and not re.search("Traceback|process forked", relay.output), relay.output
    assert [message["id"] for message in published(relay)] == [1, 2, 3] and outbox.sql("SELECT count(*) FROM outbox") == "0"
    assert bare_rig.agent.json("GET", "/election/default/orders.member-0")[0] == 404
