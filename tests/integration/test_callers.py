"""The tokens file, our own clients with tokens, and details of the limits. test_access.py checks each rule on every method."""
import http.client
import json
import os
import signal
import subprocess

import grpc
import pytest

from harness import h2, proto
from harness.agent import Agent, wait_for
from harness.callers import Callers
from harness.events import Events
from harness.program import BUILD
from harness.secure import pki, secure  # noqa: F401


@pytest.fixture
def callers(tmp_path):
    return Callers(tmp_path / "tokens", looks="observer *", worker="candidate orders * as=worker-*", boss="admin *")


@pytest.fixture
def guarded(agents, callers):
    return agents(AUTH_TOKENS_FILE=callers.path, ADMIN_PORT=0).start()


TAKE = {"candidate": "worker-1", "term": 60000}


def ask(agent, callers, name, method, path, body=None):
    return agent.http(method, path, body, callers.header(name))


def test_who_loses_its_token_loses_its_streams(guarded, callers):
    def watch(name):
        return Events(guarded, "/elections/orders/events", "-H", f"authorization: Bearer {callers.tokens[name]}")

    with watch("worker") as gone, watch("looks") as stays:
        wait_for(lambda: 'type="observe"} 2' in ask(guarded, callers, "boss", "GET", "/metrics")[2], "the streams to begin")
        callers.write("worker")
        guarded.signal(signal.SIGHUP)
        wait_for(lambda: gone.process.poll() is not None, "the stream to end")
        assert ask(guarded, callers, "worker", "GET", "/election/orders/a")[0] == 401
        assert ask(guarded, callers, "boss", "POST", "/election/orders/a", TAKE)[0] == 200
        wait_for(lambda: "elected a worker-1" in stays.words(), "the others' events to go on")
    callers.path.write_text("broken\n")
    guarded.signal(signal.SIGHUP)
    wait_for(lambda: any("cannot reload tokens file" in line and "tokens:1" in line for line in list(guarded.log)), "the complaint")
    assert ask(guarded, callers, "boss", "GET", "/status")[0] == 200


def test_our_own_clients_get_in(secure, callers, pki):  # noqa: F811
    agent = secure(AUTH_TOKENS_FILE=callers.path, AUTH_BIND_CANDIDATE="true").start()

    def electctl(name, *args):
        bearer = {"ELECTCTL_BEARER": callers.tokens[name]} if name else {}
        result = subprocess.run([BUILD / "electctl", "--kind=orders", *args], capture_output=True, text=True, timeout=60, env={
            "PATH": os.environ["PATH"], "ELECTCTL_HOST": f"https://localhost:{agent.http_port}", "ELECTCTL_TLS_CA": str(pki / "ca.crt"), **bearer})
        return result.returncode, result.stdout + result.stderr

    code, words = electctl("worker", "run", "--candidate=worker-1", "job", "--", "echo", "led")
    assert code == 0 and "led" in words, words
    assert electctl("worker", "elect", "campaign", "job", "somebody", "10s")[0] == 2
    assert electctl("looks", "elect", "leaders")[0] == 0
    assert "token" in electctl(None, "elect", "leaders")[1]


@pytest.mark.parametrize("text, words", [(None, ["auth.tokens_file", "No such file"]), ("secret admin *\n", ["auth.tokens_file", ":1:", "SHA-256"])])
def test_a_file_that_is_wrong_ends_the_start(tmp_path, text, words):
    if text:
        (tmp_path / "tokens").write_text(text)
    agent = Agent(tmp_path / "agent", AUTH_TOKENS_FILE=tmp_path / "tokens")
    for args in (["--check-config"], []):
        result = subprocess.run([BUILD / "election-agent", *args], env={**os.environ, **agent.environment()}, capture_output=True, text=True,
                                timeout=60, cwd=agent.directory)
        assert result.returncode == 78 and all(word in result.stderr for word in words) and "secret" not in result.stderr


def test_a_new_token_is_accepted_under_its_rule(agents, tmp_path):
    made = subprocess.run([BUILD / "election-agent", "--new-token", "candidate", "orders"], capture_output=True, text=True, check=True, timeout=30)
    (tmp_path / "tokens").write_text(made.stdout)
    agent = agents(AUTH_TOKENS_FILE=tmp_path / "tokens").start()
    header = {"authorization": f"Bearer {made.stderr.strip()}"}
    assert [agent.http("POST", f"/election/{kind}/a", TAKE, header)[0] for kind in ("orders", "bills")] == [200, 403]


def test_a_wrong_rule_makes_no_token():
    result = subprocess.run([BUILD / "election-agent", "--new-token", "root", "*"], capture_output=True, text=True, timeout=30)
    assert result.returncode == 78 and "observer, candidate or admin" in result.stderr and result.stdout == ""


def connections(agent, count, headers={}):
    """Connections within the limits. The agent may still count one that an earlier request has closed."""
    held = []

    def connect():
        connection = http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=60)
        connection.request("GET", "/status", headers=headers)
        response = connection.getresponse()
        if response.read() and not response.will_close:
            held.append(connection)
        return len(held) == count
    wait_for(connect, "room for the connections")
    return held


def test_who_finds_no_connection_left_is_told_which_limit_it_is(agents):
    agent = agents(LIMIT_CONNECTIONS=3).start()
    assert agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})[0] == 200
    held = connections(agent, 3)
    status, headers, body = agent.http("GET", "/election/job")
    assert (status, headers["connection"]) == (503, "close")
    assert json.loads(body)["message"] == "too many connections: limits.connections is reached"
    assert agent.http("GET", "/readyz")[0] == 200, "probes are answered"
    assert agent.json("PATCH", "/election/job", {"leader": "a", "term": 60000})[0] == 200, "and leaders go on"
    assert agent.metric("election_agent_limited_total", limit="limits.connections") >= 1

    path = b"/grpc.election_agent.v1.Election/GetLeader"
    client = h2.Connection(agent.grpc_port)
    client.send(h2.frame(h2.HEADERS, h2.END_HEADERS, 1, h2.request(path, b"POST", h2.GRPC)) + h2.frame(h2.DATA, h2.END_STREAM, 1, b"\0\0\0\0\5\x0a\3job"))
    assert client.until(lambda kind, *_: kind == h2.GOAWAY)[3].endswith(b"limits.connections is reached")
    client.close()
    pb, stubs = proto.load()
    with grpc.insecure_channel(agent.grpc_target) as channel, pytest.raises(grpc.RpcError) as error:
        stubs.ElectionStub(channel).GetLeader(pb.GetLeaderRequest(election="job"), timeout=20)
    assert error.value.code() == grpc.StatusCode.UNAVAILABLE and "limits.connections is reached" in error.value.details()
    for one in held:
        one.close()
    wait_for(lambda: agent.http("GET", "/election/job")[0] == 200, "room again")


def test_connections_count_for_the_caller_whose_token_they_show(agents, callers):
    agent = agents(AUTH_TOKENS_FILE=callers.path, LIMIT_CALLER_CONNECTIONS=2).start()
    held = [connection for name in ("looks", "worker") for connection in connections(agent, 2, callers.header(name))]
    status, _, body = ask(agent, callers, "looks", "GET", "/election/orders/a")
    assert status == 429 and "limits.caller_connections is reached" in body
    assert ask(agent, callers, "boss", "GET", "/election/orders/a")[0] == 404
    held[0].close()
    wait_for(lambda: ask(agent, callers, "looks", "GET", "/election/orders/a")[0] == 404, "room for another one")
    for connection in held:  # the agent's shutdown would wait for them
        connection.close()


def test_invented_elections_meet_a_limit_and_those_that_exist_go_on(agents):
    agent = agents(LIMIT_ELECTIONS=3).start()

    def campaign(election, candidate="a", **more):
        return agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": 60000, **more})

    assert [campaign(f"job-{i}")[0] for i in range(5)] == [200, 200, 200, 429, 429]
    assert "limits.elections is reached" in campaign("kind/other")[1]["message"]
    assert campaign("job-1")[1]["elected"] and not campaign("job-1", "b")[1]["elected"]
    assert agent.json("PATCH", "/election/job-2", {"leader": "a", "term": 60000})[0] == 200
    with Events(agent, "/election/job-0/hold", "-d", '{"candidate":"b","term":60000}') as heir:
        def told(action):
            return any(event["action"] == action for event in list(heir.told))

        wait_for(lambda: told("standing"), "an heir of an election that exists")
        assert agent.http("DELETE", "/election/job-0", {"leader": "a"})[0] == 200
        wait_for(lambda: told("elected"), "the heir to lead")
    assert agent.metric("election_agent_limited_total", limit="limits.elections") == 3
    assert agent.http("DELETE", "/election/job-1", {"leader": "a"})[0] == 200
    wait_for(lambda: campaign("job-9")[0] == 200, "room for another one")
