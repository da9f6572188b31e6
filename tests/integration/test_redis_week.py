"""Redis in an ordinary week: servers restart, hang, are backed up and get replicas. With the default lease.max_term of an hour, nobody
waits for it, and who extends in time leads on."""
import pytest
from test_redis import campaign, extend, on, servers  # noqa: F401


@pytest.mark.parametrize("kept", [True, False])
@pytest.mark.repetition(quick="True")
def test_after_a_restart_only_terms_that_run_are_waited_for(agents, servers, kept, clock):  # noqa: F811
    nodes = servers(1)
    agent = agents(**on(nodes, LEASE_MAX_TERM="1h")).start()
    assert campaign(agent, "job", "alice", 15000)[1]["elected"]
    for leader, successor in ("alice", "bob"), ("bob", "alice"):
        clock.advance(5)
        if kept:
            nodes[0].call("SAVE")
        nodes[0].kill()
        nodes[0].start()
        clock.wait_for(lambda: agent.metric("election_agent_store_wait_seconds") > 0, "the server to be looked at")
        assert extend(agent, "job", leader, 15000)[0] in (200, 412)  # the lease is never reported as lost
        clock.wait_for(lambda name=successor: campaign(agent, "job", name, 15000)[1].get("elected"), "another leader", 30)
        clock.wait_for(lambda: agent.metric("election_agent_store_wait_seconds") == 0, "the server to count")


@pytest.mark.parametrize("kept", [True, False])
@pytest.mark.thorough
@pytest.mark.sanitized
def test_two_servers_elect_again_that_come_back_one_by_one_without_the_third(agents, servers, kept, clock):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes, LEASE_MAX_TERM="1h")).start()
    token = int(campaign(agent, "job", "alice", 15000)[1]["token"])
    for node in nodes:
        if kept:
            node.call("SAVE")
        node.kill()
    nodes[0].start()
    for _ in range(2):  # each takes redis.operation_timeout
        assert clock.call(campaign, agent, "job", "bob", 15000)[0] == 412
    clock.wait_for(lambda: agent.metric("election_agent_store_node_state", state="recovering") == 1, "the first server to be looked at")
    nodes[1].start()
    clock.wait_for(lambda: clock.call(campaign, agent, "job", "bob", 15000)[1].get("elected"), "another leader", 30)
    assert int(agent.json("GET", "/election/job")[1]["token"]) > token


def test_who_extends_in_time_leads_over_one_server_after_the_other(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes, LEASE_MAX_TERM="1h")).start()
    token = campaign(agent, "job", "alice", 30000)[1]["token"]

    def leads_on():
        status, answer = extend(agent, "job", "alice", 30000)
        assert status == 200 and answer["token"] == token, answer
        assert not campaign(agent, "job", "bob", 30000)[1].get("elected")

    def counts():
        leads_on()
        up = [f'node="127.0.0.1:{node.port}",state="up"}} 1' for node in nodes]
        metrics = agent.http("GET", "/metrics")[2]
        return agent.ready() and all(line in metrics for line in up) and agent.metric("election_agent_store_wait_seconds") == 0 and \
            agent.metric("election_agent_under_replicated_leases") == 0

    for fault in ("restart", "hang", "restart", "replica"):
        node = nodes.pop(0)
        nodes.append(node)
        if fault == "restart":
            node.kill()
            leads_on()
            node.start()
        elif fault == "hang":
            node.pause()
            leads_on()
            node.go_on()
        else:
            spare = servers(1)[0]
            spare.call("REPLICAOF", "127.0.0.1", str(node.port))
            clock.wait_for(lambda: "connected_slaves:1" in node.call("INFO", "replication"), "the replica", 20)
        leads_on()
        # What it forgot is put back before the next one fails.
        clock.wait_for(counts, f"all servers to count after a {fault}", 20)
