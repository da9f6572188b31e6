"""auth.tokens_file: who gets in, who may do what, and what happens when that changes."""
import base64
import http.client
import json
import os
import subprocess

import grpc
import pytest

from harness import h2, proto
from harness.agent import Agent, wait_for
from harness.events import Events
from harness.program import BUILD
from test_secure import SecureAgent, pki  # noqa: F401


def new_token(*rule):
    """(token, line), as the program makes them."""
    made = subprocess.run([BUILD / "election-agent", "--new-token", *rule], capture_output=True, text=True, check=True, timeout=30)
    return made.stderr.strip(), made.stdout


class Callers:
    """Tokens by name, and the file that lets them in."""

    def __init__(self, path, **rules):
        self.path = path
        self.tokens = {}
        self.lines = {}
        for name, rule in rules.items():
            self.tokens[name], self.lines[name] = new_token(*rule.split())
        self.write()

    def write(self, *left_out):
        fresh = self.path.with_suffix(".new")
        fresh.write_text("".join(line for name, line in self.lines.items() if name not in left_out) or "# nobody\n")
        fresh.rename(self.path)

    def header(self, name):
        return {"authorization": f"Bearer {self.tokens[name]}"} if name else {}


@pytest.fixture
def callers(tmp_path):
    return Callers(tmp_path / "tokens", looks="observer *", worker="candidate orders * as=worker-*", boss="admin *")


@pytest.fixture
def guarded(agents, callers):
    return agents(AUTH_TOKENS_FILE=callers.path, ADMIN_PORT=0).start()


TAKE = {"candidate": "worker-1", "term": 60000}


def ask(agent, callers, name, method, path, body=None):
    return agent.http(method, path, body, callers.header(name))


def test_without_a_token_only_probes_are_answered(guarded, callers):
    for path in ("/livez", "/readyz", "/", "/web/main.js"):
        assert guarded.http("GET", path)[0] == 200
    for path in ("/metrics", "/openapi.yaml", "/status", "/election/orders/a", "/elections/orders/events", "/nowhere"):
        status, headers, body = guarded.http("GET", path)
        assert status == 401 and "Bearer" in headers["www-authenticate"] and "token" in json.loads(body)["message"], path
    assert guarded.http("POST", "/election/orders/a", TAKE, {"authorization": "Bearer wrong"})[0] == 401
    assert ask(guarded, callers, "looks", "GET", "/metrics")[0] == 200
    basic = base64.b64encode(f"me:{callers.tokens['looks']}".encode()).decode()
    assert guarded.http("GET", "/status", None, {"authorization": f"Basic {basic}"})[0] == 200, "a browser's way"


def test_each_role_may_what_it_is_for(guarded, callers):
    def status(*args):
        return ask(guarded, callers, *args)[0]

    assert status("looks", "POST", "/election/orders/a", TAKE) == 403
    assert status("worker", "POST", "/election/orders/a", TAKE) == 200
    assert status("worker", "POST", "/election/bills/a", TAKE) == 403
    assert status("worker", "GET", "/election/bills/a") == 403
    assert status("looks", "GET", "/election/orders/a") == 200
    assert status("worker", "PUT", "/status", {"state": "active"}) == 403
    assert status("boss", "PUT", "/status", {"state": "active"}) == 200
    assert status("boss", "DELETE", "/election/orders/a", {"leader": "worker-1"}) == 200
    log = wait_for(lambda: events if len(events := [event for event in guarded.events() if event.get("part") == "audit"]) > 1 else None,
                   "two lines of the audit")
    assert [(event["method"], event["result"]) for event in log] == [("SetStatus", "ok"), ("Resign", "ok")]
    assert log[1]["election"] == "a" and log[1]["kind"] == "orders" and log[1]["caller"].startswith("token ")
    assert not any(token in line for line in guarded.log for token in callers.tokens.values())
    page = ask(guarded, callers, "boss", "GET", "/metrics")[2]
    assert 'election_agent_denied_total{agent="election-agent"} 4\n' in page


def test_grpc_says_the_same(guarded, callers):
    pb, stubs = proto.load()
    with grpc.insecure_channel(guarded.grpc_target) as channel:
        election = stubs.ElectionStub(channel)

        def code(call, name, request):
            try:
                call(request, timeout=20, metadata=list(callers.header(name).items()))
                return None
            except grpc.RpcError as error:
                return error.code()

        request = pb.CampaignRequest(kind="orders", election="a", candidate="worker-1", term=60000)
        assert code(election.Campaign, None, request) == grpc.StatusCode.UNAUTHENTICATED
        assert code(election.Campaign, "looks", request) == grpc.StatusCode.PERMISSION_DENIED
        assert code(election.Campaign, "worker", request) is None
        assert channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=20) == b"\x08\x01", "probes stay open"


def test_bound_to_its_name_a_candidate_leads_and_ends_nobody_else(agents, callers):
    agent = agents(AUTH_TOKENS_FILE=callers.path, AUTH_BIND_CANDIDATE="true").start()
    other = {"leader": "boss-1", "term": 60000}
    assert ask(agent, callers, "boss", "POST", "/election/orders/a", {"candidate": "boss-1", "term": 60000})[0] == 200
    for method in ("PATCH", "DELETE"):
        status, _, body = ask(agent, callers, "worker", method, "/election/orders/a", other)
        assert status == 403 and "leader: must be the caller's own name" in body
    assert ask(agent, callers, "worker", "POST", "/election/orders/b", {"candidate": "boss-1", "term": 60000})[0] == 403
    assert ask(agent, callers, "worker", "PUT", "/election/orders/a", {"leader": "worker-1", "term": 60000})[0] == 403
    assert ask(agent, callers, "worker", "POST", "/election/orders/b", TAKE)[0] == 200
    assert ask(agent, callers, "worker", "PUT", "/election/orders/b", {"leader": "worker-2", "from": "worker-1", "term": 60000})[0] == 200


def test_who_loses_its_token_loses_its_streams(guarded, callers):
    def watch(name):
        return Events(guarded, "/elections/orders/events", "-H", f"authorization: Bearer {callers.tokens[name]}")

    with watch("worker") as gone, watch("looks") as stays:
        wait_for(lambda: 'type="observe"} 2' in ask(guarded, callers, "boss", "GET", "/metrics")[2], "the streams to begin")
        callers.write("worker")
        wait_for(lambda: gone.process.poll() is not None, "the stream to end")
        assert ask(guarded, callers, "worker", "GET", "/election/orders/a")[0] == 401
        assert ask(guarded, callers, "boss", "POST", "/election/orders/a", TAKE)[0] == 200
        wait_for(lambda: "elected a worker-1" in stays.words(), "the others' events to go on")
    callers.path.write_text("broken\n")
    wait_for(lambda: any("cannot reload tokens file" in line and "tokens:1" in line for line in list(guarded.log)), "the complaint")
    assert ask(guarded, callers, "boss", "GET", "/status")[0] == 200


def test_a_certificate_is_a_caller_too(tmp_path, pki):  # noqa: F811
    rules = tmp_path / "tokens"
    rules.write_text("cert:worker-* candidate *\n")
    agent = SecureAgent(tmp_path / "agent", TLS_CERT=pki / "server.crt", TLS_KEY=pki / "server.key", TLS_CLIENT_CA=pki / "ca.crt",
                        TLS_CLIENT_OPTIONAL="true", AUTH_TOKENS_FILE=rules, AUTH_BIND_CANDIDATE="true")
    agent.pki = pki
    agent.start()
    try:
        def take(candidate, *cert):
            return agent.curl("/election/a", *cert, "-d", json.dumps({"candidate": candidate, "term": 60000}))[0]

        worker = ("--cert", pki / "worker.crt", "--key", pki / "worker.key")
        assert take("worker-1") == 401
        assert take("worker-1", "--cert", pki / "client.crt", "--key", pki / "client.key") == 401
        assert take("worker-2", *worker) == 403
        assert take("worker-1", *worker) == 200
    finally:
        agent.stop()


def test_our_own_clients_get_in(tmp_path, callers, pki):  # noqa: F811
    agent = SecureAgent(tmp_path / "agent", TLS_CERT=pki / "server.crt", TLS_KEY=pki / "server.key", AUTH_TOKENS_FILE=callers.path,
                        AUTH_BIND_CANDIDATE="true")
    agent.pki = pki
    agent.start()

    def electctl(name, *args):
        bearer = {"ELECTCTL_BEARER": callers.tokens[name]} if name else {}
        result = subprocess.run([BUILD / "electctl", "--kind=orders", *args], capture_output=True, text=True, timeout=60, env={
            "PATH": os.environ["PATH"], "ELECTCTL_HOST": f"https://localhost:{agent.http_port}", "ELECTCTL_TLS_CA": str(pki / "ca.crt"), **bearer})
        return result.returncode, result.stdout + result.stderr

    try:
        code, words = electctl("worker", "run", "--candidate=worker-1", "job", "--", "echo", "led")
        assert code == 0 and "led" in words, words
        assert electctl("worker", "elect", "campaign", "job", "somebody", "10s")[0] == 2
        assert electctl("looks", "elect", "leaders")[0] == 0
        assert "token" in electctl(None, "elect", "leaders")[1]
    finally:
        agent.stop()


@pytest.mark.parametrize("text, words", [(None, ["auth.tokens_file", "No such file"]), ("secret admin *\n", ["auth.tokens_file", ":1:", "SHA-256"])])
def test_a_file_that_is_wrong_ends_the_start(tmp_path, text, words):
    if text:
        (tmp_path / "tokens").write_text(text)
    agent = Agent(tmp_path / "agent", AUTH_TOKENS_FILE=tmp_path / "tokens")
    for args in (["--check-config"], []):
        result = subprocess.run([BUILD / "election-agent", *args], env={**os.environ, **agent.environment()}, capture_output=True, text=True,
                                timeout=60, cwd=agent.directory)
        assert result.returncode == 78 and all(word in result.stderr for word in words) and "secret" not in result.stderr


def test_a_wrong_rule_makes_no_token():
    result = subprocess.run([BUILD / "election-agent", "--new-token", "root", "*"], capture_output=True, text=True, timeout=30)
    assert result.returncode == 78 and "observer, candidate or admin" in result.stderr and result.stdout == ""


def test_a_caller_that_floods_meets_its_own_limit_and_costs_nobody_else_anything(agents, callers):
    agent = agents(AUTH_TOKENS_FILE=callers.path, LIMIT_CALLER_RATE=5, LIMIT_CALLER_STREAMS=1, LIMIT_ALL_STREAMS=2).start()
    assert ask(agent, callers, "worker", "POST", "/election/orders/a", TAKE)[0] == 200
    answers = [ask(agent, callers, "worker", "GET", "/election/orders/a") for _ in range(40)]
    refused = [json.loads(body)["message"] for status, _, body in answers if status == 429]
    assert refused and set(refused) == {"too many requests from one caller: limits.caller_rate is reached"}
    page = ask(agent, callers, "boss", "GET", "/metrics")[2]
    assert f'election_agent_limited_total{{agent="election-agent",limit="limits.caller_rate"}} {len(refused)}' in page
    assert ask(agent, callers, "worker", "PATCH", "/election/orders/a", {"leader": "worker-1", "term": 60000})[0] == 200, "a leader extends"
    assert ask(agent, callers, "looks", "GET", "/election/orders/a")[0] == 200, "others don't notice"

    def watch(name):
        return Events(agent, "/elections/orders/events", "-H", f"authorization: Bearer {callers.tokens[name]}")

    def events(name):
        return ask(agent, callers, name, "GET", "/elections/orders/events")

    with watch("boss"), watch("looks"):
        wait_for(lambda: 'type="observe"} 2' in ask(agent, callers, "boss", "GET", "/metrics")[2], "the streams to begin")
        assert "limits.caller_streams" in events("boss")[2]
        wait_for(lambda: "limits.all_streams" in events("worker")[2], "the other limit")
    wait_for(lambda: 'type="observe"} 0' in ask(agent, callers, "boss", "GET", "/metrics")[2], "the streams to end")
    with watch("boss") as stream:
        wait_for(lambda: 'type="observe"} 1' in ask(agent, callers, "boss", "GET", "/metrics")[2], "room for one again")
        assert stream.process.poll() is None


def connections(agent, count):
    """So many that stay, each with an answer."""
    held = []
    for _ in range(count):
        held.append(http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=20))
        held[-1].request("GET", "/livez")
        assert held[-1].getresponse().read()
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

    def connect(name):
        connection = http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=20)
        connection.request("GET", "/election/orders/a", headers=callers.header(name))
        answer = connection.getresponse()
        return connection, answer.status, answer.read()

    held = [connect(name) for name in ("looks", "looks", "worker", "worker", "boss")]
    assert [status for _, status, _ in held] == [404] * 5
    connection, status, body = connect("looks")
    connection.close()
    assert status == 429 and b"limits.caller_connections is reached" in body
    assert connect("boss")[1] == 404
    held[0][0].close()
    wait_for(lambda: connect("looks")[1] == 404, "room for another one")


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
