"""One faulty agent has no effect on a client that can reach another."""
import contextlib
import itertools
import shutil
import socket
import threading
import urllib.parse

import pytest

from fault_proxy import delay, forward, hang
from harness.agent import wait_for
from scenario import SHORT_TERM, ask

pytestmark = pytest.mark.thorough

NAME = {"resolve": "127.0.0.2,127.0.0.1"}  # the addresses of agents.test


@contextlib.contextmanager
def dead_address(port, fault):
    """Occupies the port on the first address of agents.test."""
    with socket.socket() as server, socket.socket() as queued:
        server.bind(("127.0.0.2", port))
        if fault == "frozen":
            server.listen(64)
        elif fault == "silent":  # Linux drops connection requests while the backlog is full
            server.listen(0)
            queued.connect(("127.0.0.2", port))
        yield


def port_of(url):
    return urllib.parse.urlsplit(url).port


@pytest.fixture(scope="session")
def false_pki(pki, tmp_path_factory):
    """Has a server certificate from another CA."""
    home = shutil.copytree(pki, tmp_path_factory.mktemp("false") / "pki")
    shutil.copy(home / "false-server.crt", home / "server.crt")
    return home


@pytest.mark.parametrize("fault", ["refused", "silent", "frozen"])
def test_a_name_with_a_dead_address(rig, fault):
    with dead_address(rig.agent.http_port, fault):
        leader = rig.leader(f"agents.test:{rig.agent.http_port}", **NAME)
        assert ask(leader, "leader")["fencing_token"] == leader.token
        leader.close()
        assert not rig.lease()


def test_a_bad_certificate_on_one_endpoint_or_address(rig, pki, false_pki):
    bad, good = rig.secure_agent(false_pki), rig.secure_agent(pki)
    leader = rig.leader(bad, good, ca_file=pki / "ca.crt")
    wait_for(lambda: "certif" in leader.output.lower(), "the log line")
    assert ask(leader, "leader")["fencing_token"] == leader.token
    leader.close()
    rig.relay(port_of(bad), host="127.0.0.2", port=port_of(good))
    rig.leader(f"https://agents.test:{port_of(good)}", ca_file=pki / "ca.crt", **NAME)


def test_the_ca_file_is_reloaded(rig, pki, false_pki, tmp_path):
    old, new = rig.secure_agent(pki), rig.secure_agent(false_pki)
    relay, ca_file = rig.relay(port_of(old), port_of(new)), shutil.copy(pki / "ca.crt", tmp_path)
    relay.choices = itertools.repeat(0)
    leader = rig.leader(f"https://localhost:{relay.port}", ca_file=ca_file, mode="supervise")
    relay.choices = itertools.repeat(1)
    rig.servers[0].kill()
    with open(ca_file, "w") as file:
        file.write("-----BEGIN CERT")  # an update in progress
    leader.send("fail")
    wait_for(lambda: "certif" in (ask(leader, "status")["last_error"] or "").lower(), "the rejection")
    shutil.copy(pki / "other-ca.crt", ca_file)
    leader.expect("started")


def test_a_follower_leaves_a_frozen_agent(rig):
    rig.rival_wins()
    rig.proxy.faults["POST"], rig.proxy.default = [forward], hang
    follower = rig.candidate(rig.proxy, rig.agent, term=SHORT_TERM)
    wait_for(lambda: len(rig.proxy.sent("POST")) == 2, "the long poll")
    assert rig.proxy.sent("POST")[1].body["wait"] == SHORT_TERM / 3
    rig.rival_resigns()
    follower.expect("started")


def test_a_renewal_survives_five_silent_connections_behind_one_address(rig):
    """Without overlapping attempts, only three fit between the renewal and the cancellation."""
    relay = rig.relay(rig.agent.http_port, rig.agent.http_port)
    relay.choices = itertools.repeat(0)
    leader = rig.leader(relay, term=18000)
    relay.choices = itertools.chain([0] * 4, itertools.repeat(1))
    relay.silent.add(0)
    rig.keeps_leading(leader)


def test_a_slow_renewal_still_counts_while_later_attempts_are_pending(rig):
    def until_repeated():
        wait_for(lambda: len(rig.proxy.sent("PATCH")) > 1, "the second attempt")

    rig.proxy.faults["PATCH"] = [delay(until_repeated)] + [hang] * 100
    leader = rig.leader(term=24000)
    assert len(rig.proxy.sent("POST")) == 1 and "request to agent failed" not in leader.output


def test_a_silent_connection_does_not_close_the_connections_of_other_elections(rig):
    """Some of their replacements would be silent too, so a process with many elections would never stop connecting."""
    count, opened = 8, set()
    together = threading.Barrier(count)

    def open_a_connection_each(exchange):
        opened.add(exchange.connection)
        together.wait(60)
        forward(exchange)

    rig.proxy.faults.update(POST=[open_a_connection_each] * count, PATCH=[hang])
    leaders = rig.candidate(mode="none", term=60000)
    ask(leaders, f"many {count}", "census")
    wait_for(lambda: ask(leaders, "census")["leading"] == count, "every election to lead")
    assert len(opened & rig.proxy.connections) > count / 2


def test_leases_that_began_together_are_not_renewed_together(rig):
    """Each simultaneous renewal would need a connection of its own."""
    count, term = 24, 3600000
    leaders = rig.candidate(mode="none", term=term)
    ask(leaders, f"many {count}", "census")
    wait_for(lambda: ask(leaders, "census")["leading"] == count, "every election to lead")
    rig.proxy.requests.clear()
    leaders.advance(term * 19 // 60)  # each lease is now due with a probability of one half
    wait_for(lambda: rig.proxy.sent("PATCH"), "an early renewal")
    assert len(rig.proxy.sent("PATCH")) < count
