"""Campaigns that wait on the server: in order, on every store, and nobody leads for a client that has gone."""
import concurrent.futures
import subprocess

import grpc

from harness import proto
from harness.agent import wait_for
from harness.pairs import LONG, elapse, pair, skip  # noqa: F401
from test_observe import campaign


def waiting(agent):
    return agent.metric("election_agent_requests_in_flight", action="campaign")


def waits(agent, candidate, wait=LONG, **more):
    return agent.json("POST", "/election/job", {"candidate": candidate, "term": LONG, "wait": wait, **more})[1]


def test_those_who_wait_are_elected_in_their_order(pair):  # noqa: F811
    here, there = pair
    token = campaign(there, "job", "first", 60000)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        asked = []
        # The head of the queue may have a campaign in flight, which a later arrival cannot overtake.
        for candidate, priority in ("head", 0), ("a", 5), ("b", 5), ("c", 1):
            asked.append(pool.submit(waits, here, candidate, priority=priority))
            wait_for(lambda: waiting(here) == len(asked), "the candidate to wait")
        leader = "first"
        for heir, answer in ("head", asked[0]), ("c", asked[3]), ("a", asked[1]), ("b", asked[2]):
            assert there.json("DELETE", "/election/job", {"leader": leader, "token": token})[0] == 200
            won = answer.result()
            assert (won["elected"], won["leader"]) == (True, heir) and int(won["token"]) > int(token)
            leader, token = heir, won["token"]
        assert pool.submit(waits, here, "d", 100).result()["leader"] == "b"
        # Nobody resigns: the end of the term will do.
        assert there.json("DELETE", "/election/job", {"leader": leader})[0] == 200
        campaign(there, "job", "short", 1000)
        last = pool.submit(waits, here, "e")
        wait_for(lambda: last.done() or waiting(here) == 1, "the candidate to wait")
        skip(1.2)
        assert last.result()["elected"]


def test_a_client_that_has_gone_is_forgotten(pair):  # noqa: F811
    here, there = pair
    campaign(there, "job", "first", 60000)
    clients = []
    for protocol in "--http1.1", "--http2-prior-knowledge":
        clients.append(subprocess.Popen(["curl", "-s", protocol, here.url + "/election/job", "-d",
                                         '{"candidate":"gone","term":60000,"wait":60000}'], stdout=subprocess.DEVNULL))
        wait_for(lambda: waiting(here) == len(clients), "the client to wait")
    for client in clients:
        client.kill()
        client.wait()
    wait_for(lambda: waiting(here) == 0, "both to be forgotten")
    there.json("DELETE", "/election/job", {"leader": "first"})
    elapse(0.1)  # a grant to nobody would have come by now
    assert here.json("GET", "/election/job")[0] == 404


def test_over_grpc_and_until_the_agent_goes(agent):
    pb, stubs = proto.load()
    campaign(agent, "job", "first", 60000)
    with grpc.insecure_channel(agent.grpc_target) as channel:
        stub = stubs.ElectionStub(channel)
        request = pb.CampaignRequest(election="job", candidate="a", term=LONG, wait=60000)
        first, second = stub.Campaign.future(request), stub.Campaign.future(request)
        wait_for(lambda: waiting(agent) == 2, "both to wait")
        first.cancel()
        wait_for(lambda: waiting(agent) == 1, "one to be forgotten")
        agent.json("DELETE", "/election/job", {"leader": "first"})
        assert second.result().elected
        request.candidate = "b"
        third = stub.Campaign.future(request)
        wait_for(lambda: waiting(agent) == 1, "it to wait")
        agent.stop()
        assert third.exception().code() == grpc.StatusCode.UNAVAILABLE
