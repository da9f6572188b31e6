"""One managed or replicated Redis: failovers that lose writes, eviction, restricted users, Sentinel and Unix sockets."""
import re
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.agent import wait_for
from harness.electctl import Electctl
from harness.events import Events
from harness.previous import released
from harness.replicated import FAST_SYNC, Endpoint, Sentinel, sentinel_url, synchronize
from harness.rest_calls import campaign, extend, resign, says
from harness.clock import advance_until, environment
from harness.redis_setup import managed, on, servers  # noqa: F401

LONG = 60000
VOLATILE = ("--maxmemory", "20mb", "--maxmemory-policy", "volatile-lru")


@pytest.fixture
def pair(servers, managed):  # noqa: F811
    """A primary, its replica, and the link between them."""
    [primary] = servers(1, *FAST_SYNC)
    link = managed(Endpoint(primary))
    [replica] = servers(1, *FAST_SYNC, "--replicaof", "127.0.0.1", str(link.port))
    synchronize(primary, replica)
    return primary, replica, link


def elect(agent, candidate, term=LONG, election="job"):
    def token():
        answer = campaign(agent, election, candidate, term)[1]
        return answer.get("elected") and answer["token"]
    return advance_until(token, f"{candidate} to be elected")


def holdoff(agent, candidate, term=LONG, election="job"):
    """Campaigns, without ever winning, until the error reports a hold-off. Returns the seconds left."""
    def reported():
        answer = campaign(agent, election, candidate, term)[1]
        assert not answer.get("elected"), answer
        return re.search(r"hold-off: .* retry in (\d+) s", answer.get("message", ""))
    return int(wait_for(reported, "the hold-off")[1])


def renews(agent, leader, token):
    def renewed():
        status, answer = extend(agent, "job", leader, LONG, token=token)
        assert status in (200, 412), answer
        return answer.get("token") == token
    advance_until(renewed, f"{leader} to renew")


def doctor(url):
    code, out, err = Electctl().run("doctor", "--redis", url, **environment())
    return code, " ".join((out + err).split())


@pytest.mark.repetition
def test_elections_resume_when_the_endpoint_follows_each_failover_late(agents, pair, managed, clock):
    primary, replica, _ = pair
    endpoint = managed(Endpoint(primary))
    agent = agents(**on([endpoint])).start()
    token = elect(agent, "alice", 15000)
    for old, new, successor in (primary, replica, "bob"), (replica, primary, "carol"):
        synchronize(old, new)
        seen = len(agent.log)
        old.call("FAILOVER")
        clock.wait_for(lambda: any("server is a replica" in line for line in agent.log[seen:]), "the agent to reach the demoted primary")
        endpoint.target = new
        before, token = token, elect(agent, successor, 15000)
        assert int(token) > int(before) and new.call("GET", "ela/job") == successor
        assert agent.metric("election_agent_store_node_state", state="up") == 1


@pytest.mark.thorough
def test_a_failover_that_loses_writes_keeps_the_leader_and_elects_no_other(agents, pair, managed, clock):
    primary, replica, link = pair
    near, far = managed(Endpoint(primary)), managed(Endpoint(primary))
    hers, his = agents("hers", **on([near], THREADS=2)).start(), agents("his", **on([far])).start()
    clock.advance(12)
    alice = elect(hers, "alice")
    synchronize(primary, replica)
    link.flowing.clear()
    assert resign(hers, "job", "alice", token=alice)[0] == 200
    bob = elect(his, "bob")
    replica.call("REPLICAOF", "NO", "ONE")
    near.target = replica  # the former primary still accepts writes, and keeps its connections
    clock.wait_for(lambda: "name=election-agent" in replica.call("CLIENT", "LIST") and hers.metric("election_agent_store_wait_seconds"), "the move", 10)
    assert 60 < holdoff(hers, "alice") <= 122
    assert holdoff(hers, "carol") > 60
    clock.wait_for(hers.ready, "readiness during the hold-off")
    assert hers.metric("election_agent_store_wait_seconds") > 60
    clock.wait_for(lambda: says(hers, "hold-off in effect", "remaining_ms"), "the log line")
    far.target = replica
    clock.wait_for(lambda: replica.call("GET", "ela/job") == "bob", "the lease to be restored")
    renews(hers, "bob", bob)
    assert not says(hers, "several Redis servers")
    assert "hold-off for another" in doctor(replica.url)[1]


@pytest.mark.thorough
def test_a_restarted_agent_continues_the_configured_holdoff(agents, servers):  # noqa: F811
    [node] = servers()
    first = agents("first", **on([node], STORE_HOLDOFF="10m")).start()
    node.call("FLUSHALL")
    assert holdoff(first, "bob", 1000) > 500
    record = wait_for(lambda: node.call("HGET", "ela/info/node", "holdoff"), "the stored hold-off")
    first.stop()
    assert holdoff(agents("second", **on([node])).start(), "bob", 1000) > 500
    assert node.call("HGET", "ela/info/node", "holdoff") == record


def test_a_long_term_delays_only_its_own_election(agents, servers):  # noqa: F811
    [node] = servers()
    first = agents("first", **on([node], LEASE_MAX_TERM="1h")).start()
    elect(first, "alice", 3600000)
    first.stop()
    start = int(node.call("TIME")[0]) * 1000 - 200000  # a failover 200 s ago lost the lease
    node.call("HSET", "ela/info/node", "holdoff", f"1 {start} {start} 60000 2")
    node.call("DEL", "ela/job", "ela/tenure/default/job")
    agent = agents(**on([node], LEASE_MAX_TERM="1h")).start()
    assert holdoff(agent, "bob") > 6000
    assert holdoff(agent, "bob", 600000, "other") > 900
    elect(agent, "bob", LONG, "other")


def test_an_evicted_lease_does_not_produce_a_second_leader(agents, servers):  # noqa: F811
    [node] = servers(1, *VOLATILE)
    hers, his = agents("hers", **on([node])).start(), agents("his", **on([node])).start()
    token = elect(hers, "alice")
    node.call("SETRANGE", "large", 30000000, "x")
    assert node.call("GET", "ela/job") is None
    node.call("DEL", "large")
    assert holdoff(his, "bob") > 30
    renews(hers, "alice", token)
    wait_for(lambda: says(hers, "evicted keys") or says(his, "evicted keys"), "the cause in the log")


def test_the_holdoff_covers_a_long_term_that_was_evicted_with_its_lease(agents, servers):  # noqa: F811
    [node] = servers(1, *VOLATILE)
    hers, his = (agents(name, **on([node], LEASE_MAX_TERM="1h")).start() for name in ("hers", "his"))
    wait_for(lambda: campaign(hers, "job", "alice", 600000)[1].get("elected"), "a leader")
    hers.kill()
    node.call("SETRANGE", "large", 30000000, "x")
    assert not node.call("EXISTS", "ela/job", "ela/meta/default/job")
    node.call("DEL", "large")
    assert holdoff(his, "bob") > 500


@pytest.mark.thorough
def test_one_of_three_servers_rejoins_after_an_eviction(agents, servers, clock):  # noqa: F811
    nodes = servers(3, *VOLATILE)
    agent = agents(**on(nodes)).start()
    token = elect(agent, "alice")
    wait_for(lambda: nodes[0].call("GET", "ela/tenure/default/job"), "the lease on the first server")
    nodes[0].call("SETRANGE", "large", 30000000, "x")
    nodes[0].call("DEL", "large")
    clock.wait_for(lambda: says(agent, "evicted keys"), "the eviction to be detected")
    clock.wait_for(lambda: agent.metric("election_agent_store_node_state", state="up") == 3, "the server to rejoin", 40)
    nodes[1].kill()
    renews(agent, "alice", token)


def test_a_user_without_admin_commands_survives_each_reconnect_and_misses_no_leader(agents, servers):  # noqa: F811
    [node] = servers()
    node.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "&*", "+@all", "-@admin")
    agent, other = agents(**on([f"redis://app:pw@127.0.0.1:{node.port}"])).start(), agents("other", **on([node])).start()
    token = elect(agent, "alice")
    with Events(agent, "/elections/default/events") as observer:
        observer.wait("leads job alice", "complete")
        for missed in "first", "second":
            agent.pause()  # so that the grant is published while the agent has no subscription
            node.call("CLIENT", "KILL", "USER", "app")
            elect(other, "bob", election=missed)
            agent.go_on()
            renews(agent, "alice", token)
            wait_for(lambda: any(words.endswith(f"{missed} bob") for words in observer.words()), "the observer to learn of the grant")


def test_a_unix_socket_serves_the_agent_and_electctl(agents, servers):  # noqa: F811
    with tempfile.TemporaryDirectory() as directory:  # tmp_path can be too long for a socket
        servers(1, "--unixsocket", f"{directory}/redis.sock", "--requirepass", "s3cret")
        url = f"unix://:s3cret@{directory}/redis.sock?db=2"
        elect(agents(**on([url])).start(), "alice")
        assert Electctl().run("run", "--redis", url, "other", "--", "echo", "ran")[:2] == (0, "ran\n")


@pytest.mark.parametrize("sentinel_password, before_host, query", [
    ('""', ":data-pw@", ""), ("sentinel-pw", ":sentinel-pw@", "&password=data-pw")])
def test_sentinel_discovery_skips_a_dead_sentinel(agents, servers, managed, tmp_path,  # noqa: F811
                                                  sentinel_password, before_host, query):
    [primary] = servers(1, "--requirepass", "data-pw")
    sentinel = managed(Sentinel(tmp_path / "sentinel", primary, f"requirepass {sentinel_password}")).start()
    url = sentinel_url(managed(Endpoint(None)), sentinel).replace("//", "//" + before_host) + query
    agent = agents(**on([url])).start()
    elect(agent, "alice")
    assert Electctl().run("run", "--redis", url, "other", "--", "echo", "ran")[:2] == (0, "ran\n")
    assert not says(agent, "-pw") and not says(agent, "node is excluded")


@pytest.mark.thorough
def test_doctor_reports_the_setup_and_sentinel_mistakes(pair, managed, tmp_path):
    primary = pair[0]
    sentinel = managed(Sentinel(tmp_path / "sentinel", primary)).start()
    sentinel.call("SENTINEL", "SET", "main", "quorum", 1)
    for url, healthy, text in [(primary.url, True, "one primary with replicas: at most one leader if"),
                               (sentinel_url(sentinel), True, "managed by Sentinel"),
                               (sentinel.url, False, "add ?master_name="),
                               (sentinel.url + "?master_name=typo", False, "does not monitor"),
                               (sentinel_url(primary), False, "must list Sentinels")]:
        code, out = doctor(url)
        assert (code == 0) == healthy and text in out, out


@pytest.mark.thorough
def test_doctor_reports_a_server_that_awaits_readmission(agents, servers):  # noqa: F811
    [node] = servers()
    agents(**on([node])).start().stop()
    node.call("SAVE")
    node.kill()
    assert "recovering" in doctor(node.start().url)[1]


@pytest.mark.thorough
@pytest.mark.parametrize("count", [1, 3])
def test_the_previous_version_works_beside_this_one(agents, servers, count, clock):  # noqa: F811
    nodes = servers(count)
    old = agents("old", **on(nodes))
    old.program = released("election-agent")
    alice = elect(old.start(), "alice")
    new = agents("new", **on(nodes)).start()
    assert campaign(new, "job", "bob")[1]["leader"] == "alice"
    renews(new, "alice", alice)
    assert resign(old, "job", "alice", token=alice)[0] == 200
    bob = elect(new, "bob")
    assert int(bob) > int(alice) and campaign(old, "job", "alice")[1]["leader"] == "bob"
    nodes[0].kill()
    nodes[0].start()
    renews(new, "bob", bob)
    renews(old, "bob", bob)
    elect(old, "carol", election="other")
    assert not campaign(new, "other", "dave")[1].get("elected")


@pytest.mark.thorough
def test_a_command_keeps_running_when_the_only_server_restarts_empty(servers, tmp_path, clock):  # noqa: F811
    [node] = servers()
    finish = tmp_path / "finish"
    with ThreadPoolExecutor() as pool:
        job = pool.submit(Electctl().run, "run", "--redis", node.url, "--term", "30s", "job", "--", "sh", "-c",
                          'touch "$0.started"; until [ -e "$0" ]; do sleep 0.1; done; echo $ELECTION_TOKEN', finish, **clock.environment())
        try:
            wait_for(finish.with_suffix(".started").exists, "the command to start")
            node.kill()
            node.start()
            restored = wait_for(lambda: node.call("GET", "ela/tenure/default/job"), "the lease to be restored")
            clock.wait_for(lambda: node.call("GET", "ela/tenure/default/job") != restored, "a renewal", 20)
        finally:
            finish.touch()
    assert job.result()[:2] == (0, restored.split()[0] + "\n")
