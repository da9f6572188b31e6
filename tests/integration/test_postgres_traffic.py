"""Agents poll only as often as they must, and read a renewal as one line, without missing a change."""
import json
import struct

import pytest

from harness.postgres import PgBouncer
from harness.previous import SAMPLE, released
from harness.program import wait_for
from harness.replicated import Endpoint
from harness.rest_calls import campaign, extend, resign
from test_postgres import LONG, on, prefix  # noqa: F401
from test_postgres_faults import TERM, primary  # noqa: F401
from test_postgres_hosts import url_of
from test_postgres_idle import state

METADATA = "m" * 500


class Tap(Endpoint):
    """Records the protocol in both directions, and can drop notifications."""

    def __init__(self, target, drops_notifications):
        self.drops_notifications, self.sent, self.received, self.partial = drops_notifications, [], [], {}
        super().__init__(target)
        self.url = url_of(self) + "?sslmode=disable&gssencmode=disable"

    def relay(self, data, source, sink):
        self.flowing.wait()
        if source.getsockname()[1] == self.port:
            self.sent.append(data)
            sink.sendall(data)
            return
        data = self.partial.get(source, b"") + data
        while len(data) >= 5 and len(data) > (length := struct.unpack("!I", data[1:5])[0]):
            message, data = data[:length + 1], data[length + 1:]
            if not (self.drops_notifications and message.startswith(b"A")):
                self.received.append(message)
                sink.sendall(message)
        self.partial[source] = data

    def count(self, text):
        return sum(text.encode() in message for message in self.received)


@pytest.fixture
def tap(request):
    def make(server, drops_notifications=False):
        endpoint = Tap(server, drops_notifications)
        request.addfinalizer(endpoint.stop)
        return endpoint

    return make


def listed(agent):
    """Lists come from the cache, so they show what the feed has delivered."""
    return [(row["name"], row.get("metadata")) for row in agent.json("GET", "/elections/default")[1].get("leaders", [])]


def stored(server, table):
    """An earlier release creates its tables in public."""
    return json.loads(server.sql(f"SET search_path = election, public; SELECT value FROM {table}_records WHERE key = 'election/default/job'"))


@pytest.mark.parametrize("pooled", [False, pytest.param(True, marks=pytest.mark.thorough)])
def test_short_renewals_keep_a_lease_until_they_stop(clock, primary, on, tap, pooled):  # noqa: F811
    with PgBouncer(primary) as pooler:
        wire = tap(pooler.start() if pooled else primary)
        writer, reader = on(primary.url()).start(), on(wire.url).start()
        token = campaign(writer, "job", "a", TERM, metadata=METADATA)[1]["token"]
        clock.wait_for(lambda: listed(reader), "the grant")
        for _ in range(5):
            clock.advance(4, step=0.5)
            renewed = clock.monotonic()
            assert extend(writer, "job", "a", TERM, token=token)[0] == 200 and listed(reader) == [("a", METADATA)]
        writer.kill()
        clock.advance(2)
        assert wire.count(METADATA) == 1 and wire.count("default/job ") == 5
        clock.wait_for(lambda: not listed(reader), "the expiry", TERM / 1000, step=0.5)
        assert clock.monotonic() >= renewed + TERM / 1000
        assert int(campaign(reader, "job", "b", TERM)[1]["token"]) > int(token)


@pytest.mark.repetition
def test_a_renewal_of_a_write_that_was_missed_is_read_in_full(clock, primary, on, prefix):  # noqa: F811
    writer, reader = on(primary.url()).start(), on(primary.url()).start()
    assert campaign(writer, "job", "a", LONG, metadata="first")[1]["elected"]
    wait_for(lambda: listed(reader), "the grant")
    for metadata in "second", "third":
        reader.pause()
        for _ in range(2):
            assert extend(writer, "job", "a", LONG, metadata=metadata)[0] == 200
        assert "renews" in stored(primary, prefix)
        reader.go_on()
        clock.wait_for(lambda: listed(reader) == [("a", metadata)], "the new metadata", 2)


@pytest.mark.repetition
def test_an_agent_whose_notifications_are_dropped_keeps_polling(clock, primary, on, tap):  # noqa: F811
    wire = tap(primary, drops_notifications=True)
    writer, reader = on(primary.url()).start(), on(wire.url).start()
    clock.advance(1)
    wire.received.clear()
    clock.advance(19, step=0.5)
    assert sum(message.startswith(b"Z") for message in wire.received) >= 4  # ReadyForQuery; 2 at an interval of 10 s
    for _ in range(2):
        assert campaign(writer, "job", "a", LONG)[1]["elected"]
        clock.wait_for(lambda: listed(reader), "the grant", 3.5)
        assert resign(writer, "job", "a")[0] == 200
        clock.wait_for(lambda: not listed(reader), "the resignation", 1.5)


@pytest.mark.parametrize("pooled", [False, pytest.param(True, marks=pytest.mark.thorough)])
def test_a_repeated_renewal_and_a_read_do_not_transfer_the_row(primary, on, prefix, tap, pooled):  # noqa: F811
    with PgBouncer(primary) as pooler:
        wire = tap(pooler.start() if pooled else primary)
        agent = on(wire.url).start()
        metadata = METADATA + '"format":1,'  # like the start of the body, and like the end of a head
        token = campaign(agent, "job", "a", LONG, metadata=metadata)[1]["token"]
        for _ in range(3):  # the first has no nonce of an earlier renewal
            assert extend(agent, "job", "a", LONG, token=token)[0] == 200
        before = stored(primary, prefix)
        wire.sent.clear()
        assert extend(agent, "job", "a", LONG, token=token)[0] == 200
        after = stored(primary, prefix)
        assert not any(METADATA.encode() in data for data in wire.sent)
        assert after["renewed"] > before["renewed"] and {**after, "renewed": 0, "nonce": 0} == {**before, "renewed": 0, "nonce": 0}
        wire.received.clear()
        assert agent.json("GET", "/election/default/job")[1]["metadata"] == metadata
        assert wire.count("election/default/job") == 0


@pytest.mark.parametrize("edit", ["value::jsonb::text", "'junk'", "replace(value, '\"leader\":\"a', '\"leader\":\"b')"])
def test_a_renewal_replaces_a_value_that_was_edited(primary, on, prefix, edit):  # noqa: F811
    agent = on(primary.url()).start()
    token = campaign(agent, "job", "a", LONG)[1]["token"]
    for _ in range(3):
        assert extend(agent, "job", "a", LONG, token=token)[0] == 200
    primary.sql(f"UPDATE election.{prefix}_records SET value = {edit} WHERE key = 'election/default/job'")
    assert extend(agent, "job", "a", LONG, token=token)[0] == 200
    row = stored(primary, prefix)
    assert (row["leader"], row["token"]) == ("a", int(token))


def test_a_read_finds_a_change_that_the_feed_has_not_delivered(primary, on, prefix, tap):  # noqa: F811
    def read():
        status, body = reader.json("GET", "/election/default/job")
        return body["metadata"] if status == 200 else status

    checkpoint = "/elections/default/job/checkpoint"
    writer, reader = on(primary.url()).start(), on(tap(primary, drops_notifications=True).url).start()
    for metadata in "first", "second":
        token = campaign(writer, "job", "a", LONG, metadata=metadata)[1]["token"]
        assert read() == read() == metadata
    assert writer.json("PUT", checkpoint, {"leader": "a", "token": token, "value": "7"})[0] == 200
    assert resign(writer, "job", "a")[0] == 200 and read() == 404
    assert reader.json("GET", checkpoint)[1]["value"] == "7"
    primary.sql(f"DELETE FROM election.{prefix}_records WHERE key = 'election/default/job'")
    assert not reader.json("GET", checkpoint)[1].get("value")


def test_a_waiting_candidate_keeps_the_version_of_its_row(clock, primary, on, prefix):  # noqa: F811
    def row():
        assert not campaign(agent, "job", "b", LONG)[1]["elected"]
        return primary.sql(f"SELECT version, written FROM election.{prefix}_records WHERE key LIKE 'alive//default/job/b'").split("|")

    agent = on(primary.url()).start()
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    version, written = clock.wait_for(lambda: (found := row())[0] and found, "the candidate's row")
    clock.wait_for(lambda: row()[1] != written, "its update", 30, step=2)
    assert row()[0] == version


def test_a_repeated_report_of_a_candidate_shares_the_commit_of_a_renewal(clock, primary, on, prefix):  # noqa: F811
    def commits():
        return primary.sql(f"SELECT count(*), count(DISTINCT xmin::text) FROM election.{prefix}_records WHERE key LIKE '%default/job%'")

    def shares_commit():
        """On a busy machine, the renewal can be too late."""
        clock.advance(10)
        assert not campaign(agent, "job", "b", LONG)[1]["elected"] and extend(agent, "job", "a", LONG)[0] == 200
        return commits() == "2|1"

    agent = on(primary.url()).start()
    assert campaign(agent, "job", "a", LONG)[1]["elected"] and not campaign(agent, "job", "b", LONG)[1]["elected"]
    wait_for(lambda: commits() == "2|2", "the first report")
    wait_for(shares_commit, "one commit for both rows")


def test_the_standby_state_and_a_read_only_store_use_notifications(primary, on, tap):  # noqa: F811
    wires = tap(primary), tap(primary)
    writer, agent, monitor = on(primary.url()).start(), on(wires[0].url).start(), on(wires[1].url).as_monitor().start()
    assert campaign(writer, "job", "a", LONG)[1]["elected"] and writer.json("PUT", "/status", {"state": "standby"})[0] == 200
    for wire in wires:
        for key in b"election/default/job", b"memo/":
            wait_for(lambda: any(message.startswith(b"A") and key in message for message in wire.received), f"the notification of {key}")
    wait_for(lambda: state(agent) == "standby" and monitor.metric("election_agent_elections") == 1, "the changes")


@pytest.mark.repetition
def test_a_monitor_is_notified_of_a_new_store_id(primary, on, prefix, tap):  # noqa: F811
    has_id = f"SELECT count(*) FROM election.{prefix}_records WHERE key = 'store/id'"
    writer, wire = on(primary.url()).start(), tap(primary)
    wait_for(lambda: primary.sql(has_id) == "1", "the store ID")
    writer.stop()
    primary.sql(f"DELETE FROM election.{prefix}_records WHERE key = 'store/id'")
    on(wire.url).as_monitor().start()
    writer.start()
    wait_for(lambda: any(message.startswith(b"A") and b"store/id" in message for message in wire.received), "the notification")


def test_a_repeated_wait_starts_from_the_cache_and_ends_with_a_read(clock, primary, on, tap):  # noqa: F811
    def reads(**fields):
        wire.sent.clear()
        status, response = campaign(waiter, "job", "b", LONG, wait=20, **fields)
        assert status == 200 and response["leader"] == "a", response
        return sum(data.count(b"\telection/default/job\t") for data in wire.sent)

    wire = tap(primary)
    writer, waiter = on(primary.url()).start(), on(wire.url, THREADS=1).start()
    assert campaign(writer, "job", "a", LONG)[1]["elected"] and reads() >= 2
    clock.advance(11)  # the first waiters of an agent read more often
    assert (reads(), reads(waited=5000)) == (2, 1)
    wire.flowing.clear()
    assert clock.call(campaign, waiter, "job", "b", LONG, wait=20, waited=5000)[0] == 412


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE)
def test_renewals_alternate_between_releases(clock, primary, on, prefix, release):  # noqa: F811
    old, new, reader = (on(primary.url()) for _ in range(3))
    old.program = released("election-agent", release)
    agents = [agent.start() for agent in (old, new, reader)]
    token = campaign(old, "job", "a", TERM, metadata=METADATA)[1]["token"]
    for renewer in [new] * 5 + [old] * 5 + [new, old, new, new]:
        clock.advance(4, step=0.5)
        assert all(listed(agent) == [("a", METADATA)] for agent in agents)
        renewed = clock.monotonic()
        assert extend(renewer, "job", "a", TERM, token=token)[0] == 200
    assert "renews" in stored(primary, prefix)
    new.kill()
    clock.wait_for(lambda: campaign(old, "job", "b", TERM)[1].get("elected"), "the successor", step=0.5)
    assert clock.monotonic() >= renewed + TERM / 1000 and stored(primary, prefix)["token"] > int(token)
    clock.wait_for(lambda: listed(reader) and listed(reader)[0][0] == "b", "the new leader")
