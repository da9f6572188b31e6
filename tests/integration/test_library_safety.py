"""libelection: when leadership ends by itself, when it is handed over, and that nothing of it lasts too long or too short."""
import os
import subprocess

import pytest

from harness.agent import BUILD, SLOW, wait_for
from harness.election import boot_us, overlap
from harness.election_fixtures import TTL, directly, node, on_redis, servers, way  # noqa: F401


def check_expiry_without_the_loop(a, b, stalled_at, ttl):
    assert a.ask("lost", "lost ") == "lost 0"
    assert a.last_led() < stalled_at + ttl * 1000
    assert a.ask("leader?", "leader ") == "leader 0 0"
    assert a.ask("down", "down ") == "down 7"
    assert b.wait("start")[1] > a.last_led()
    a.wait("stopped")
    a.tell("go")
    a.wait("change b ")
    assert a.leads() is False and b.leads()


@directly
@pytest.mark.timed
def test_a_leader_whose_thread_is_stalled_leads_no_more_at_its_deadline(servers, node):
    """On real time, because the kernel's timer has to wake on_start and election_wait()."""
    nodes, ttl = servers(1), 1500 * SLOW
    a = node(nodes, "a", ttl=ttl, poll=5, stall="joined node=b")
    a.wait("start")
    b = node(nodes, "b", ttl=ttl)
    check_expiry_without_the_loop(a, b, a.wait("stalls")[1], ttl)


def test_a_leader_whose_program_does_not_dispatch_leads_no_more_at_its_deadline(servers, node, clock):
    nodes = servers(1)
    a = node(nodes, "a", ttl=TTL, poll=5, loop=1)
    a.wait("start")
    b = node(nodes, "b", ttl=TTL)
    b.wait("change a ")
    a.ask("idle", "idles")
    b.advance_to("start")
    check_expiry_without_the_loop(a, b, a.find("idles")[1], TTL)


@pytest.mark.parametrize("setting", ["back", "tenure"])
@pytest.mark.repetition(quick="directly")
def test_a_leader_hands_over_no_sooner_than_it_was_told(servers, node, clock, setting):
    nodes = servers(1)
    wait_ms = 10000
    before_low = boot_us()
    low = node(nodes, "low", priority=5, **{setting: wait_ms})
    low.wait("start")
    before_high = boot_us()
    high = node(nodes, "high", priority=1)
    since = {"back": before_high, "tenure": before_low}[setting]
    high.wait("change low ")
    assert high.advance_to("start")[1] >= since + wait_ms * 1000
    assert low.wait("log 1 election: handed_over")


@on_redis
def test_nobody_can_come_between_who_hands_over_and_the_heir(servers, node):
    """The tenure's keys change hands, and are never away."""
    [server] = servers(1)
    low = node([server], "low", priority=5)
    low.wait("start")
    watcher = server.client()
    watcher.call("CONFIG", "SET", "notify-keyspace-events", "KA")
    watcher.send("PSUBSCRIBE", "__keyspace@0__:*")
    watcher.receive()
    high = node([server], "high", priority=1)
    high.wait("start")
    assert not overlap(low, high)
    server.call("PUBLISH", "__keyspace@0__:end", "end")
    seen = []
    while ("__keyspace@0__:end", "end") not in seen:
        seen.append(tuple(watcher.receive()[2:]))
    watcher.close()
    tenure = [event for channel, event in seen if "tenure" in channel or channel.endswith(":billing/billing")]
    assert "set" in tenure and not {"del", "expired", "expire-del", "unlink"} & set(tenure), seen
    low.wait("change high ")
    assert low.wait("change - ")[0] < low.wait("change high ")[0]


def test_the_token_told_is_that_of_the_work(servers, node, clock):
    a = node(servers(1), "a", ttl=TTL)
    after = 0
    for command, response in ("down", "stopped"), ("down", "stopped"), ("close", "closed 0"):
        token = a.advance_to("start", after)[2].split()[1]
        assert a.ask("leader?", "leader ") == f"leader 1 {token}"
        assert f"token={token} " in a.ask("stats", "stats 0")
        assert a.wait("stats-end", after)[2] == f"stats-end revision {token}"
        assert a.wait("change a ", after)[2] == f"change a {token}"
        a.tell(command)
        after = a.wait(response, after)[0] + 1
    assert a.ask("stats", "stats 0").startswith("stats 0 leader= token=0 self=0 state=over up=0 ")


@directly
def test_the_last_hundred_events_are_kept(servers, node):
    """One that fails to start makes four of them each time."""
    a = node(servers(1), "a", tick=10, start=1)

    def events():
        before = len(a.lines)
        a.ask("events", "events-end")
        return [text.split() for _, text in a.lines[before:] if text.startswith("event ")]

    rows = wait_for(lambda: len(found := events()) >= 100 and found, "a hundred events")
    times = [int(row[1]) for row in rows]
    assert len(rows) == 100 and times == sorted(times)
    round = ["elected", "start_failed", "stepped_down", "resigned"]
    acts = " ".join(row[3] for row in rows if row[3] in round)
    assert " ".join(round * 2) in acts  # not each time: a busy machine may take a tenure's time before it starts
    tokens = [int(row[4]) for row in rows if row[3] == "elected"]
    assert tokens == sorted(set(tokens)) and len(tokens) > 10
    assert a.find("readable while leading") is None, "the context's descriptor still reported the end of an earlier leadership"


@pytest.mark.parametrize("scene", ["quiet", "instances", "threads", "abandoned", "fork", "slow"])
def test_the_program_that_has_it_inside_is_left_alone(redis, scene):
    """election_guest.c tells what is looked at."""
    tsan = os.environ.get("TSAN_OPTIONS", "") + ":die_after_fork=0"  # the child makes threads of its own
    done = subprocess.run([BUILD / "tests/unit/client/election_guest", scene, str(redis.port), str(SLOW)], capture_output=True, text=True,
                          timeout=60, env={**os.environ, "TSAN_OPTIONS": tsan})
    assert done.returncode == 0, done.stdout + done.stderr
