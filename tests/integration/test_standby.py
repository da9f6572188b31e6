"""Agents that stand by: default_state, and what Control.SetStatus says."""
import grpc
import pytest
from harness import proto
from harness.agent import wait_for
from test_redis import campaign, extend, leader_of, on, resign, says, servers  # noqa: F401

pb, pb_grpc = proto.load()


def state_of(agent):
    return agent.json("GET", "/status")[1]["state"]


def tell(agent, state):
    return agent.json("PUT", "/status", {"state": state})


def test_a_standby_answers_and_decides_nothing(agents):
    agent = agents(DEFAULT_STATE="standby").start()  # it is ready: its clients are to be answered
    wait_for(lambda: says(agent, "agent in standby"), "its words")
    assert campaign(agent, "job", "a") == (200, {"elected": False, "leader": "", "kind": "default", "token": "0", "expires_in": 0, "blocked": "standby"})
    assert extend(agent, "job", "a")[0] == 400
    assert resign(agent, "job", "a")[0] == 418
    assert agent.json("PUT", "/election/job", {"leader": "a", "term": 5000})[0] == 400
    assert leader_of(agent, "job") is None
    assert state_of(agent) == "standby" and agent.metric("election_agent_standby") == 1
    with grpc.insecure_channel(agent.grpc_target) as channel:
        election, control = pb_grpc.ElectionStub(channel), pb_grpc.ControlStub(channel)
        assert not election.Campaign(pb.CampaignRequest(election="job", candidate="a", term=5000, kind="cron")).elected
        assert not election.ExtendElectedTerm(pb.ExtendElectedTermRequest(election="job", leader="a", term=5000)).value
        assert not election.Resign(pb.ResignRequest(election="job", leader="a")).value
        assert control.SetStatus(pb.AgentStatus(state="active", mode="normal")).value
        assert control.GetStatus(pb.Empty()).state == "active"
        assert election.Campaign(pb.CampaignRequest(election="job", candidate="a", term=5000)).elected
        for wrong in ({"state": "asleep"}, {"state": "active", "mode": "orphan"}, {"state": "active", "active_zone": "z1"}):
            with pytest.raises(grpc.RpcError) as refused:
                control.SetStatus(pb.AgentStatus(**wrong))
            assert refused.value.code() == grpc.StatusCode.INVALID_ARGUMENT
    assert agent.metric("election_agent_standby") == 0


def test_what_was_said_outlives_a_restart(agents):
    agent = agents().start()
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    assert tell(agent, "standby")[0] == 200
    agent.kill()
    agent.start()
    assert state_of(agent) == "standby" and leader_of(agent, "job") == "a"
    assert tell(agent, "active")[0] == 200
    assert extend(agent, "job", "a")[0] == 200


def test_agents_of_one_name_change_together(agents, servers, clock):  # noqa: F811
    """As two zones on the same Redis servers: a and b are of one, c of the other."""
    nodes = servers(3)
    a, b = (agents(name, **on(nodes), NAME="zone-1", THREADS=2).start() for name in "ab")
    c = agents("c", **on(nodes), NAME="zone-2", DEFAULT_STATE="standby").start()
    assert (state_of(a), state_of(b), state_of(c)) == ("active", "active", "standby")
    assert tell(a, "standby")[0] == 200
    assert not campaign(a, "job", "x")[1]["elected"]
    clock.wait_for(lambda: state_of(b) == "standby", "the other agent to follow")
    assert tell(c, "active")[0] == 200
    assert campaign(c, "job", "y")[1]["elected"] and state_of(a) == "standby"
    # One server has forgotten, another is down: a new agent learns it all the same.
    nodes[0].kill()
    nodes[0].start()
    clock.wait_for(lambda: nodes[0].call("HGET", "ela/info/node", "status zone-1"), "the agents to tell the empty server")
    nodes[1].kill()
    late = agents("late", **on(nodes), NAME="zone-1").spawn()
    clock.wait_for(lambda: says(late, "agent in standby"), "the state")
