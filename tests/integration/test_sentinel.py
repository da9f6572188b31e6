"""Finding the primary through Sentinels or one endpoint: stale and unavailable Sentinels, credentials, TLS, errors and doctor."""
import itertools
import os
import re
import socket
import subprocess
import types

import pytest

from harness.agent import wait_for
from harness.clock import environment
from harness.electctl import NO, YES, Electctl
from harness.previous import released
from harness.replicated import FAST_SYNC, Sentinel, sentinel_url, synchronize
from harness.run import HELD, MISCONFIGURED, UNAVAILABLE
from test_doctor import address, findings
from test_redis import campaign, on, resign, says, servers  # noqa: F401
from test_redis_hosted import elect, managed, renews  # noqa: F401
from test_redis_tls import pki, secure, trusting  # noqa: F401
from test_redis_weather import lead_to

PATIENT = {"REDIS_OPERATION_TIMEOUT": "10s"}  # these tests assert that no connection is dropped


@pytest.fixture
def sentinels(managed, tmp_path):  # noqa: F811
    """Starts one Sentinel for each server given."""
    numbers = itertools.count()

    def start(*primaries, settings=()):
        return [managed(Sentinel(tmp_path / f"sentinel-{next(numbers)}", primary, *settings)).start() for primary in primaries]
    return start


def run_once(url, election="job", wait="0", **env):
    """The exit status and all output of a command that cron starts."""
    code, out, err = Electctl().run("run", "--store", url, "--wait", wait, election, "--", "echo", "ran", **environment(), **env)
    return code, out + err


def test_a_stale_sentinel_neither_stops_the_leader_nor_elects_another(agents, servers, sentinels, clock):  # noqa: F811
    primary, lone = servers(2)
    group = sentinels(primary, primary, primary)
    url = sentinel_url(*group)
    agent = agents(**on([url], THREADS=2, **PATIENT)).start()
    clock.advance(12)
    token = elect(agent, "alice")
    group[0].monitor(lone)
    assert run_once(url)[0] == HELD
    group[1].kill()  # now the warning proves that the agent has seen the stale answer
    clock.wait_for(lambda: says(agent, "Sentinel majority lost"), "the warning")
    renews(agent, "alice", token)
    assert lone.call("DBSIZE") == 0 and not says(agent, "node is excluded")


@pytest.mark.thorough
def test_without_a_majority_only_connected_processes_use_the_primary(agents, servers, sentinels, clock):  # noqa: F811
    [primary] = servers()
    group = sentinels(primary, primary, primary)
    url = sentinel_url(*group)
    agent = agents(**on([url])).start()
    token = elect(agent, "alice")
    group[0].pause()
    group[1].kill()
    clock.wait_for(lambda: says(agent, "Sentinel majority lost"), "the warning")
    primary.call("CLIENT", "KILL", "TYPE", "normal")
    renews(agent, "alice", token)
    code, output = clock.call(run_once, url, "other")
    assert code == UNAVAILABLE and "no Sentinel majority: 1 of 3 agree" in output and f"Sentinel {address(group[0])}" in output, output
    group[0].go_on()
    clock.wait_for(lambda: says(agent, "Sentinel majority restored"), "the recovery")
    assert run_once(url, "other") == (0, "ran\n")


def test_all_connections_follow_the_majority_there_and_back(agents, servers, sentinels, clock):  # noqa: F811
    """Both servers stay writable, so only the Sentinels can make the agent move."""
    first, second = servers(2)
    group = sentinels(first, first, first)
    agent = agents(**on([sentinel_url(*group)], THREADS=2)).start()
    clock.advance(12)
    token = elect(agent, "alice")
    assert clock.wait_for(lambda: agent.http("GET", "/elections")[0] == 200, "a list")  # adds a subscription
    subscriptions = first.call("PUBSUB", "NUMSUB", "ela/events")
    for old, new in (first, second), (second, first):
        for sentinel in group[1:]:
            sentinel.monitor(new)
        clock.wait_for(lambda: "election-agent" not in old.call("CLIENT", "LIST"), "the connections to leave")
        renews(agent, "alice", token)
        assert new.call("GET", "ela/job") == "alice"
        clock.wait_for(lambda: new.call("PUBSUB", "NUMSUB", "ela/events") == subscriptions, "the subscriptions to follow")


def test_hung_sentinels_at_the_front_do_not_use_up_the_wait(servers, sentinels, request):  # noqa: F811
    [primary] = servers()
    hung = []
    for _ in range(5):
        listener = socket.create_server(("127.0.0.1", 0))
        request.addfinalizer(listener.close)
        port = listener.getsockname()[1]
        hung.append(types.SimpleNamespace(port=port, url=f"redis://127.0.0.1:{port}"))
    assert run_once(sentinel_url(*hung, *sentinels(*[primary] * 6))) == (0, "ran\n")


@pytest.mark.thorough
@pytest.mark.parametrize("replicas", [0, 1])
def test_a_former_primary_that_returns_behind_an_endpoint_does_not_stop_the_leader(agents, servers, request, replicas, clock):  # noqa: F811
    [old] = servers(1, *FAST_SYNC)
    new, *others = servers(1 + replicas, *FAST_SYNC, "--replicaof", "127.0.0.1", str(old.port))
    synchronize(old, new, *others)
    clock.wait_for(lambda: "rdb_bgsave_in_progress:0" in old.call("INFO", "persistence"), "the end of the synchronization")
    old.call("SAVE")
    old.kill()
    new.call("REPLICAOF", "NO", "ONE")
    for other in others:
        other.call("REPLICAOF", "127.0.0.1", new.port)
    synchronize(new, *others)
    clock.wait_for(lambda: int(re.search(r"uptime_in_seconds:(\d+)", new.call("INFO", "server"))[1]) > 2, "a measurable uptime")
    backends = itertools.repeat(new.port)
    balancer = lead_to(lambda: next(backends))
    request.addfinalizer(balancer.close)
    agent = agents(**on([f"redis://127.0.0.1:{balancer.getsockname()[1]}"], **PATIENT)).start()
    token = elect(agent, "alice")
    clock.advance(5)
    old.start()
    turns = []
    backends = (turns.append(port) or port for port in itertools.cycle([old.port, new.port]))
    clock.wait_for(lambda: len(turns) > 4, "test connections to both servers")
    renews(agent, "alice", token)
    assert not says(agent, "node is excluded") and not old.call("KEYS", "ela/*")
    agent.stop()


def test_errors_name_the_peer_and_its_role(agents, servers, sentinels, clock):  # noqa: F811
    [primary] = servers(1, "--requirepass", "data-pw")
    [sentinel] = sentinels(primary, settings=["requirepass sentinel-pw"])
    url = sentinel_url(sentinel).replace("//", "//:sentinel-pw@")
    for wrong, expected in [(url, f"primary {address(primary)}: HELLO: WRONGPASS"),
                            (sentinel_url(sentinel), f"no Sentinel is available; Sentinel {address(sentinel)}: query failed: NOAUTH")]:
        code, output = run_once(wrong)
        assert code == MISCONFIGURED and expected in output and "-pw" not in output, output
    agent = agents(**on([url + "&password=data-pw"])).start()
    primary.password = "data-pw"
    primary.call("CONFIG", "SET", "maxmemory", 1)
    clock.wait_for(lambda: says(agent, "node rejects commands", f"primary {address(primary)}: OOM"), "the rejection")
    sentinel.kill()
    clock.wait_for(lambda: says(agent, "Sentinel majority lost", "no Sentinel is available"), "the warning")
    primary.kill()
    clock.wait_for(lambda: says(agent, f"primary: cannot connect to {address(primary)}", "no Sentinel is available"), "both causes")


def test_sentinels_and_data_servers_can_have_different_acl_users(agents, servers, sentinels):  # noqa: F811
    [primary] = servers()
    primary.call("ACL", "SETUSER", "app", "on", ">data-pw", "~*", "&*", "+@all", "-@admin")
    [sentinel] = sentinels(primary, settings=["requirepass admin-pw", "user finder on >pw +sentinel|get-master-addr-by-name"])
    url = sentinel_url(sentinel).replace("//", "//finder:pw@") + "&username=app&password=data-pw"
    agent = agents(**on([url])).start()
    elect(agent, "alice")
    assert "user=app" in primary.call("CLIENT", "LIST")
    code, found = findings(Electctl(), "--store", url)
    assert code == YES and "could not be checked: NOPERM" in found[address(sentinel), "note"], found


@pytest.mark.thorough
@pytest.mark.parametrize("sentinel_tls, data_tls, hint", [
    (True, True, "if the Sentinels require TLS"), (False, True, "add sentinel_tls=false"), (True, False, "sentinel_tls=true")])
def test_tls_is_configured_separately_for_sentinels(agents, secure, sentinels, pki, sentinel_tls, data_tls, hint):  # noqa: F811
    [primary] = secure(1)
    tls_port = primary.pick_port()
    [sentinel] = sentinels(types.SimpleNamespace(port=primary.tls_port if data_tls else primary.port), settings=[
        f"tls-port {tls_port}", f"tls-cert-file {pki}/server.crt", f"tls-key-file {pki}/server.key", f"tls-ca-cert-file {pki}/ca.crt",
        f"tls-replication {'yes' if data_tls else 'no'}"])
    peer = f"127.0.0.1:{tls_port if sentinel_tls else sentinel.port}"
    url = f"{'rediss' if data_tls else 'redis'}://{peer}?master_name=main"
    url += f"&sentinel_tls={str(sentinel_tls).lower()}" if sentinel_tls != data_tls else ""
    elect(agents(**on([url]), **trusting(pki)).start(), "alice")
    _, report = Electctl().json("doctor", "--store", url, f"--tls-ca={pki}/ca.crt", f"--tls-cert={pki}/client.crt",
                                f"--tls-key={pki}/client.key", "--redis-server-name=redis.test")
    assert ["are verified" in f["text"] for f in report["findings"] if "encrypted" in f["text"]] == [sentinel_tls, data_tls]
    mismatched = agents("mismatched", **on([f"{'redis' if sentinel_tls else 'rediss'}://{peer}?master_name=main"]), **trusting(pki)).spawn()
    wait_for(lambda: says(mismatched, f"Sentinel {peer}: ", hint), "the hint")


@pytest.mark.thorough
def test_doctor_examines_every_sentinel(servers, sentinels):  # noqa: F811
    primary, lone = servers(2)
    slow = sentinels(primary, primary, primary, primary, settings=["sentinel down-after-milliseconds main 30000"])
    [stale] = sentinels(lone)
    wait_for(lambda: all(sentinel.healthy("sentinels") == 3 for sentinel in slow), "the Sentinels to find each other")
    slow[2].call("SENTINEL", "SET", "main", "quorum", 5)
    slow[3].pause()
    code, found = findings(Electctl(), "--store", sentinel_url(*slow, stale))
    assert code == NO
    assert "knows no replica" in found[address(slow[0]), "note"]
    assert "cannot start a failover: NOQUORUM" in found[address(slow[2]), "wrong"]
    assert "no response" in found[address(slow[3]), "wrong"]
    assert f"reports primary {address(lone)}, but the majority reports {address(primary)}" in found[address(stale), "wrong"]
    assert re.search("down-after-milliseconds is 30000: .* at least 80 s", found[f"{address(slow[0])}/main", "note"])

    _, found = findings(Electctl(), "--store", sentinel_url(slow[0]) + f"&addr=localhost:{slow[0].port}")
    assert "duplicate Sentinel" in found[f"localhost:{slow[0].port}", "wrong"]
    assert "lists 2 of 4 Sentinels" in found[f"{address(slow[0])}/main", "note"]

    stale.call("SENTINEL", "SET", "main", "down-after-milliseconds", 100)
    lone.kill()
    wait_for(lambda: any("s_down" in field for field in stale.call("SENTINEL", "MASTER", "main")), "the failure to be detected")
    _, found = findings(Electctl(), "--store", sentinel_url(stale))
    assert f"primary {address(lone)} as down" in found[address(stale), "wrong"]


@pytest.mark.thorough
def test_doctor_reports_a_min_replicas_setting_that_disables_failover(servers):  # noqa: F811
    [primary] = servers(1, *FAST_SYNC)
    synchronize(primary, *servers(2, "--replicaof", "127.0.0.1", str(primary.port)))
    primary.call("CONFIG", "SET", "min-replicas-to-write", 2)
    code, found = findings(Electctl(), "--store", primary.url)
    assert code == NO and "requires every connected replica (2)" in found["redis", "wrong"]
    primary.call("ACL", "SETUSER", "default", "-config")
    code, found = findings(Electctl(), "--store", primary.url)
    assert code == YES and "cannot read min-replicas-to-write" in found["redis", "note"]


@pytest.mark.thorough
def test_the_previous_release_works_beside_this_one_through_sentinel(agents, servers, sentinels, clock):  # noqa: F811
    def run_previous(election):
        return subprocess.run([released("electctl"), "run", "--store", url, "--wait", "0", election, "--", "true"], timeout=60,
                              env={**os.environ, **environment()}).returncode

    [primary] = servers(1, *FAST_SYNC)
    [replica] = servers(1, "--replicaof", "127.0.0.1", str(primary.port))
    old = agents("old")
    old.program = released("election-agent")
    synchronize(primary, replica)
    group = sentinels(primary, primary, primary)
    url = sentinel_url(*group)
    old.settings.update(on([url]))
    alice = elect(old.start(), "alice")
    new = agents("new", **on([url])).start()
    assert campaign(new, "job", "bob")[1]["leader"] == "alice" and run_once(url)[0] == HELD
    renews(new, "alice", alice)
    assert resign(old, "job", "alice", token=alice)[0] == 200
    bob = elect(new, "bob")
    assert int(bob) > int(alice) and (run_previous("job"), run_previous("other")) == (HELD, 0)
    clock.wait_for(lambda: group[0].healthy("replicas") == 1 and all(s.healthy("sentinels") == 2 for s in group), "healthy Sentinels")
    group[0].call("SENTINEL", "FAILOVER", "main")
    clock.wait_for(lambda: all(sentinel.primary_port() == replica.port for sentinel in group), "the failover")
    primary.kill()
    for agent in old, new:
        renews(agent, "bob", bob)
        assert not campaign(agent, "job", "carol")[1].get("elected")
