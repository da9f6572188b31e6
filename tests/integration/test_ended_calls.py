"""A call ends and its connection closes while its operation is still pending. The operation must then complete without the connection.

The sanitizer builds report any stale pointer. In other builds, the agent crashes or logs the address of a closed connection.
"""
import contextlib
import http.client
import random
import signal

import pytest
from google.protobuf import json_format

from harness import h2
from harness.agent import wait_for
from harness.callers import Callers
from harness.calls import METHODS, Client, pb
from harness.clock import advance_until
from harness.program import SEED
from harness.secure import pki, secure  # noqa: F401
from harness.streams import Link
from test_access import LONG, TABLE, request

PROTOCOLS = ["http1.1", "http2", "grpc"]


class RawCall:
    """A call on its own connection. Unlike a gRPC library, it leaves the deadline to the agent."""

    def __init__(self, agent, protocol, name, fields, headers, grpc_timeout):
        self.protocol, self.name, self.fields = protocol, name, fields
        method = METHODS[name]
        target, body = Client.route(method, fields)
        if protocol == "http1.1":
            self.connection = http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=60)
            self.connection.request(method.verb, target, body, headers)
            return
        verb, extra = method.verb, [(key.encode(), value.encode()) for key, value in headers.items()]
        data = h2.frame(h2.DATA, h2.END_STREAM, 1, (body or "").encode())
        if protocol == "grpc":
            verb, target = "POST", f"/{method.service}/{name}"
            extra += [*h2.GRPC, (b"grpc-timeout", grpc_timeout.encode())]
            message = json_format.ParseDict(fields, getattr(pb, method.request)()).SerializeToString()
            data = Link.data(1, message, last=not method.client_streams)
        self.connection = h2.Connection(agent.http_port, timeout=60)
        self.connection.send(h2.frame(h2.HEADERS, h2.END_HEADERS, 1, h2.request(target.encode(), verb.encode(), extra)) + data)

    def wait_for_end(self):
        if self.protocol == "http1.1":
            self.connection.getresponse().read()
        else:
            assert self.connection.until(lambda kind, flags, *_: kind in (h2.HEADERS, h2.DATA) and flags & h2.END_STREAM), self.name


class Scenario:
    """An agent and the calls of the caller "user". The seed decides the order in which calls start and connections close."""

    def __init__(self, make_agent, directory, cleanup):
        self.make_agent, self.cleanup = make_agent, cleanup
        self.callers = Callers(directory / "tokens", root="admin *", user="admin *")
        self.random = random.Random(SEED)
        self.calls = []

    def start_agent(self, **settings):
        self.agent = self.make_agent(AUTH_TOKENS_FILE=self.callers.path, **settings).start()
        self.root = self.cleanup.enter_context(Client(self.agent, "http1.1", self.callers.header("root")))
        return self.agent

    def total(self, *metrics):
        page = self.agent.http("GET", "/metrics", None, self.callers.header("root"))[2]
        return sum(int(line.split()[-1]) for line in page.splitlines() if line.startswith(tuple(f"election_agent_{name}{{" for name in metrics)))

    def pending(self):
        return self.total("requests_in_flight", "streams")

    def start_calls(self, calls, grpc_timeout):
        for protocol, name, fields in self.random.sample(calls, len(calls)):
            self.calls.append(RawCall(self.agent, protocol, name, fields, self.callers.header("user"), grpc_timeout))
            self.cleanup.callback(self.calls[-1].connection.close)

    def revoke(self):
        self.callers.write("user")
        self.agent.signal(signal.SIGHUP)

    def close_connections(self, ended):
        """First waits for the agent to end the calls that `ended` selects."""
        for call in self.random.sample(self.calls, len(self.calls)):
            if ended(call):
                call.wait_for_end()
            call.connection.close()

    def reuse_connection_memory(self):
        """New connections take the memory of some closed ones, so that a stale pointer finds another client."""
        advance_until(lambda: self.total("connections") <= 2, "the agent to close all connections but those of root")
        for _ in range(self.random.randrange(len(self.calls))):
            self.cleanup.callback(h2.Connection(self.agent.http_port).close)


@pytest.fixture
def scenario(agents, tmp_path):
    with contextlib.ExitStack() as cleanup:
        yield Scenario(agents, tmp_path, cleanup)


def changes(agent, method):
    return [event for event in agent.events() if event["message"] == "leader changed" and event.get("method") == method]


# The calls that the agent ends for each cause. The client closes the others while they are open.
ENDED = {
    "deadline": lambda call: call.protocol == "grpc",
    "disconnect": lambda call: False,
    "revocation": lambda call: True,
    "standby": lambda call: call.name == "Assign",
    "shutdown": lambda call: call.name != "Hold",  # a leader gets time to move to another agent
}


@pytest.mark.parametrize("cause", ENDED)
def test_calls_that_wait_for_another_candidate(scenario, clock, cause):
    agent, root = scenario.start_agent(DRIVER="memory"), scenario.root
    calls, led = [], []
    for protocol in PROTOCOLS:
        candidate = {"candidate": "new", "term": LONG}
        for name, fields in [("Campaign", {**candidate, "wait": LONG}), ("Handover", {"leader": "new", "term": LONG, "drain": LONG}),
                             ("Hold", candidate), ("Observe", {})]:
            led.append({"kind": "default", "election": f"{protocol}-{name}"})
            assert root.call("Campaign", **led[-1], candidate="old", term=LONG).responses[0]["elected"]
            calls.append((protocol, name, led[-1] | fields))
        calls.append((protocol, "Hold", {"kind": "default", "election": f"{protocol}-vacant", **candidate}))
        member = {"kind": "default", "group": protocol, "member": "first", "shards": 2, "term": LONG}
        joined = root.call("Assign", **member).responses[0]
        calls.append((protocol, "Assign", {**member, "wait": LONG // 3, **{field: joined[field] for field in ("slot", "token", "version")}}))
    scenario.start_calls(calls, grpc_timeout="60S")
    wait_for(lambda: scenario.pending() == len(calls), "every call to wait")

    if cause == "deadline":
        clock.jump(60)
    elif cause == "revocation":
        scenario.revoke()
    elif cause == "standby":
        assert root.call("SetStatus", state="standby").first() == "OK"
    elif cause == "shutdown":
        agent.signal(signal.SIGTERM)
    scenario.close_connections(ENDED[cause])
    if cause == "shutdown":
        clock.wait_for(lambda: not agent.running(), "the agent to exit")  # the fixture checks its exit status
        return

    scenario.reuse_connection_memory()
    root.connection.close()  # it may have timed out while the clock jumped
    assert root.call("SetStatus", state="active").first() == "OK"
    for election in led:
        assert root.call("Resign", **election, leader="old").first() == "OK"
    for protocol in PROTOCOLS:
        assert root.call("Assign", kind="default", group=protocol, member="second", shards=2, term=LONG).responses[0]["assigned"]
    clock.wait_for(lambda: scenario.pending() == 0 and len(changes(agent, "Handover")) == len(PROTOCOLS), "the handovers to complete")
    assert [change["client"] for change in changes(agent, "Handover")] == [""] * len(PROTOCOLS)
    for protocol in PROTOCOLS:
        for name in ("Campaign", "Hold"):
            assert root.call("GetLeader", kind="default", election=f"{protocol}-{name}").first() == "NOT_FOUND", "an ended call was elected"


@pytest.mark.parametrize("cause", ["deadline", "revocation", "shutdown"])  # standby would need the store
def test_calls_that_wait_for_the_store(scenario, redis, clock, cause):
    """Each cause leaves some calls open, and their clients disconnect."""
    agent = scenario.start_agent(DRIVER="redis", REDIS_URLS=redis.url, REDIS_OPERATION_TIMEOUT="60s")
    keys = [key for key, row in TABLE.items() if row.rate and key not in ("Beat", "GetPods", "ListFencingTokens")]  # Beat waits for only 250 ms
    calls = []
    for protocol in PROTOCOLS:
        for number, key in enumerate(keys):
            name, fields = request(key, election=f"{protocol}-{number}", group=f"{protocol}-{number}", token="0", **{"from": None})
            calls.append((protocol, name, fields | ({"wait": fields["term"] // 3} if "wait" in fields else {})))
    redis.pause()
    scenario.start_calls(calls, grpc_timeout="20S")
    wait_for(lambda: scenario.pending() == len(calls), "every call to wait")

    if cause == "deadline":
        clock.jump(20)
    elif cause == "revocation":
        scenario.revoke()
    elif cause == "shutdown":
        agent.signal(signal.SIGTERM)
    ended = {"deadline": ENDED["deadline"], "revocation": lambda call: call.name in ("Handover", "Hold", "Observe") or "wait" in call.fields}
    scenario.close_connections(ended.get(cause, ENDED["disconnect"]))
    if cause != "shutdown":
        scenario.reuse_connection_memory()
    redis.go_on()
    if cause != "shutdown":
        clock.wait_for(lambda: scenario.pending() == 0, "the operations to complete")
        scenario.cleanup.close()  # open connections would delay the shutdown
        agent.stop()  # writes the remaining log lines
        assert {change["client"] for method in METHODS for change in changes(agent, method)} == {""}


def test_a_handover_is_logged_with_the_certificate_of_a_closed_connection(secure, pki, clock):  # noqa: F811
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt", DRIVER="memory").start()
    job = {"kind": "default", "election": "job"}
    with Client(agent, "http1.1", certificate="worker") as client:
        leader = client.start("Hold", **job, candidate="old", term=LONG).wait("elected")
        handover = client.start("Handover", **job, leader="new", term=LONG, drain=LONG)
        leader.wait("drain")
        handover.close()
        clock.advance(1)
        assert client.call("Resign", **job, leader="old").first() == "OK"
        [change] = clock.wait_for(lambda: changes(agent, "Handover"), "the handover to complete")
    assert (change["caller"], change["client"]) == ("worker-1", "")
