"""The elector against the test API server: real processes."""
import datetime
import json
import os
import signal
import socket
import subprocess
import threading
import time

import pytest

from elector import BUILD, SLOW, Subscriber, leading, one_leads, pod, wait_for
from harness.agent import VARIANT

DURATION = 30


def lease(kube, name="the-election"):
    return kube.get("Lease", name)


def holder(kube):
    found = lease(kube)
    return found["spec"].get("holderIdentity", "") if found else None


# --- owner ---

def test_when_the_leaders_pod_is_deleted_another_leads_and_every_subscriber_hears_it_once(kube, electors):
    three = [electors(kube, f"pod-{i}") for i in range(3)]
    leader = one_leads(three)
    subscribers = [(e, Subscriber(e)) for e in three for _ in range(2)]
    wait_for(lambda: all(s.names == [leader.name] for _, s in subscribers), "the present leader")
    deleted = time.monotonic()
    kube.remove("Pod", leader.name)
    wait_for(lambda: all(s.names[-1] not in (leader.name, "") for _, s in subscribers), "the next leader")
    for elector, subscriber in subscribers:
        expected = [[leader.name, "", holder(kube)]]
        if elector is not leader:  # a follower shows a vacancy only if it lasted for a second
            slow = subscriber.events[-1][0] - deleted > 1
            expected = [[leader.name, holder(kube)], *(expected if slow else [])]
        assert subscriber.names in expected
        subscriber.close()


def test_the_lease_is_owned_by_the_pod_and_never_written_again(kube, electors, clock):
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")
    made = lease(kube)
    owner, = made["metadata"]["ownerReferences"]
    assert (owner["kind"], owner["name"], owner["uid"]) == ("Pod", "pod-0", kube.get("Pod", "pod-0")["metadata"]["uid"])
    assert made["spec"]["holderIdentity"] == "pod-0" and "renewTime" not in made["spec"] and made["spec"]["acquireTime"]
    clock.advance(30, step=2)
    assert lease(kube) is made
    assert kube.asked(verb="update") == 0 and elector.metric("elector_kubernetes_resources_written") == 1


@pytest.mark.parametrize("strategy", ["owner", "renew"])
@pytest.mark.repetition(quick="renew")
def test_of_eight_that_race_one_wins(kube, electors, strategy):
    kube.fault(verb="create", resource="leases", delay=0.05)
    racers = [electors(kube, f"pod-{i}", strategy=strategy) for i in range(8)]
    leader = one_leads(racers)
    assert holder(kube) == leader.name
    assert sum(e.metric("elector_is_leader") for e in racers) == 1
    assert sum(r["verb"] == "create" and r["code"] == 201 for r in kube.requests) == 1
    for race in range(2, 5):  # again, now that all are ready for it
        before = lease(kube)
        if strategy == "owner":
            kube.remove("Lease", "the-election")
        else:
            kube.put({**before, "spec": {**before["spec"], "holderIdentity": ""}})
        wait_for(lambda old=before: (now := lease(kube)) and now["spec"].get("holderIdentity") and now["spec"]["acquireTime"]
                 != old["spec"]["acquireTime"], "a new tenure")
        leader = one_leads(racers)
        assert holder(kube) == leader.name
        assert sum(e.metric("elector_is_leader") for e in racers) == 1
        if strategy == "owner":
            assert sum(r["verb"] == "create" and r["code"] == 201 for r in kube.requests) == race
        else:
            assert lease(kube)["spec"]["leaseTransitions"] == race


def test_an_owner_stops_in_a_long_api_server_outage_and_leads_again_afterward(kube, electors, clock):
    two = [electors(kube, f"pod-{i}") for i in range(2)]
    leader = one_leads(two)
    clock.advance(30, step=2)
    kube.stop_listening()
    clock.advance(20, step=4)
    assert leader.leads()
    clock.advance(100, step=4)
    assert not any(e.leads() for e in two)
    kube.listen()
    clock.advance(40, step=2)
    assert [e.leader for e in two] == [leader.name] * 2
    kube.remove("Pod", leader.name)
    other = next(e for e in two if e is not leader)
    clock.wait_for(other.leads, "the other leads")


def test_a_lease_of_a_former_pod_of_the_same_name_makes_no_leader(kube, electors, clock):
    kube.store.pause_gc(True)
    kube.put({"kind": "Lease", "metadata": {"name": "the-election", "ownerReferences": [
        {"apiVersion": "v1", "kind": "Pod", "name": "pod-0", "uid": "of-the-former-one"}]}, "spec": {"holderIdentity": "pod-0"}})
    elector = electors(kube, "pod-0")
    wait_for(lambda: kube.asked(verb="get", resource="pods"), "it looks for its pod")
    clock.advance(5)
    assert elector.leader is None and elector.get("/readyz", "probes")[0] == 503
    kube.store.pause_gc(False)
    wait_for(elector.leads, "it leads with a Lease of its own")


def test_a_restarted_owner_leads_on(kube, electors):
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")
    elector.kill()
    again = electors(kube, "pod-0", with_pod=False)
    wait_for(again.leads, "it leads again")
    assert kube.asked(verb="create", resource="leases") == 1


# --- renew ---

@pytest.fixture
def settled(kube_servers, electors, clock):
    """(API server, leader, follower) with the renew strategy, a lease duration after the start. Each pod is its own user."""
    kube = kube_servers(tokens={"pod-0": "pod-0", "pod-1": "pod-1"})
    leader = electors(kube, "pod-0", token="pod-0", strategy="renew", lease_duration=f"{DURATION}s")
    wait_for(leader.leads, "it leads")
    follower = electors(kube, "pod-1", token="pod-1", strategy="renew", lease_duration=f"{DURATION}s")
    clock.advance(DURATION + 3, step=3)
    assert one_leads([leader, follower]) is leader
    return kube, leader, follower


def test_a_renewing_leader_that_dies_is_replaced_after_the_duration(settled, clock):
    kube, leader, follower = settled
    first = lease(kube)["spec"]
    assert first["leaseDurationSeconds"] == DURATION + 1 and first["leaseTransitions"] == 1
    leader.kill()
    renewed = datetime.datetime.fromisoformat(lease(kube)["spec"]["renewTime"]).timestamp()
    clock.wait_for(follower.leads, "the other leads", DURATION + 2, step=1)
    second = lease(kube)["spec"]
    assert datetime.datetime.fromisoformat(second["acquireTime"]).timestamp() - renewed >= DURATION and second["leaseTransitions"] == 2


def test_a_terminated_leader_releases_at_once(kube, electors):
    two = [electors(kube, f"pod-{i}", strategy="renew", lease_duration="1h") for i in range(2)]
    leader = one_leads(two)
    subscriber = Subscriber(leader)
    wait_for(lambda: subscriber.names, "the subscription")
    leader.process.terminate()
    other = next(e for e in two if e is not leader)
    wait_for(other.leads, "the other leads")
    wait_for(lambda: subscriber.over, "the subscription ends")
    assert subscriber.names[:2] == [leader.name, ""]
    leader.stop()


@pytest.mark.parametrize("fault", [{"hang": True}, {"status": 503}, {"verb": "update", "conflict": True}], ids=["hang", "503", "conflict"])
@pytest.mark.repetition(quick="hang")
def test_a_partitioned_leader_stops_before_its_rival_starts(settled, clock, fault):
    kube, leader, follower = settled
    kube.watches_frozen = "hang" in fault  # else the watch would report the successor
    kube.fault(user=leader.name, **fault)
    clock.wait_for(lambda: leading([leader, follower]) == [follower], "the failover", 3 * DURATION, step=1)
    kube.heal()
    clock.advance(DURATION / 2, each=lambda: leading([leader, follower]), step=2)
    assert one_leads([leader, follower]) is follower and lease(kube)["spec"]["leaseTransitions"] == 2


def test_a_follower_that_misses_the_renewals_does_not_take_over(settled, clock):
    kube, leader, follower = settled
    kube.watches_frozen = True
    clock.advance(2 * DURATION, each=lambda: leading([leader, follower]), step=2)
    assert kube.asked(user=follower.name, verb="update", code=409), "the follower saw no expiry"
    assert leading([leader, follower]) == [leader] and lease(kube)["spec"]["leaseTransitions"] == 1


def test_a_follower_waits_for_a_partitioned_leader_whose_lease_was_deleted(settled, clock):
    kube, leader, follower = settled
    kube.fault(user=leader.name, hang=True)
    kube.end_watches()
    clock.wait_for(lambda: kube.asked(user=leader.name, verb="watch", code=0) and kube.asked(user=follower.name, verb="watch") > 1,
                   "only the follower to watch again")
    kube.remove("Lease", "the-election")
    clock.wait_for(lambda: leading([leader, follower]) == [follower], "the failover", 2 * DURATION, step=1)
    assert lease(kube)["spec"]["leaseTransitions"] == 2


def test_nobody_leads_after_the_duration_while_the_api_server_is_away(settled, clock):
    kube, *two = settled
    kube.stop_listening()
    clock.advance(DURATION, step=2)
    assert leading(two) == []
    kube.listen()
    clock.wait_for(lambda: leading(two), "a leader", step=1)
    one_leads(two)


@pytest.mark.parametrize("fault", ["conflict", "lose_answer"])
@pytest.mark.repetition
def test_a_fault_of_every_second_renewal_unseats_nobody(settled, clock, fault):
    kube, leader, follower = settled
    subscriber = Subscriber(leader)
    injected = kube.fault(verb="update", resource="leases", every=2, **{fault: True})
    clock.wait_for(lambda: injected.hits >= 4, "four faults, which takes longer than a lease", 4 * DURATION, step=1)
    assert subscriber.names == [leader.name] and follower.leader == leader.name and lease(kube)["spec"]["leaseTransitions"] == 1
    subscriber.close()


def test_a_write_whose_answer_is_lost_is_found_again(kube, electors):
    kube.fault(verb="create", resource="leases", lose_answer=True, times=1)
    elector = electors(kube, "pod-0", strategy="renew", lease_duration="1h")
    wait_for(elector.leads, "it leads")
    assert lease(kube)["spec"]["leaseTransitions"] == 1


def test_the_time_of_day_does_not_matter(settled, clock):
    kube, leader, follower = settled
    subscriber = Subscriber(leader)
    for seconds in (3600, -7200):
        kube.store.clock_offset = -seconds
        clock.step_wall(seconds)
        clock.advance(DURATION + 4, step=2)
    assert subscriber.names == [leader.name] and follower.leader == leader.name
    subscriber.close()


def test_a_paused_leader_does_not_claim_when_it_goes_on(settled, clock):
    _, leader, other = settled
    leader.pause()
    clock.wait_for(other.leads, "the other leads", step=2)
    asked = []
    with socket.create_connection(("127.0.0.1", leader.ports["leader"])) as sock:  # waits for it before it goes on
        sock.sendall(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
        leader.process.send_signal(signal.SIGCONT)
        while piece := sock.recv(4096):
            asked.append(piece)
    answer = json.loads(b"".join(asked).split(b"\r\n\r\n")[1])
    assert answer["name"] != leader.name
    assert one_leads([leader, other]) is other


def test_a_sick_leader_lets_go(kube, electors, clock, tmp_path):
    sign = tmp_path / "well"
    sign.write_text("")
    first = electors(kube, "pod-0", strategy="renew", lease_duration="1h", health_file=sign)
    wait_for(first.leads, "it leads")
    second = electors(kube, "pod-1", strategy="renew", lease_duration="1h")
    sign.unlink()
    clock.wait_for(second.leads, "the healthy one leads", 10)
    assert not first.leads() and lease(kube)["spec"]["leaseTransitions"] == 2
    sign.write_text("")
    second.stop()
    clock.wait_for(first.leads, "it is well again and leads")


def test_the_health_page_decides(kube, electors, clock):
    import http.server
    status = {"code": 503}

    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            assert self.path == "/well?x=1"
            self.send_response(status["code"])
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *args):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Page)
    threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
    try:
        elector = electors(kube, "pod-0", strategy="renew", health_url=f"http://127.0.0.1:{server.server_port}/well?x=1")
        clock.advance(5)
        assert lease(kube) is None, "it is not known to be well"
        status["code"] = 204
        clock.wait_for(elector.leads, "it is well and leads")
        server.shutdown()
        server.server_close()
        clock.wait_for(lambda: holder(kube) == "", "it lets go")
        assert not elector.leads()
    finally:
        server.server_close()


# --- the watch ---

def test_a_watch_that_breaks_at_any_byte_loses_nothing(kube, electors):
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")
    follower = electors(kube, "pod-1")
    assert wait_for(lambda: follower.leader, "a leader") == "pod-0"
    for i, cut in enumerate(range(1, 1200, 121)):
        kube.fault(verb="watch", cut_after=cut, times=1)
        kube.end_watches()
        kube.put({"kind": "Lease", "apiVersion": "coordination.k8s.io/v1", "metadata": {
            **{k: lease(kube)["metadata"][k] for k in ("name", "namespace", "ownerReferences")}}, "spec": {"holderIdentity": f"other-{i}"}})
        wait_for(lambda n=f"other-{i}": follower.leader == n, f"the change told through a watch cut at byte {cut}", 30)


def test_a_watch_that_is_gone_is_begun_again(kube, electors, clock):
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")
    subscriber = Subscriber(elector)
    wait_for(lambda: subscriber.names and kube.asked(verb="watch"), "the subscription and the watch")
    for _ in range(2):
        lists, watches = (kube.asked(verb=verb, resource="leases") for verb in ("list", "watch"))
        kube.end_watches("expire")
        kube.store.compact()
        clock.wait_for(lambda: kube.asked(verb="list", resource="leases") > lists and kube.asked(verb="watch", resource="leases") > watches,
                       "a new list and watch")
    clock.advance(2)
    assert subscriber.names == ["pod-0"]
    subscriber.close()


def test_missing_rights_are_named_in_the_log_and_cured(kube_servers, electors, clock):
    kube = kube_servers(tokens={"t": "system:serviceaccount:default:app"})
    rights = [{"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "watch"]},
              {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]
    kube.rbac.bind("system:serviceaccount:default:app", rights, "default")
    elector = electors(kube, "pod-0", token="t")
    wait_for(lambda: any('cannot create resource \\"leases\\"' in line for line in elector.log), "the missing right in the log")
    assert elector.get()[0] == 503 and elector.get("/healthz", "probes")[0] == 200
    rights[0]["verbs"].append("create")
    clock.wait_for(elector.leads, "it leads")


# --- pages ---

def test_before_the_first_result_there_is_none(kube, electors):
    kube.fault(status=503)
    elector = electors(kube, "pod-0")
    status, body, headers = elector.get()
    assert (status, body, headers["Cache-Control"]) == (503, "{}", "no-cache")
    assert elector.get("/readyz", "probes")[0] == 503
    subscriber = Subscriber(elector)
    kube.heal()
    wait_for(lambda: subscriber.names == ["pod-0"], "the result")
    status, body, headers = elector.get()
    assert status == 200 and headers["Content-Type"] == "application/json" and set(json.loads(body)) == {"name", "last_update"}
    assert elector.get("/readyz", "probes")[0] == 200
    subscriber.close()


def test_who_comes_back_with_the_last_id_does_not_hear_it_twice(kube, electors):
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")
    first = Subscriber(elector)
    wait_for(lambda: first.events, "the state")
    back, other = Subscriber(elector, first.events[0][1]), Subscriber(elector, "1")
    wait_for(lambda: other.events and back.comments, "answers")
    assert not back.events
    kube.remove("Lease", "the-election")
    wait_for(lambda: back.events, "the change")
    for subscriber in (first, back, other):
        subscriber.close()


def test_hundreds_of_subscribers_hear_a_change_once_and_those_that_stall_disturb_nobody(kube, electors):
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")
    stalled = []
    for _ in range(50):
        sock = socket.create_connection(("127.0.0.1", elector.ports["leader"]))
        sock.sendall(b"GET /sse HTTP/1.1\r\nHost: x\r\n\r\n")
        stalled.append(sock)
    subscribers = [Subscriber(elector) for _ in range(200)]
    wait_for(lambda: all(s.names == ["pod-0"] for s in subscribers), "the state")
    before = elector.memory_kib()
    for i in range(10):
        kube.put({"kind": "Lease", "apiVersion": "coordination.k8s.io/v1", "metadata": {"name": "the-election", "namespace": "default"},
                  "spec": {"holderIdentity": f"leader-{i}"}})
    wait_for(lambda: all(s.names[-1] == "leader-9" for s in subscribers), "the last change")
    for s in subscribers:
        assert len(s.names) == len(set(s.names)), "each once"
        assert s.names == subscribers[0].names
    if VARIANT == "release":
        assert elector.memory_kib() - before < 2048
    for s in subscribers:
        s.close()
    for sock in stalled:
        sock.close()
    assert elector.leader == "leader-9"


def test_proxies_are_kept_awake(kube, electors, clock):
    elector = electors(kube, "pod-0")
    wait_for(elector.leads, "it leads")
    subscriber = Subscriber(elector)
    wait_for(lambda: subscriber.names, "the state")
    clock.wait_for(lambda: subscriber.comments, "a comment", 17, step=1)
    subscriber.close()


def test_other_pages_and_methods_are_refused(kube, electors):
    elector = electors(kube, "pod-0")
    assert elector.get("/nothing")[0] == 404
    assert elector.get("/metrics")[0] == 404
    assert elector.get("/", "probes")[0] == 404
    import urllib.error
    import urllib.request
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.urlopen(urllib.request.Request(elector.url, method="POST", data=b""))
    assert (caught.value.code, caught.value.headers["Allow"]) == (405, "GET, HEAD")


# --- the program ---

def run(*args, env=None):
    return subprocess.run([BUILD / "elector", *args], env=env or {"PATH": os.environ["PATH"], "HOME": "/nowhere"}, capture_output=True,
                          text=True, timeout=20 * SLOW)


@pytest.mark.parametrize("args, words", [
    (["--backend=agent", "--election=e", "--election-namespace=n"], "--agent=host:port"),
    (["--backend=agent", "--agent=ftp://x:1", "--election=e"], "--agent"),
    (["--backend=agent", "--agent=x:0", "--election=e"], "expected host:port"),
    (["--backend=agent", "--agent=http://127.0.0.1:1/elect", "--election=e"], "a path is not supported"),
    (["--election=e"], "--election-namespace"),
    (["--elecion=e"], "did you mean --election?"),
    (["--election=e", "--election-namespace=n"], "kube"),
])
def test_a_wrong_configuration_is_exit_78_with_words(args, words):
    result = run(*args)
    assert result.returncode == 78 and words in result.stderr and result.stderr.startswith("elector: ")


def test_a_port_in_use_is_exit_75(kube, electors):
    elector = electors(kube, "pod-0")
    args = [f"--{k.replace('_', '-')}={v}" for k, v in elector.flags.items()]
    result = run(*args, f"--http=127.0.0.1:{elector.ports['leader']}")
    assert result.returncode == 75 and "in use" in result.stderr


def test_help_names_every_flag_and_variable():
    result = run("--help")
    assert result.returncode == 0 and "--election-namespace" in result.stdout and "ELECTOR_PROBE_ADDRESS" in result.stdout
    assert run("--version").stdout.startswith("elector ")


def test_it_serves_over_tls_with_the_service_account_of_its_pod(kube_servers, pki, tmp_path):
    kube = kube_servers(cert=pki / "server.crt", key=pki / "server.key", tokens={"secret": "system:serviceaccount:default:app"})
    from elector import Elector
    kube.put(pod("pod-0"))
    config = tmp_path / "config"
    import apiserver
    config.write_text(json.dumps(apiserver.kubeconfig(kube, "secret", str(pki / "ca.crt"))))
    elector = Elector(tmp_path / "e", "pod-0", config).start()
    wait_for(elector.leads, "it leads")
    if VARIANT == "release":
        assert elector.memory_kib() <= 3 * 1024, f"{elector.memory_kib()} KiB of its own"
    elector.stop()


@pytest.mark.skipif(VARIANT != "release", reason="sanitizers make it large")
def test_it_is_small(tmp_path):
    stripped = tmp_path / "elector"
    subprocess.run(["strip", "-o", stripped, BUILD / "elector"], check=True, timeout=60)
    assert stripped.stat().st_size <= 2 * 1024 * 1024
