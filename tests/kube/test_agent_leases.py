"""The agent with EA_DRIVER=kubernetes on the test API server: elections on Leases, and every way in which that goes wrong."""
import concurrent.futures
import json

import grpc
import pytest

from harness import history, proto
from harness.agent import SLOW, wait_for
from lease_agents import agents, pair  # noqa: F401
from test_crash import Crowd
from test_hold import test_the_second_shell_leads_when_the_first_is_interrupted  # noqa: F401
from test_manifests import SETS
from test_observe import events, tells_every_change  # noqa: F401
from test_strategies import (test_a_handover_waits_for_the_leader,  # noqa: F401
                             test_the_preferred_candidate_takes_over_itself)
from test_scheduler import (test_a_running_hold_follows_changed_options,  # noqa: F401
                            test_closing_an_http_hold_honors_a_renewal_at_another_agent,
                            test_priority_preempts_a_leader_that_renews_by_request)
from test_redis import campaign, extend, leader_of, names_of, resign, says, walk_through
from test_wait import test_a_client_that_has_gone_is_forgotten, test_those_who_wait_are_elected_in_their_order  # noqa: F401

NAMESPACE = "default"
LAST = "election-agent/last"
TERM = 30000


def lease(kube, name="job", namespace=NAMESPACE):
    return kube.get("Lease", name, namespace)


def spec(kube, name="job", namespace=NAMESPACE):
    return lease(kube, name, namespace)["spec"]


def edit(kube, name="job", **changes):
    """As by kubectl edit: whoever else writes meanwhile is not asked."""
    old = lease(kube, name)
    kube.put({"kind": "Lease", "metadata": {"name": name, "annotations": old["metadata"].get("annotations", {})},
              "spec": {k: v for k, v in {**old["spec"], **changes}.items() if v is not None}})


def at_once(*requests, clock=None, seconds=4):
    """Sends the requests concurrently and returns their responses. `clock` advances meanwhile, by at most `seconds`."""
    with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
        futures = [pool.submit(request) for request in requests]
        if clock:
            clock.wait_for(lambda: all(future.done() for future in futures), "the responses", seconds)
        return [future.result() for future in futures]


def refuses(agent, election="job"):
    """Whether a rival's campaign fails because of the current leader."""
    status, answer = campaign(agent, election, "rival", TERM)
    return (status, answer.get("elected")) == (200, False)


def is_ready(agent):
    return agent.ready()


# --- a life of an election ---

def test_observers_learn_what_another_agent_decided(agents, kube, events, clock):  # noqa: F811
    tells_every_change(agents(kube).start(), agents(kube, THREADS=2).start(), events)


def test_a_monitor_reports_a_crashed_leader_and_leaves_its_lease_unchanged(agents, kube, clock):
    agent, monitor = agents(kube).start(), agents(kube, STORE="kubernetes", METRIC_REQUIRED_ELECTIONS="job").as_monitor().start()
    assert campaign(agent, "job", "a", TERM)[1]["elected"]
    agent.kill()
    clock.wait_for(lambda: monitor.metric("election_agent_has_leader") == 1, "the leader")
    clock.wait_for(lambda: monitor.metric("election_agent_has_leader") == 0 and monitor.metric("election_agent_recent_failed_leases") == 1, "the expiry")
    assert spec(kube)["holderIdentity"] == "a"


@pytest.mark.parametrize("threads", [1, 3])
def test_an_election_lives_on_a_lease(agents, kube, threads):
    agent = agents(kube, THREADS=threads).start()
    for i in range(threads + 1):
        walk_through(agent, f"job-{i}")
    assert spec(kube, "job-0")["holderIdentity"] == "b"
    assert spec(kube, "job-0")["leaseDurationSeconds"] == 6  # a second more than the candidate counts on
    assert lease(kube, "job-0")["metadata"]["annotations"][LAST] == f"elected {spec(kube, 'job-0')['leaseTransitions']}"
    # Leases are never deleted; a campaign that lost and a read wrote nothing.
    assert kube.asked(verb="delete", resource="leases") == 0


def test_grpc_says_the_same(agents, kube):
    pb, stubs = proto.load()
    agent = agents(kube).start()
    with grpc.insecure_channel(agent.grpc_target) as channel:
        stub = stubs.ElectionStub(channel)
        won = stub.Campaign(pb.CampaignRequest(election="job", candidate="a", term=5000))
        assert won.elected and won.token == spec(kube)["leaseTransitions"] and 0 < won.expires_in <= 5000
        assert stub.ExtendElectedTerm(pb.ExtendElectedTermRequest(election="job", leader="a", term=5000)).token == won.token
        moved = stub.Handover(pb.HandoverRequest(**{"election": "job", "leader": "b", "term": 5000, "from": "a"}))
        assert moved.token == won.token + 1
        info = stub.GetElection(pb.GetElectionRequest(election="job"))
        assert info.leader == "b" and info.token == moved.token
        assert [event.action for event in info.events] == ["elected", "handed_over"]
        assert stub.GetLeader(pb.GetLeaderRequest(election="job")).value == "b"
        stub.Resign(pb.ResignRequest(election="job", leader="b", token=moved.token))
        with pytest.raises(grpc.RpcError) as error:
            stub.GetLeader(pb.GetLeaderRequest(election="job"))
        assert error.value.code() == grpc.StatusCode.NOT_FOUND
    assert spec(kube)["holderIdentity"] == "" and spec(kube)["leaseTransitions"] == moved.token


def test_names_become_dns_names_and_come_back(agents, kube):
    agent = agents(kube, KUBE_LEASE_NAMESPACE="elections")
    kube.put({"kind": "Namespace", "metadata": {"name": "elections"}})
    agent.start()
    for election in ("job", "J%C3%B6b", "a%2Fb"):
        assert campaign(agent, election, "kandidat-ä")[1]["elected"]
    assert campaign(agent, "billing/job", "x")[1]["elected"]
    for name in ("job", "0--4a--c3--b6b", "a--2fb", "billing---job"):
        assert lease(kube, name, "elections"), name
    assert [row["election"] for row in names_of(agent)["leaders"]] == ["Jöb", "a/b", "job"]
    assert [row["election"] for row in agent.json("GET", "/elections/billing")[1]["leaders"]] == ["job"]
    assert agent.metric("election_agent_elections", kind="default") == 3


# --- several agents ---

def test_what_one_agent_has_answered_counts_at_the_other_at_once(agents, kube):
    one, two = agents(kube).start(), agents(kube).start()
    for _ in range(5):
        won = campaign(one, "job", "a")[1]
        assert won["elected"]
        assert leader_of(two, "job") == "a"
        assert campaign(two, "job", "b")[1]["token"] == won["token"]
        assert extend(two, "job", "a", token=won["token"])[0] == 200  # a client may change its agent
        assert resign(two, "job", "a", token=won["token"])[0] == 200
        assert leader_of(one, "job") is None
        assert campaign(two, "job", "b")[1]["elected"]
        assert resign(one, "job", "b")[0] == 200
    wait_for(lambda: one.metric("election_agent_leader_changes_total") == two.metric("election_agent_leader_changes_total") == 20,
             "both to have told every change")


def test_of_two_agents_that_campaign_at_once_one_wins(agents, kube):
    two = [agents(kube).start(), agents(kube).start()]
    for i in range(10):
        answers = at_once(lambda: campaign(two[0], f"job-{i}", "c0"), lambda: campaign(two[1], f"job-{i}", "c1"))
        assert [status for status, _ in answers] == [200, 200], answers
        assert sorted(answer["elected"] for _, answer in answers) == [False, True]
        assert answers[0][1]["leader"] == answers[1][1]["leader"] and answers[0][1]["token"] == answers[1][1]["token"]


def test_connections_wait_for_the_next_requests(agents, kube):
    """The number of connections depends on scheduling, but none may be closed between bursts."""
    agent = agents(kube).start()
    kube.fault(verb="create", resource="leases", delay=0.05)  # so that the requests overlap
    for i in range(2):
        answers = at_once(*(lambda name=f"job-{i}-{j}": campaign(agent, name, "a", 60000) for j in range(20)))
        assert all(answer["elected"] for _, answer in answers)
    with kube.lock:
        assert len(kube.connections) == kube.opened <= 64


def test_a_killed_agent_loses_no_lease_and_its_rival_waits_for_the_term(agents, kube, clock):
    one, two = agents(kube).start(), agents(kube).start()
    began = clock.monotonic()
    won = campaign(one, "job", "a", TERM)[1]
    one.kill()
    assert refuses(two)
    one.start()
    assert leader_of(one, "job") == "a"
    won_by_b = clock.wait_for(lambda: (answer := campaign(two, "job", "b", TERM)[1])["elected"] and answer, "the term to expire", 35, step=1)
    assert clock.monotonic() - began > TERM / 1000
    assert int(won_by_b["token"]) > int(won["token"])
    assert extend(one, "job", "a")[0] == 409


def test_an_expiry_is_told_by_every_agent_and_stands_in_the_lease(agents, kube, clock):
    two = [agents(kube).start(), agents(kube).start()]
    assert campaign(two[0], "job", "a", 5000)[1]["elected"]
    clock.advance(7)
    for agent in two:
        wait_for(lambda: agent.metric("election_agent_leader_changes_total", reason="expired") == 1, "the expiry to be told")
        assert agent.metric("election_agent_leader_changes_total", reason="resigned") == 0
    assert spec(kube)["holderIdentity"] == ""
    assert lease(kube)["metadata"]["annotations"][LAST].startswith("expired ")
    for agent in two:
        agent.kill()
    assert leader_of(agents(kube).start(), "job") is None  # nobody has to wait for it again


# --- a bad API server ---

def test_conflict_on_every_second_write_delays_and_nothing_else(agents, kube):
    agent = agents(kube).start()
    faults = [kube.fault(verb=verb, resource="leases", conflict=True, every=2) for verb in ("create", "update")]
    for name in ("first", "second"):
        walk_through(agent, name)
    assert all(fault.hits for fault in faults)


def test_lost_answers_are_found_in_the_lease(agents, kube):
    agent = agents(kube).start()
    for verb, ask in (("create", lambda: campaign(agent, "job", "a")), ("update", lambda: extend(agent, "job", "a"))):
        kube.fault(verb=verb, resource="leases", lose_answer=True, times=1)
        status, answer = ask()
        assert status == 200, answer
        assert int(answer["token"]) == spec(kube)["leaseTransitions"]
    kube.fault(verb="update", resource="leases", lose_answer=True, times=1)
    assert resign(agent, "job", "a")[0] == 200
    assert leader_of(agent, "job") is None


def test_a_grant_that_nobody_was_told_of_is_taken_back(agents, kube, clock):
    agent = agents(kube).start()
    kube.fault(verb="create", resource="leases", lose_answer=True, times=1)
    hidden = kube.fault(verb="get", resource="leases", status=503)
    [(status, answer)] = at_once(lambda: campaign(agent, "job", "a", 60000), clock=clock)
    assert status == 412, answer
    assert spec(kube)["holderIdentity"] == "a"
    assert hidden.hits > 0
    kube.heal()
    clock.wait_for(lambda: spec(kube)["holderIdentity"] == "", "the grant to be taken back", 20)
    assert campaign(agent, "job", "b")[1]["elected"]


@pytest.mark.parametrize("fault", [{"status": 429, "retry_after": 1, "times": 1}, {"status": 503, "times": 2}, {"close": True, "times": 1},
                                   {"delay": 0.05}, {"pieces": 7}])
def test_faults_that_pass_are_waited_out(agents, kube, clock, fault):
    agent = agents(kube).start()
    kube.fault(resource="leases", verb="create", **fault)
    [(status, answer)] = at_once(lambda: campaign(agent, "job", "a", TERM), clock=clock if "retry_after" in fault else None, seconds=1.2)
    assert (status, answer.get("elected")) == (200, True), answer
    kube.fault(resource="leases", verb="get", **fault)
    assert at_once(lambda: leader_of(agent, "job"), clock=clock if "retry_after" in fault else None, seconds=1.2) == ["a"]


@pytest.mark.parametrize("fault", [{"hang": True}, {"status": 500}, {"body": "[]"}, {"body": "{"}, {"cut_after": 40}, {"status": 429, "retry_after": 60}])
def test_what_cannot_be_decided_is_said_in_time(agents, kube, clock, fault):
    agent = agents(kube).start()
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    for verb in ("get", "update"):
        kube.fault(resource="leases", verb=verb, **fault)
    answers = at_once(lambda: campaign(agent, "job", "b"), lambda: extend(agent, "job", "a"), lambda: agent.json("GET", "/election/job"), clock=clock)
    for status, answer in answers:
        assert status == 412 and answer["code"] == "UNAVAILABLE", answer
    kube.heal()
    assert extend(agent, "job", "a", 60000)[0] == 200


def test_while_the_api_server_is_away_nobody_is_elected_and_the_agent_is_not_ready(agents, kube, clock):
    agent = agents(kube).start()
    won = campaign(agent, "job", "a", 5000)[1]
    kube.go_down()
    clock.wait_for(lambda: not is_ready(agent), "the agent to report the outage")
    clock.advance(7)
    [(status, answer)] = at_once(lambda: campaign(agent, "job", "b"), clock=clock)
    assert status == 412, answer
    assert agent.json("GET", "/elections")[0] == 412
    kube.heal()
    clock.wait_for(lambda: is_ready(agent), "the agent to be ready again")
    status, next_one = campaign(agent, "job", "b")
    assert (status, next_one["elected"]) == (200, True)
    assert int(next_one["token"]) > int(won["token"])


def test_an_agent_without_an_api_server_starts_and_waits_for_it(agents, kube, clock):
    kube.stop_listening()
    agent = agents(kube).spawn()
    wait_for(lambda: says(agent, "Kubernetes watch failed; changes are not detected until it is restored") or agent.process.poll() is not None, "the agent to find nobody")
    wait_for(lambda: agent.http("GET", "/livez")[0] == 200, "the agent to live")
    assert not is_ready(agent)
    assert at_once(lambda: campaign(agent, "job", "a")[0], clock=clock) == [412]
    kube.listen()
    clock.wait_for(lambda: is_ready(agent), "the agent to be ready", 30)
    walk_through(agent)


def test_a_new_agent_lists_more_leases_than_one_page(agents, kube):
    names = [f"job-{i:03}" for i in range(110)]
    for name in names:
        kube.put({"kind": "Lease", "metadata": {"name": name}, "spec": {"holderIdentity": "a", "leaseDurationSeconds": 600}})
    assert [row["election"] for row in names_of(agents(kube).start(), page_size=1000)["leaders"]] == names
    assert kube.asked(verb="list", resource="leases") > 1


def test_a_broken_watch_is_made_good(agents, kube, clock):
    one, two = agents(kube).start(), agents(kube).start()
    for i, how in enumerate(("expire", "cut", "expire")):
        kube.fault(verb="watch", resource="leases", cut_after=300 + i, times=1)
        assert campaign(one, f"job-{i}", "a", 60000)[1]["elected"]
        kube.end_watches(how)
        if how == "expire":
            kube.store.compact()
        assert campaign(one, f"more-{i}", "a", 60000)[1]["elected"]
        clock.wait_for(lambda: is_ready(two) and len(names_of(two).get("leaders", [])) == 2 * (i + 1), "the watch to have caught up", 15)
    assert resign(one, "job-0", "a")[0] == 200
    clock.wait_for(lambda: len(names_of(two).get("leaders", [])) == 5, "the resignation to be seen")


def test_an_hour_of_clock_skew_has_no_effect(agents, kube):
    agent = agents(kube).start()
    kube.store.clock_offset = 3600
    won = campaign(agent, "job", "a", 5000)[1]
    kube.store.clock_offset = -3600
    assert campaign(agent, "job", "b", 5000)[1]["token"] == won["token"]
    for wrong in ("2001-01-01T00:00:00.000000Z", "2099-01-01T00:00:00.000000Z"):
        edit(kube, renewTime=wrong, acquireTime=wrong)
        assert leader_of(agent, "job") == "a"
        assert not campaign(agent, "job", "b", 5000)[1]["elected"]
    assert extend(agent, "job", "a", 1000, token=won["token"])[0] == 200


def test_what_the_role_lacks_is_named(agents, kube_servers):
    kube = kube_servers(tokens={"t": "user"})
    kube.rbac.bind("user", [{"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "watch"]}], NAMESPACE)
    agent = agents(kube, token="t").spawn()
    wait_for(lambda: says(agent, "elections cannot be kept in this namespace", "cannot create resource"), "the agent to say what it lacks")
    status, answer = campaign(agent, "job", "a")
    assert status == 412 and "cannot create resource" in answer["message"] and '"leases"' in answer["message"], answer
    assert not is_ready(agent)
    kube.rbac.clear()
    kube.rbac.bind("user", [{"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create"]}], NAMESPACE)
    blind = agents(kube, token="t").spawn()
    wait_for(lambda: says(blind, "Kubernetes watch failed; changes are not detected until it is restored", "cannot list resource"), "the agent to say what it lacks")
    assert not is_ready(blind)


def test_a_token_that_is_over_is_told_by_readiness(agents, kube_servers, clock):
    kube = kube_servers(tokens={"t": "user"})
    agent = agents(kube, token="t").start()
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    kube.tokens.clear()  # the watch that runs is told nothing
    status, answer = extend(agent, "job", "a", 60000)
    assert status == 412 and "Unauthorized" in answer["message"]
    wait_for(lambda: not is_ready(agent), "the agent to say so")
    assert "create leases: Unauthorized" in agent.json("GET", "/readyz")[1]["message"]
    kube.tokens["t"] = "user"
    clock.wait_for(lambda: is_ready(agent), "the agent to be ready again", 20)
    assert extend(agent, "job", "a", 60000)[0] == 200


def test_a_namespace_that_is_not_there_is_named(agents, kube, clock):
    agent = agents(kube, KUBE_LEASE_NAMESPACE="nowhere").spawn()
    wait_for(lambda: says(agent, "elections cannot be kept in this namespace", 'not found'), "the log to name it")
    status, answer = agent.json("GET", "/readyz")
    assert status == 503 and 'create leases: namespaces "nowhere" not found' in answer["message"], answer
    status, answer = campaign(agent, "job", "a")
    assert status == 412 and 'namespaces "nowhere" not found' in answer["message"], answer
    kube.put({"kind": "Namespace", "metadata": {"name": "nowhere"}})
    clock.wait_for(lambda: is_ready(agent), "the agent to find the namespace that was made")
    assert kube.get("Lease", "election-agent-check", "nowhere") is None
    assert campaign(agent, "job", "a")[1]["elected"]


def test_a_webhook_that_knows_no_dry_runs_is_no_reason_not_to_start(agents, kube):
    kube.fault(verb="create", path="dryRun", status=400, reason="BadRequest", message="admission webhook does not support dry run")
    assert campaign(agents(kube).start(), "job", "a")[1]["elected"]


def test_a_namespace_that_is_no_name_of_one_is_refused(agents, kube, tmp_path):
    agent = agents(kube)
    config = json.loads(agent.settings["KUBE_CONFIG"].read_text())
    config["contexts"][0]["context"]["namespace"] = "n" * 64
    agent.settings["KUBE_CONFIG"].write_text(json.dumps(config))
    agent.spawn()
    assert agent.process.wait(20 * SLOW) == 78
    agent.reader.join()
    assert says(agent, "the namespace has 64 bytes, at most 63"), agent.log
    agent.process = None


@pytest.mark.thorough
@pytest.mark.skipif(SLOW != 1, reason="sanitizers have a heap of their own")
def test_questions_leave_nothing_behind(agents, kube):
    agent = agents(kube).start()
    for i in range(200):
        assert leader_of(agent, f"kind-{i}/job") is None
    before = agent.memory()
    for i in range(1000):
        assert leader_of(agent, f"kind-{i}/job") is None
    assert agent.memory() < before + 1024 * 1024


def test_without_a_cluster_the_agent_ends_and_says_why(agents, kube, tmp_path):
    agent = agents(kube)
    agent.settings["KUBE_CONFIG"] = tmp_path / "nothing"
    agent.spawn()
    assert agent.process.wait(20 * SLOW) == 78
    agent.reader.join()
    assert says(agent, "driver kubernetes", "nothing"), agent.log
    agent.process = None


# --- faults in the steady state ---

@pytest.mark.parametrize("fault", ["frozen watch", "hang", "compaction"])
@pytest.mark.repetition(quick="hang")
def test_a_settled_agent_that_missed_the_renewals_refuses_a_rival(agents, kube_servers, clock, fault):
    """By its own view, the lease at `stale` has expired."""
    kube = kube_servers(tokens={"healthy": "healthy", "stale": "stale"})
    healthy, stale = (agents(kube, token=token).start() for token in ("healthy", "stale"))
    clock.advance(30, step=1)
    token = campaign(healthy, "job", "a", 10000)[1]["token"]
    assert refuses(stale)

    def lead(seconds):
        for _ in range(seconds // 2):
            assert extend(healthy, "job", "a", 10000, token=token)[0] == 200
            clock.advance(2, step=1)

    kube.watches_frozen = True
    if fault == "hang":
        kube.fault(user="stale", hang=True)
    lead(14)
    if fault == "hang":
        assert at_once(lambda: campaign(stale, "job", "rival")[0], clock=clock) == [412]
        kube.faults.clear()
    elif fault == "compaction":
        kube.store.compact()
        kube.heal()
    clock.wait_for(lambda: lead(2) or stale.ready(), "the agent to be ready")
    assert refuses(stale) and leader_of(stale, "job") == "a"
    assert spec(kube)["leaseTransitions"] == int(token)
    assert healthy.json("PUT", "/election/job", {"leader": "c", "term": 10000, "from": "a"})[0] == 200
    assert leader_of(stale, "job") == "c", "a read must not come from the cache"
    kube.heal()
    clock.wait_for(lambda: campaign(stale, "job", "rival")[1].get("elected"), "a failover once the renewals stop", step=1)


# --- foreign hands ---

def test_a_deleted_lease_takes_nothing_from_its_leader(agents, kube, clock):
    agent = agents(kube).start()
    won = campaign(agent, "job", "a", TERM)[1]
    kube.remove("Lease", "job")
    assert not campaign(agent, "job", "b")[1]["elected"]
    renewed = clock.monotonic()
    status, longer = extend(agent, "job", "a", TERM)
    assert (status, longer["token"]) == (200, won["token"])
    assert spec(kube)["holderIdentity"] == "a"
    kube.remove("Lease", "job")
    next_one = clock.wait_for(lambda: (answer := campaign(agent, "job", "b")[1])["elected"] and answer, "the term to expire", 35, step=1)
    assert clock.monotonic() - renewed > TERM / 1000
    assert int(next_one["token"]) > int(won["token"])


def test_a_deleted_lease_that_nobody_holds_does_not_lower_the_token(agents, kube, clock):
    one = agents(kube).start()
    for _ in range(3):
        token = int(campaign(one, "job", "a")[1]["token"])
        assert resign(one, "job", "a")[0] == 200
    kube.remove("Lease", "job")
    clock.advance(4)  # a new Lease starts at one token per second
    assert int(campaign(one, "job", "a")[1]["token"]) > token


@pytest.mark.parametrize("successor", ["b", None])
def test_a_lease_that_was_falsely_reported_as_missing_is_not_overwritten(agents, kube, successor):
    misled, other = agents(kube).start(), agents(kube).start()
    token = campaign(other, "job", "a", TERM)[1]["token"]
    assert leader_of(misled, "job") == "a"
    fault = kube.fault(verb="get", resource="leases", name="job", status=404, times=1)  # as a gateway can respond
    assert (leader_of(misled, "job"), fault.hits) == ("a", 1)
    assert resign(other, "job", "a")[0] == 200
    assert not successor or campaign(other, "job", successor, TERM)[1]["elected"]
    assert extend(misled, "job", "a", TERM, token=token)[0] == (409 if successor else 404)
    assert spec(kube).get("holderIdentity", "") == (successor or "")


def test_an_edited_lease_is_believed(agents, kube):
    agent = agents(kube).start()
    token = int(campaign(agent, "job", "a", 60000)[1]["token"])
    edit(kube, holderIdentity="by-hand", leaseTransitions=token + 1)
    assert extend(agent, "job", "a")[0] == 409
    assert leader_of(agent, "job") == "by-hand"
    edit(kube, holderIdentity=None)
    assert int(campaign(agent, "job", "b")[1]["token"]) == token + 2
    edit(kube, holderIdentity="no\nname")
    status, answer = campaign(agent, "job", "c")
    assert status == 412 and "holderIdentity" in answer["message"]
    edit(kube, holderIdentity="x" * 300)  # longer than any candidate
    assert campaign(agent, "job", "c")[0] == 412
    edit(kube, holderIdentity=None)
    assert campaign(agent, "job", "c")[1]["elected"]


def test_an_elector_and_a_candidate_of_the_agent_compete_for_one_lease(agents, electors, kube, clock):
    agent = agents(kube).start()
    began = clock.monotonic()
    won = campaign(agent, "the-election", "ours", TERM)[1]
    elector = electors(kube, "pod-1", strategy="renew")
    wait_for(lambda: elector.leader == "ours", "the elector to see our leader")
    clock.wait_for(elector.leads, "the elector to lead after our term", step=1)
    assert clock.monotonic() - began > TERM / 1000
    assert leader_of(agent, "the-election") == "pod-1"
    status, lost = campaign(agent, "the-election", "ours")
    assert (status, lost["elected"], lost["leader"]) == (200, False, "pod-1")
    assert int(lost["token"]) == int(won["token"]) + 1
    assert extend(agent, "the-election", "ours")[0] == 409
    elector.stop()
    status, back = campaign(agent, "the-election", "ours", 5000)
    assert (status, back["elected"], int(back["token"])) == (200, True, int(won["token"]) + 2)


def test_a_lease_that_belongs_to_a_pod_is_left_to_it(agents, electors, kube):
    agent = agents(kube).start()
    elector = electors(kube, "pod-1", strategy="owner")
    wait_for(elector.leads, "the elector to lead")
    assert leader_of(agent, "the-election") == "pod-1"
    assert not campaign(agent, "the-election", "ours")[1]["elected"]
    assert resign(agent, "the-election", "pod-1")[0] == 404
    assert agent.json("PUT", "/election/the-election", {"leader": "ours", "term": 5000})[0] == 409
    elector.kill()
    kube.remove("Pod", "pod-1")
    wait_for(lambda: campaign(agent, "the-election", "ours")[1]["elected"], "the Lease to go with its pod")


# --- all promises, under faults ---

@pytest.mark.thorough
def test_every_promise_holds_for_two_agents_on_a_bad_api_server(agents, kube, tmp_path):
    two = [agents(kube, THREADS=threads).start() for threads in (1, 2)]
    with Crowd(two, tmp_path, 4, term=1500) as crowd:
        wait_for(crowd.began, "the first operations")
        kube.fault(verb="update", resource="leases", conflict=True, every=3)
        kube.fault(verb="update", resource="leases", lose_answer=True, every=7)
        kube.fault(verb="create", resource="leases", lose_answer=True, every=2)
        kube.fault(verb="get", resource="leases", status=503, every=11)
        kube.end_watches("cut")
        wait_for(crowd.competed, "the crowd to compete", 30)
        two[0].kill()
        kube.go_down()
        two[0].spawn()
        wait_for(lambda: not is_ready(two[1]), "the other agent to miss the API server")
        kube.heal()
        wait_for(lambda: all(is_ready(agent) for agent in two), "both to be ready", 30)
        begun = len(history.load(crowd.files))
        wait_for(lambda: len(history.load(crowd.files)) > begun + 100, "the crowd to go on", 30)
        operations = crowd.finish()
    assert history.judge(operations, bound=3.5 * SLOW) == []


@pytest.mark.parametrize("objects", ["leases", "chart-leases"])
def test_the_agent_uses_exactly_the_rights_of_its_manifests(agents, kube_servers, objects):
    kube = kube_servers(tokens={"t": "user"})
    given = [rule for o in SETS[objects]() if o["kind"] == "Role" for rule in o["rules"] if rule["resources"] == ["leases"]]
    kube.rbac.bind("user", given, NAMESPACE)
    walk_through(agents(kube, token="t").start())
    assert {request["verb"] for request in kube.requests if request.get("resource") == "leases"} == set(given[0]["verbs"])


def test_agents_of_one_name_stand_by_together(agents, kube, clock):
    """What SetStatus says is kept in a Lease of its own: the others of that name follow, and it outlives them."""
    a, b = (agents(kube, NAME="zone-1", THREADS=threads).start() for threads in (1, 2))
    c = agents(kube, NAME="zone-2", DEFAULT_STATE="standby").start()
    assert campaign(a, "job", "x", 60000)[1]["elected"]
    assert not campaign(c, "other", "y")[1]["elected"]
    assert a.json("PUT", "/status", {"state": "standby"})[0] == 200
    assert not campaign(a, "other", "y")[1]["elected"]
    clock.wait_for(lambda: b.json("GET", "/status")[1]["state"] == "standby", "the other agent to follow", 5)
    with grpc.insecure_channel(c.grpc_target) as channel:
        assert proto.load()[1].ControlStub(channel).SetStatus(proto.load()[0].AgentStatus(state="active", mode="normal")).value
    assert campaign(c, "other", "y")[1]["elected"]
    assert sorted(lease(kube, "election-agent--status")["metadata"]["annotations"]["election-agent/status"].split("\n")) == [
        "", "zone-1 standby", "zone-2 active"]
    b.stop()
    b.start()
    assert b.json("GET", "/status")[1]["state"] == "standby" and leader_of(b, "job") == "x"
    kube.remove("Lease", "election-agent--status", NAMESPACE)  # what default_state says holds again
    clock.wait_for(lambda: a.json("GET", "/status")[1]["state"] == "active", "the agent to serve again", 5)
    assert extend(a, "job", "x")[0] == 200
