"""libelection's priorities beside a node that fails, stops slowly or crashes.

tests/unit/client/failover/test_progress.c simulates the same scenarios in `make test`.
"""
import hashlib
import pathlib
import socket

import pytest

from harness import certificates
from harness.agent import free_port, wait_for
from harness.clock import Clock
from harness.election_fixtures import TTL
from harness.program import Program
from test_library_options import TTL_S, Election, election, gate  # noqa: F401

pytestmark = [pytest.mark.thorough, pytest.mark.parametrize("election", ["default", "agent", "postgres", "proxy"], indirect=True)]

NGINX = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{ worker_connections 100; }}
http {{
    access_log off;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
    upstream agents {{ server 127.0.0.1:{ports[0]}; server 127.0.0.1:{ports[1]}; }}
    server {{
        listen 127.0.0.1:{port} ssl; ssl_certificate {pki}/server.crt; ssl_certificate_key {pki}/server.key;
        location / {{ proxy_pass http://agents; }}
    }}
}}
"""


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture
def proxied_agents(agents, redis, tmp_path):
    """The URL and node options for two agents that require a token. nginx terminates TLS and alternates between them."""
    rules = tmp_path / "tokens"
    rules.write_text(f"{hashlib.sha256(b's3cret').hexdigest()} candidate *\n")
    ports = [agents(name, DRIVER="redis", REDIS_URLS=redis.url, AUTH_TOKENS_FILE=rules).start().http_port for name in ("first", "second")]
    pki, port = certificates.make(tmp_path, "IP:127.0.0.1"), free_port()
    (tmp_path / "nginx.conf").write_text(NGINX.format(ports=ports, port=port, pki=pki))
    nginx = Program().run("nginx", "-p", tmp_path, "-c", "nginx.conf")
    wait_for(lambda: is_listening(port), "nginx")
    yield f"https://127.0.0.1:{port}", {"by": "agent", "ca": pki / "ca.crt", "token": "s3cret"}
    nginx.stop()


def test_a_failing_primary_yields_to_its_standby(election: Election, clock: Clock) -> None:
    standby = election.leader(priority=2)
    primary = election.join("b", priority=1, start=1)
    clock.wait_for(lambda: any("yielding to other nodes" in text for _, text in primary.lines), "the primary to yield", 30)
    clock.advance(5)
    clock.wait_for(standby.leads, "the standby to lead", 30)
    token = standby.ask("leader?", "leader ")
    clock.advance(10)
    assert standby.ask("leader?", "leader ") == token


def test_a_standby_that_stops_after_its_last_renewal_still_hands_over(election: Election, clock: Clock, gate: pathlib.Path) -> None:
    standby = election.leader(priority=2, ttl=TTL, start_gate=gate)
    primary = election.join("b", priority=1, ttl=TTL)
    standby.advance_to("over")
    clock.advance(TTL_S + 1)
    gate.touch()
    stopped = standby.wait("stopped")[0]
    primary.advance_to("start", seconds=10)
    assert standby.find("start", stopped) is None


def test_a_vacancy_goes_to_the_best_follower(election: Election, clock: Clock) -> None:
    """The long tick keeps a busy machine from delaying the best follower beyond its turn."""
    leader = election.leader(priority=1, tick=3000)
    followers = [election.waiter(f"p{priority}", priority=priority, tick=3000) for priority in (5, 4, 3, 2)]
    while len(followers) > 1:
        best = followers.pop()
        for other in followers:
            other.advance_to(f"log 1 election: joined node={best.name}")
        clock.advance(16)  # until the previous leader's heartbeat has timed out
        leader.ask("close", "closed 0")
        best.advance_to("start")
        assert not any(other.callbacks() for other in followers)
        leader = best


def test_a_crash_loop_does_not_pass_the_fail_back_delay(election: Election, clock: Clock) -> None:
    standby = election.leader(priority=2, back=15000)
    for _ in range(5):
        primary = election.waiter(priority=1, back=15000)
        clock.advance(4)
        primary.kill()
        assert standby.find("over") is None
    election.waiter(priority=1, back=15000).advance_to("start", seconds=30)


def test_close_keeps_the_lease_while_it_waits(election: Election, clock: Clock, gate: pathlib.Path) -> None:
    a, b = election.leader(ttl=TTL, close=10 * TTL, start_gate=gate), election.waiter(ttl=TTL)
    a.tell("close")
    a.wait("over")
    clock.advance(2 * TTL_S + 3)
    assert b.find("start") is None
    gate.touch()
    a.wait("closed 0")
    b.advance_to("start", seconds=10)
