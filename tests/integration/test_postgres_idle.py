"""An idle process polls with a small query, which still notices every kind of change. bench/postgres_traffic.py measures the traffic."""
import pytest

from harness.clock import advance_until
from harness.postgres import PgBouncer
from harness.replicated import Endpoint
from harness.rest_calls import campaign, resign, says
from test_postgres import LONG, on, prefix  # noqa: F401
from test_postgres_faults import primary  # noqa: F401
from test_postgres_hosts import url_of

POLL_S = 3.5  # far less than the 10 s between full polls


class Meter(Endpoint):
    queries = received = 0

    def relay(self, data, source, sink):
        if source.getsockname()[1] != self.port:
            self.received += len(data)
            self.queries += data.count(b"Z\0\0\0\5I")  # ReadyForQuery
        sink.sendall(data)


@pytest.fixture(params=[pytest.param("direct", marks=pytest.mark.thorough), "pooled"])
def meter(request, primary):  # noqa: F811
    with PgBouncer(primary) as pooler:
        endpoint = Meter(pooler.start() if request.param == "pooled" else primary)
        yield endpoint
        endpoint.stop()


def state(agent):
    return agent.json("GET", "/status")[1]["state"]


@pytest.mark.repetition
def test_an_idle_agent_receives_little(clock, meter, on):  # noqa: F811
    on(url_of(meter)).start()
    clock.advance(2)
    began, meter.queries, meter.received = clock.monotonic(), 0, 0
    clock.advance(40)
    seconds = clock.monotonic() - began
    interval = 3 if isinstance(meter.target, PgBouncer) else 10
    assert 0 < meter.queries <= seconds / interval + 2 and meter.received < 100 * seconds


@pytest.mark.parametrize("has_index", [True, pytest.param(False, marks=pytest.mark.thorough)])
def test_an_idle_agent_notices_changes_without_notifications(clock, primary, on, prefix, has_index):  # noqa: F811
    def after_idling(change, condition, what):
        clock.advance(1.5)
        change()
        clock.wait_for(condition, what, POLL_S)

    writer = on(primary.url()).start()
    if not has_index:
        primary.sql(f"""DROP INDEX election.{prefix}_version; ALTER TABLE election.{prefix}_records OWNER TO postgres; GRANT ALL ON election.{prefix}_records TO app""")
    with PgBouncer(primary) as pooler:
        idle = on(pooler.start().url()).start()
        after_idling(lambda: campaign(writer, "job", "a", LONG), lambda: idle.metric("election_agent_elections") == 1, "the grant")
        after_idling(lambda: resign(writer, "job", "a"), lambda: not idle.metric("election_agent_elections"), "the resignation")
        for wanted in "standby", "active":
            after_idling(lambda: writer.json("PUT", "/status", {"state": wanted}), lambda: state(idle) == wanted, f"the state {wanted}")
        writer.stop()
        after_idling(lambda: primary.sql(f"DELETE FROM election.{prefix}_epoch"), lambda: says(idle, "may have lost commits"), "the new epoch")


def test_the_standby_state_is_read_again_after_an_outage(clock, primary, on, prefix):  # noqa: F811
    """With a logged epoch table, a reconnection reloads only the elections."""
    host = Endpoint(primary)
    try:
        writer = on(primary.url()).start()
        primary.sql(f"ALTER TABLE election.{prefix}_epoch SET LOGGED")
        clock.wait_for(lambda: writer.metric("election_agent_store_epoch_changes_total"), "the new epoch")
        agent = on(url_of(host)).start()
        host.target = None
        host.disconnect(*host.sockets)
        clock.wait_for(lambda: not agent.ready(), "the outage")
        advance_until(lambda: writer.json("PUT", "/status", {"state": "standby"})[0] == 200, "the change")
        host.target = primary
        clock.wait_for(lambda: state(agent) == "standby", "the new state", 5)

        # After a stable period, the agent reconnects immediately, so no read of the state fails.
        clock.advance(3)
        host.flowing.clear()
        assert writer.json("PUT", "/status", {"state": "active"})[0] == 200
        host.disconnect(*host.sockets)
        host.flowing.set()
        clock.wait_for(lambda: state(agent) == "active", "the state after a brief interruption", 5)
    finally:
        host.stop()
