"""A PostgreSQL host that stops responding delays no other host."""
import contextlib
import re
import socket

import pytest

from harness.postgres import Postgres
from harness.program import wait_for
from harness.replicated import Endpoint
from harness.rest_calls import campaign, says
from test_postgres import on, prefix  # noqa: F401
from test_postgres_faults import LONG, primary  # noqa: F401
from test_postgres_hosts import renews, url_of

MOVING = "moving to another that accepts writes"


@pytest.fixture
def proxy(request):
    def make(server):
        endpoint = Endpoint(server)
        request.addfinalizer(endpoint.stop)
        return endpoint

    return make


def connections(agent, server):
    return sum(event.get("port") == str(server.port) for event in agent.events() if "feed" in event)


def wait_for_replication(old, new):
    position = old.sql("SELECT pg_current_wal_flush_lsn()")
    wait_for(lambda: new.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == "t", "replication")


def test_a_silent_host_is_passed_over_before_its_login_times_out(primary, on):  # noqa: F811
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as two:
        silent = "".join(f"127.0.0.1:{server.getsockname()[1]}," for server in (one, two))
        for _ in "before the tables exist", "and afterward":
            agent = on(primary.url().replace("@", f"@{silent}") + "?connect_timeout=600").start()
            assert campaign(agent, "job", "a", LONG)[1]["elected"]


@pytest.mark.thorough
def test_a_standby_is_found_when_it_is_promoted_after_the_primary_went_silent(primary, on, proxy, clock):  # noqa: F811
    """The limit for a login never expires, so only the search can find the standby. The second failover goes back to the first host."""
    with contextlib.ExitStack() as stack:
        old, new = primary, stack.enter_context(Postgres(primary)).start()
        hosts = [proxy(old), proxy(new)]
        agent = on(url_of(*hosts) + "?connect_timeout=600", LEASE_MAX_TERM="1h").start()
        token = campaign(agent, "job", "a", LONG)[1]["token"]
        for silent, other in hosts, hosts[::-1]:
            if other.target is not new:
                new = other.target = stack.enter_context(Postgres(old)).start()
                other.flowing.set()
            wait_for_replication(old, new)
            silent.flowing.clear()
            clock.wait_for(lambda: not agent.ready(), "the timeout")
            clock.advance(2)
            before = connections(agent, other)
            assert new.sql("SELECT pg_promote()") == "t"
            clock.advance(1.2)
            wait_for(lambda: connections(agent, other) > before and renews(agent, "job", token), "a renewal on the new primary")
            old, new = new, None


@pytest.mark.thorough
def test_a_waiting_query_does_not_delay_the_new_primary(primary, on, proxy, clock):  # noqa: F811
    """Earlier timeouts have raised the limit for a query to 24 s."""
    with Postgres(primary) as standby:
        host = proxy(primary)
        agent = on(url_of(host, standby.start()), LEASE_MAX_TERM="1h").start()
        token = campaign(agent, "job", "a", LONG)[1]["token"]
        host.flowing.clear()
        clock.wait_for(lambda: says(agent, "no response within 12 s"), "the limits to grow", 120)
        host.flowing.set()
        clock.wait_for(lambda: agent.ready() and renews(agent, "job", token), "the primary")
        wait_for_replication(primary, standby)
        assert standby.sql("SELECT pg_promote()") == "t"
        host.flowing.clear()
        clock.wait_for(lambda: connections(agent, standby), "the new primary")
        assert says(agent, MOVING) and renews(agent, "job", token)


@pytest.mark.thorough
@pytest.mark.parametrize("other", ["the same server", "a former primary"])
def test_a_slow_server_is_kept(primary, on, proxy, clock, other):  # noqa: F811
    """The former primary looks usable, because a standby is attached, but it cannot commit."""
    with contextlib.ExitStack() as stack:
        slow, second = proxy(primary), proxy(primary)
        agent = on(url_of(slow, second) + "?connect_timeout=600", LEASE_MAX_TERM="1h")
        second.flowing.clear()
        token = campaign(agent.start(), "job", "a", LONG)[1]["token"]
        if other == "a former primary":
            former = second.target = stack.enter_context(Postgres(primary)).start()
            assert former.sql("SELECT pg_promote()") == "t"
            stack.enter_context(Postgres(former)).start()
            former.configure("synchronous_standby_names", "missing")
            former.sql("CHECKPOINT")  # the checkpointer publishes the setting
        second.flowing.set()
        logins = len(second.sockets)
        slow.hold = lambda data: b"SET LOCAL" in data and clock.sleep(2)
        clock.wait_for(lambda: len(second.sockets) > logins, "the search")
        clock.advance(8)
        slow.hold = lambda data: None
        clock.wait_for(lambda: clock.call(renews, agent, "job", token), "a renewal")
        assert not says(agent, MOVING)


@pytest.mark.thorough
def test_the_login_limit_does_not_grow_while_packets_are_dropped(on, clock):  # noqa: F811
    """A virtual IP address can move to the new primary, and TCP's own retries become rare."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        agent = on(f"postgres://app@127.0.0.1:{full.getsockname()[1]}/app").spawn()
        clock.wait_for(lambda: says(agent, "no response within 2 s while connecting"), "the timeout")
        clock.advance(15)
        assert set(re.findall(r"no response within (\d+) s", agent.output)) == {"2"}
