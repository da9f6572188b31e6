"""Every access rule on every method, over gRPC and HTTP. A new method needs a row in TABLE, and a new rule a column and a test."""
import base64
import contextlib
import dataclasses
import http.client
import json
import signal

import grpc
import pytest

from harness.agent import free_port, wait_for
from harness.callers import Callers
from harness.calls import METHODS, MODEL, Client, api_model, example_fields, field_names
from harness.events import Events
from harness.secure import pki, secure  # noqa: F401

ROLES = ["observer", "candidate", "admin"]  # each includes those before it
# The elections that a caller's rule must match. Requests name the kind "orders", and the election "job-1", the group "job-1"
# or the prefix "job-".
ELECTION, SLOTS, PREFIX, KIND, EVERYTHING, NOTHING = "election", "slots", "prefix", "kind", "everything", "nothing"
NAME_FIELDS = {"candidate", "leader", "from", "member"}
LONG = 600000


@dataclasses.dataclass(frozen=True)
class Row:
    role: str
    scope: str
    bound: str | None = None  # the field that auth.bind_candidate restricts
    rate: str | None = "requests"  # its budget under limits.rate and limits.caller_rate
    stream: bool = False  # counts toward limits.caller_streams and limits.all_streams
    creates: bool = False  # limits.elections applies
    spare: bool = False  # is served on a connection over the limit
    fields: dict = dataclasses.field(default_factory=dict)  # changes to the reference's example; None omits a field


# The first word is the method. Deliberately not derived from methods.def.
TABLE = {
    "Campaign": Row("candidate", ELECTION, "candidate", creates=True),
    "Campaign that waits": Row("candidate", ELECTION, "candidate", creates=True, stream=True, fields={"wait": 1}),
    "ExtendElectedTerm": Row("candidate", ELECTION, "leader", rate="renewals", spare=True),
    "Resign": Row("candidate", ELECTION, "leader", spare=True),
    "Handover": Row("candidate", ELECTION, "from", creates=True),
    "Hold": Row("candidate", ELECTION, "candidate", creates=True, stream=True),
    "Beat": Row("candidate", ELECTION, "candidate"),
    "SetCheckpoint": Row("candidate", ELECTION, "leader"),
    "Assign": Row("candidate", SLOTS, "member", creates=True, fields={"wait": None}),
    "Assign that waits": Row("candidate", SLOTS, "member", creates=True, stream=True, fields={"wait": 1}),
    "SetElectionOptions": Row("admin", ELECTION, creates=True),
    "DeleteCheckpoint": Row("admin", ELECTION),
    "GetLeader": Row("observer", ELECTION),
    "GetElection": Row("observer", ELECTION),
    "GetCheckpoint": Row("observer", ELECTION),
    "ListLeaders": Row("observer", KIND),
    "Observe": Row("observer", ELECTION, stream=True),
    "Observe a prefix": Row("observer", PREFIX, stream=True, fields={"election": None, "prefix": "job-"}),
    "Observe a kind": Row("observer", KIND, stream=True, fields={"election": None}),
    "Observe all kinds": Row("observer", NOTHING, stream=True, fields={"election": None, "kind": "*"}),  # the events are filtered
    "ListJobs": Row("observer", NOTHING),  # the list is filtered
    "ListCheckpoints": Row("observer", NOTHING),  # the list is filtered
    "ListFencingTokens": Row("observer", NOTHING),  # the list is filtered
    "GetPods": Row("observer", NOTHING),
    "GetStatus": Row("observer", NOTHING, rate=None, spare=True),
    "SetStatus": Row("admin", EVERYTHING, rate=None, spare=True, fields={"state": "active"}),
}
# Everything else that the agent serves, and whether it is public. The others need any known caller.
PAGES = {"/livez": True, "/readyz": True, "/": True, "/web/{file}": True, "/metrics": False, "/openapi.yaml": False}
STANDARD_SERVICES = {
    "/grpc.health.v1.Health/Check": True,
    "/grpc.health.v1.Health/Watch": True,
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": False,
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": False,
}

# The kind and election patterns of a rule, and the scopes that they match.
PATTERNS = {
    "*": {ELECTION, SLOTS, PREFIX, KIND, EVERYTHING},
    "orders": {ELECTION, SLOTS, PREFIX, KIND},
    "ord* *": {ELECTION, SLOTS, PREFIX, KIND},
    "* job-*": {ELECTION, SLOTS, PREFIX},
    "orders job-1": {ELECTION},
    "orders *-1": {ELECTION},
    "orders job-1.*": {SLOTS},
    "orders job-1.member-0": set(),
    "orders job-": set(),
    "orders Job-*": set(),
    "order": set(),
    "Orders": set(),
    "default": set(),
}
SERVED = {"OK", "NOT_FOUND", "HELD", "NOT_ENABLED"}  # results of the method itself

each_protocol = pytest.mark.parametrize("protocol", ["http1.1", "grpc"])
one_protocol = pytest.mark.parametrize("protocol", ["http1.1"])  # for the matching of rules, which sees only decoded requests


def method_of(key):
    return key.split()[0]


def request(key, **changes):
    """The method and the fields of a row. Of `changes`, only those apply that the request has, and that the row does not set."""
    name = method_of(key)
    changes = {field: value for field, value in {"kind": "orders", "election": "job-1", "group": "job-1", **changes}.items() if field in field_names(name)}
    fields = example_fields(name) | changes | TABLE[key].fields
    return name, {field: value for field, value in fields.items() if value is not None}


def outcome(call):
    """"served", the limit that was reached, or the error code."""
    if call.first() in SERVED:
        return "served"
    return call.message.removesuffix(" is reached").rpartition(" ")[2] if call.message.endswith(" is reached") else call.code


def outcomes(client, keys=TABLE, **changes):
    return {key: outcome(client.call(name, **fields)) for key in keys for name, fields in [request(key, **changes)]}


def expect(served, otherwise="DENIED"):
    return {key: "served" if served(row) else otherwise for key, row in TABLE.items()}


def includes(role, other):
    return ROLES.index(role) >= ROLES.index(other)


class Site:
    """An agent with a tokens file. It always has the caller "root"."""

    def __init__(self, make_agent, directory, cleanup, rules, settings):
        self.callers = Callers(directory / "tokens", root="admin *", **rules)
        self.agent = make_agent(AUTH_TOKENS_FILE=self.callers.path, EMBEDDED_PATH=":memory:", **settings).start()
        self.cleanup = cleanup

    def client(self, protocol, caller=None, headers=None, **options):
        return self.cleanup.enter_context(Client(self.agent, protocol, self.callers.header(caller) | (headers or {}), **options))

    def root(self, verb, path, body=None):
        return json.loads(self.agent.http(verb, path, body, self.callers.header("root"))[2])

    def metric(self, name, label=""):
        page = self.agent.http("GET", "/metrics", None, self.callers.header("root"))[2]
        return next(float(line.split()[-1]) for line in page.splitlines() if line.startswith(name + "{") and label in line)


@pytest.fixture
def site(agents, secure, tmp_path):  # noqa: F811
    with contextlib.ExitStack() as cleanup:
        yield lambda rules={}, **settings: Site(secure if "TLS_CLIENT_CA" in settings else agents, tmp_path, cleanup, rules, settings)


def test_every_method_and_page_has_a_row():
    assert set(map(method_of, TABLE)) == METHODS.keys()
    assert PAGES.keys() == {page.path for page in MODEL.pages}
    declared = [row[1:3] for row in api_model.rows("src/api/methods.def", "METHOD") if row[2] not in METHODS]
    declared += [row[:2] for row in api_model.rows("src/api/methods.def", "STREAM")]
    assert STANDARD_SERVICES.keys() == {f"/{service}/{name}" for service, name in declared}
    for key, row in TABLE.items():
        assert (row.bound in NAME_FIELDS) == (row.role == "candidate"), key


# Authentication

@each_protocol
@pytest.mark.repetition(quick="grpc")
def test_authentication(site, protocol):
    site = site()
    token = site.callers.tokens["root"]
    digest = site.callers.lines["root"].split()[0]
    for value in [None, "Bearer unknown", f"Bearer {digest}", f"Bearer {token[:-1]}", token]:
        client = site.client(protocol, headers=value and {"authorization": value})
        assert outcomes(client) == dict.fromkeys(TABLE, "UNAUTHENTICATED"), value
    basic = "Basic " + base64.b64encode(f"anyone:{token}".encode()).decode()
    assert outcomes(site.client(protocol, headers={"authorization": basic})) == dict.fromkeys(TABLE, "served")


def test_only_probes_and_static_files_are_public(site):
    site = site({"known": "observer other"})
    with grpc.insecure_channel(site.agent.grpc_target) as channel:
        for caller in (None, "known"):
            header = site.callers.header(caller)
            for path, public in PAGES.items():
                assert site.agent.http("GET", path.format(file="main.js"), None, header)[0] == (200 if public or caller else 401), (path, caller)
            for path, public in STANDARD_SERVICES.items():
                list_services = b"\x3a\x01*" if "reflection" in path else b""
                stream = channel.stream_stream(path)(iter([list_services]), metadata=list(header.items()), timeout=60)
                with contextlib.nullcontext() if public or caller else pytest.raises(grpc.RpcError, match="UNAUTHENTICATED"):
                    assert next(stream)
                stream.cancel()
    status, headers, _ = site.agent.http("GET", "/nowhere")
    assert status == 401 and "Bearer" in headers["www-authenticate"]


@each_protocol
@pytest.mark.repetition(quick="grpc")
def test_client_certificates(site, pki, protocol):  # noqa: F811
    site = site(TLS_CLIENT_CA=pki / "ca.crt", TLS_CLIENT_OPTIONAL="true", AUTH_BIND_CANDIDATE="true")
    site.agent.stop()
    site.callers.path.write_text("cert:worker-* candidate orders\n")
    site.agent.start()
    for certificate in (None, "client"):
        assert outcomes(site.client(protocol, certificate=certificate)) == dict.fromkeys(TABLE, "UNAUTHENTICATED"), certificate
    worker = site.client(protocol, certificate="worker")
    assert outcomes(worker, **dict.fromkeys(NAME_FIELDS, "worker-1")) == expect(lambda row: row.role != "admin")
    assert outcomes(worker, **dict.fromkeys(NAME_FIELDS, "worker-2")) == expect(lambda row: row.role == "observer")


# Authorization

@pytest.mark.parametrize("protocol", ["http1.1", "grpc", pytest.param("http2", marks=pytest.mark.thorough)])
def test_roles(site, protocol):
    site = site({role: f"{role} *" for role in ROLES})
    for role in ROLES:
        assert outcomes(site.client(protocol, role)) == expect(lambda row: includes(role, row.role)), role
    assert site.metric("election_agent_denied_total") == sum(not includes(role, row.role) for role in ROLES for row in TABLE.values())


def test_head_of_an_event_stream_is_authorized_like_get(site):
    site = site({"reader": "observer orders", "other": "observer billing"})
    for path in ("/election/orders/job-1/events", "/elections/orders/events"):
        for caller, status in ((None, 401), ("other", 403), ("reader", 200)):
            assert site.agent.http("HEAD", path, None, site.callers.header(caller))[0] == status, (path, caller)
        assert site.agent.http("GET", path, None, site.callers.header("other"))[0] == 403, path


@one_protocol
@pytest.mark.repetition
def test_kind_and_election_patterns(site, protocol):
    site = site({patterns: f"admin {patterns}" for patterns in PATTERNS})
    for patterns, scopes in PATTERNS.items():
        assert outcomes(site.client(protocol, patterns)) == expect(lambda row: row.scope in {NOTHING, *scopes}), patterns


@each_protocol
def test_a_request_without_a_kind_needs_the_kind_default(site, protocol):
    site = site({"default": "admin default", "orders": "admin orders"})
    keys = [key for key, row in TABLE.items() if row.scope not in (NOTHING, EVERYTHING)]
    if protocol != "grpc":  # only the short paths omit the kind
        keys = [key for key in keys if any("{kind}" not in path for path in METHODS[method_of(key)].paths)]
    assert outcomes(site.client(protocol, "default"), keys, kind=None) == dict.fromkeys(keys, "served")
    assert outcomes(site.client(protocol, "orders"), keys, kind=None) == dict.fromkeys(keys, "DENIED")


@one_protocol
def test_one_rule_must_grant_the_whole_request(site, protocol):
    """The role, the patterns and the name of different rules are not combined."""
    rules = ["observer *", "admin other", "admin orders other", "candidate other as=*", "candidate orders as=other"]
    site = site({"partial": "\n".join(rules), "whole": "\n".join([*rules, "candidate orders as=node-1", *rules])}, AUTH_BIND_CANDIDATE="true")
    names = dict.fromkeys(NAME_FIELDS, "node-1")
    assert outcomes(site.client(protocol, "partial"), **names) == expect(lambda row: row.role == "observer")
    assert outcomes(site.client(protocol, "whole"), **names) == expect(lambda row: row.role != "admin")


@pytest.mark.parametrize("protocol, bind", [("http1.1", True), ("grpc", True), ("http1.1", False)])
@pytest.mark.repetition(quick="grpc")
def test_bind_candidate(site, protocol, bind):
    site = site({"named": "candidate * as=own-*", "unnamed": "candidate *", "admin": "admin * as=own-*"}, AUTH_BIND_CANDIDATE=str(bind).lower())
    named = site.client(protocol, "named")
    as_another = expect(lambda row: row.role == "observer" or (row.role == "candidate" and not bind))
    for field in sorted(NAME_FIELDS):
        only_own = dict.fromkeys(NAME_FIELDS, "other") | {field: "own-1"}
        assert outcomes(named, **only_own) == as_another | {key: "served" for key, row in TABLE.items() if row.bound == field}, field
    assert outcomes(site.client(protocol, "unnamed")) == as_another
    assert outcomes(site.client(protocol, "admin")) == dict.fromkeys(TABLE, "served")
    for key, row in TABLE.items():
        if row.bound and bind:
            name, fields = request(key, **dict.fromkeys(NAME_FIELDS, "own-1") | {row.bound: None})
            assert f"{row.bound}: must be the caller's own name" in named.call(name, **fields).message, key


@each_protocol
def test_a_rejected_request_changes_nothing(site, protocol):
    site = site({"role": "observer *", "kind": "admin other", "name": "candidate * as=other"}, AUTH_BIND_CANDIDATE="true")
    token = site.root("POST", "/election/orders/job-1", {"candidate": "node-1", "term": LONG})["token"]

    def state():
        info = site.root("GET", "/elections/orders/job-1")
        del info["expires_in"]
        return info, *(site.root("GET", path) for path in ("/elections/orders/job-1/checkpoint", "/elections/orders", "/jobs")), site.root("GET", "/status")["state"]

    before = state()
    for caller in (None, "role", "kind", "name"):
        client = site.client(protocol, caller)
        for key, row in TABLE.items():
            if row.role != "observer":
                name, fields = request(key, token=token)
                assert client.call(name, **fields | ({"state": "standby"} if "state" in fields else {})).code in ("DENIED", "UNAUTHENTICATED")
    assert state() == before


@each_protocol
@pytest.mark.repetition(quick="grpc")
def test_changes_by_admins_are_audited(site, protocol):
    site = site({"candidate": "candidate *", "other": "admin other"})
    for caller in ("candidate", "other", "root"):
        with site.client(protocol, caller) as client:
            outcomes(client, **dict.fromkeys(NAME_FIELDS, "node-1"))
    site.agent.stop()
    lines = [line for line in site.agent.events() if line.get("part") == "audit"]
    named = {ELECTION: ("orders", "job-1"), SLOTS: ("orders", "job-1.member-*"), EVERYTHING: ("*", "*")}
    assert sorted((line["method"], line["kind"], line["election"], line["candidate"]) for line in lines) == sorted(
        (method_of(key), *named[row.scope], "node-1" if row.bound else "") for key, row in TABLE.items() if row.role != "observer")
    results = {line["method"]: line["result"] for line in lines}
    assert results["SetStatus"] == "ok" != results["SetCheckpoint"]  # the example's fencing token is not the lease's
    assert {line["caller"] for line in lines} == {"token " + site.callers.lines["root"][:8]}
    assert not any(token in site.agent.output for token in site.callers.tokens.values())


def test_cross_origin_requests_can_only_read(site):
    client = site().client("http1.1", "root", {"origin": "https://other.example", "sec-fetch-site": "cross-site"})
    assert outcomes(client) == expect(lambda row: row.role == "observer")


def test_the_admin_port_only_reads_and_applies_the_same_rules(site):
    port = free_port()
    site = site({"other": "observer other"}, ADMIN_PORT=port)
    reads = [key for key, row in TABLE.items() if row.role == "observer"]
    assert outcomes(site.client("http1.1", port=port)) == dict.fromkeys(TABLE, "UNAUTHENTICATED")
    assert outcomes(site.client("http1.1", "other", port=port), reads) == {key: "served" if TABLE[key].scope == NOTHING else "DENIED" for key in reads}
    for key, result in outcomes(site.client("http1.1", "root", port=port)).items():
        assert result in (["served"] if key in reads else ["BAD_METHOD", "UNKNOWN_METHOD"]), key


@pytest.mark.parametrize("scheme", ["https", "http"])
def test_the_admin_port_requires_a_client_certificate_for_api_calls(secure, pki, scheme):  # noqa: F811
    port = free_port()
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt", ADMIN_PORT=port, ADMIN_TLS=str(scheme == "https").lower()).start()
    assert [agent.curl(path, port=port, scheme=scheme)[0] for path in ("/readyz", "/metrics")] == [200, 200]
    with Client(agent, "http1.1", port=port) as client:
        client.tls = client.tls if scheme == "https" else None
        assert outcomes(client) == dict.fromkeys(TABLE, "UNAUTHENTICATED")
    if scheme == "https":
        with Client(agent, "http1.1", certificate="worker", port=port) as client:
            assert outcomes(client, ["ListLeaders"]) == {"ListLeaders": "served"}


# Limits

@each_protocol
@pytest.mark.parametrize("limit", ["rate", "caller_rate"])
def test_rate_limits(site, protocol, limit):
    site = site({"other": "admin *"}, **{f"LIMIT_{limit.upper()}": 1})
    rejected = set()

    def burst(keys):
        """A rejection by limits.caller_rate is delayed, so the calls run side by side."""
        calls = [(key, site.client(protocol, "root").start(name, **fields)) for key in keys for name, fields in [request(key)]]
        results = [(key, outcome(call)) for key, call in calls]
        assert {result for _, result in results} <= {"served", f"limits.{limit}"}, {call.message for _, call in calls}
        rejected.update(key for key, result in results if result != "served")
        return rejected

    renewals = {key for key, row in TABLE.items() if row.rate == "renewals"}
    limited = {key for key, row in TABLE.items() if row.rate}
    wait_for(lambda: burst(["GetLeader", *(TABLE.keys() - rejected - renewals)]) >= limited - renewals, "each method to be rejected")
    assert not burst(["GetLeader", "GetLeader", min(renewals)]) & renewals, "renewals have their own budget"
    if limit == "caller_rate":
        assert outcomes(site.client(protocol, "other"), ["GetLeader"]) == {"GetLeader": "served"}
    wait_for(lambda: burst([*renewals] * 2) >= renewals, "renewals to be rejected")
    assert rejected == limited
    assert site.metric("election_agent_limited_total", f'limit="limits.{limit}"') >= len(limited)


@each_protocol
@pytest.mark.parametrize("limit", ["caller_streams", "all_streams"])
def test_stream_limits(site, protocol, limit):
    site = site({"other": "admin *"}, **{f"LIMIT_{limit.upper()}": 1})
    client = site.client(protocol, "root")
    held = client.start("Observe", kind="orders").wait("complete")
    assert outcomes(client, ["Campaign that waits"]) == {"Campaign that waits": f"limits.{limit}"}
    reserve = {"Campaign that waits": "served"} if limit == "all_streams" else {}  # the row "Campaign" elects this candidate
    assert outcomes(client) == expect(lambda row: not row.stream, f"limits.{limit}") | reserve
    assert outcomes(site.client(protocol, "other"), ["Observe"]) == {"Observe": "served" if limit == "caller_streams" else "limits.all_streams"}
    held.close()
    for key in [key for key, row in TABLE.items() if row.stream] + ["Observe"]:
        wait_for(lambda: outcomes(client, [key]) == {key: "served"}, f"the stream before {key} to be released")


@each_protocol
def test_the_election_limit(site, protocol):
    site = site(LIMIT_ELECTIONS=1)
    assert site.root("POST", "/election/orders/led", {"candidate": "leader", "term": LONG})["elected"]
    client = site.client(protocol, "root")
    assert outcomes(client) == expect(lambda row: not row.creates, "limits.elections")
    keys = [key for key, row in TABLE.items() if row.scope == ELECTION]
    assert outcomes(client, keys, election="led") == dict.fromkeys(keys, "served")


@each_protocol
@pytest.mark.parametrize("limit", ["connections", "caller_connections"])
def test_connection_limits(site, protocol, limit):
    site = site(**{f"LIMIT_{limit.upper()}": 1})

    def occupy():
        """Fails while the agent still counts an earlier connection."""
        connection = site.cleanup.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", site.agent.http_port, timeout=60)))
        connection.request("GET", "/status", headers=site.callers.header("root"))
        return not connection.getresponse().will_close

    wait_for(occupy, "a connection within the limit")
    clients = {key: site.client(protocol, "root") for key in TABLE}  # each gets one request
    calls = {key: clients[key].start(name, **fields) for key in TABLE for name, fields in [request(key)]}
    assert {key: outcome(call) for key, call in calls.items()} == expect(lambda row: row.spare, f"limits.{limit}")


# Long-lived calls

def open_long_calls(site, protocol, term):
    """One of each long-lived call, by the caller "candidate". All but the handover are about the election named after the protocol."""
    client = site.client(protocol, "candidate")

    def start(name, election=protocol, **fields):
        return client.start(name, kind="default", election=election, **fields)

    def candidates():
        return {candidate["name"] for candidate in site.root("GET", f"/elections/default/{protocol}")["candidates"]}

    calls = {
        "leader": start("Hold", candidate="leader", term=term).wait("elected"),
        "follower": start("Hold", candidate="follower", term=LONG).wait("standing"),
        "waiter": start("Campaign", candidate="waiter", term=LONG, wait=LONG),
        "observer": start("Observe").wait("leads"),
    }
    wait_for(lambda: "waiter" in candidates(), "the campaign to wait")
    member = {"kind": "default", "group": protocol, "member": "member", "shards": 1, "term": LONG}
    joined = client.call("Assign", **member).responses[0]
    waiting = site.metric("election_agent_requests_in_flight", 'action="assign"')
    calls["member"] = client.start("Assign", **member, wait=LONG // 3, **{field: joined[field] for field in ("slot", "token", "version")})
    wait_for(lambda: site.metric("election_agent_requests_in_flight", 'action="assign"') > waiting, "the member to wait")
    draining = site.client("grpc", "root").start("Hold", election=protocol + "-drain", candidate="old", term=term).wait("elected")
    calls["handover"] = start("Handover", protocol + "-drain", leader="new", term=LONG, drain=term, **{"from": "old"})
    draining.wait("drain")
    assert {call.name for call in calls.values()} >= {method_of(key) for key, row in TABLE.items() if row.stream}
    return calls


@pytest.mark.parametrize("rule, may_observe", [(None, False), ("observer default", True),
                                               ("candidate default other as=*", False), ("candidate default as=other", True)])
def test_revocation_ends_long_lived_calls(site, rule, may_observe):
    site = site({"candidate": "candidate default as=*"}, AUTH_BIND_CANDIDATE="true", THREADS=2)
    protocols = ["http1.1", "grpc"] + ([] if rule else ["http2"])
    opened = {protocol: open_long_calls(site, protocol, LONG) for protocol in protocols}

    def hold(protocol, caller, suffix, **fields):
        return site.client(protocol, caller).start("Hold", kind="default", election=protocol + suffix, candidate="a", term=LONG, **fields).wait("elected")

    for protocol, calls in opened.items():
        calls["fast"] = hold(protocol, "candidate", "-fast", fast_release=True)
    others = [hold(protocol, "root", "-other") for protocol in protocols]
    site.callers.lines["candidate"] = site.callers.lines["candidate"].replace("candidate default as=*", rule) if rule else ""
    site.callers.write()
    if rule:  # otherwise the agent has to notice the change, which takes a second
        site.agent.signal(signal.SIGHUP)
    for protocol, calls in opened.items():
        observer = calls.pop("observer") if may_observe else None
        assert {name: one.end() for name, one in calls.items()} == dict.fromkeys(calls, "DENIED" if rule else "UNAUTHENTICATED"), protocol
        path = f"/election/{protocol}"
        assert site.root("GET", path)["leader"] == "leader", "the lease deadline is honored"
        assert site.root("GET", path + "-fast")["leader"] == "a"
        assert site.root("GET", path + "-drain")["leader"] == "old"
        assert site.root("DELETE", path, {"leader": "leader"}) == {}
        assert site.root("POST", path, {"candidate": "next", "term": LONG, "wait": 30000})["elected"], "revoked waiters left the queue"
        if observer:
            observer.wait("elected")
    assert all(one.code is None and "lost" not in one.actions() for one in others)


def test_standby_stops_long_lived_calls_from_leading(site, clock):
    site = site({"candidate": "candidate default"}, THREADS=2)
    opened = {protocol: open_long_calls(site, protocol, 30000) for protocol in ("http1.1", "grpc")}
    assert site.root("PUT", "/status", {"state": "standby"}) == {}
    clock.advance(35)
    for protocol, calls in opened.items():
        assert calls["member"].end() != "OK"
        calls["leader"].wait("lost")
        calls["observer"].wait("expired")
        clock.wait_for(lambda: calls["handover"].code, "the handover to end")
        assert site.root("GET", f"/election/{protocol}")["leader"] == ""
        assert site.root("GET", f"/election/{protocol}-drain")["leader"] != "new"
        assert "elected" not in calls["follower"].actions() + calls["observer"].actions()
        assert not any(response.get("elected") for response in calls["waiter"].responses)
    assert (opened["grpc"]["leader"].end(), opened["grpc"]["follower"].end()) == ("LEAVING", "LEAVING")
    assert site.root("PUT", "/status", {"state": "active"}) == {}
    site.client("grpc", "candidate").start("Hold", election="grpc", candidate="follower", term=LONG)
    clock.advance(2)
    for calls in opened.values():
        calls["observer"].wait("elected")


# Details of single rules

def test_observing_all_kinds_shows_only_permitted_elections(site):
    site = site({"observer": "observer default"}, THREADS=2)
    guarded, root, callers = site.agent, site.root, site.callers

    def elect(name):
        for kind in ("other", "default"):
            assert root("POST", f"/election/{kind}/{kind}-{name}", {"candidate": "a", "term": 60000})["elected"]

    def watch(query=""):
        return Events(guarded, "/elections/*/events" + query, "-H", f"authorization: Bearer {callers.tokens['observer']}")

    elect(1)
    with watch() as events:
        events.wait("leads default-1 a", "complete")
        elect(2)
        seen = events.wait("leads default-1 a", "complete", "elected default-2 a").words()
        with watch("?last_event_id=" + events.ids[1]) as resumed:
            resumed.wait("elected default-2 a")
        callers.lines["observer"] = callers.lines["observer"].replace("default", "other *-2")
        callers.write()
        guarded.signal(signal.SIGHUP)
        events.wait(*seen, "lagged", "leads other-2 a", "complete")
        with watch("?last_event_id=" + events.ids[2]) as resumed:  # a client that was disconnected during the change
            resumed.wait("lagged", "leads other-2 a", "complete")


def test_denials_name_their_cause_and_are_logged_at_a_limited_rate(site):
    site = site({"outsider": "admin other"})
    guarded, callers = site.agent, site.callers

    def message(headers):
        return json.loads(guarded.http("GET", "/election/job", None, headers)[2])["message"]

    messages = [message(h) for h in ({}, {"authorization": "Bearer hunter2"}, {"authorization": "hunter2"}, callers.header("outsider"))]
    for text, part in zip(messages, ["is missing", "not in auth.tokens_file", "no token", '"observer" is required for election "default/job"']):
        assert part in text
    for _ in range(100):
        message({})
    guarded.stop()
    logged = [event for event in guarded.events() if event["message"] == "request denied"]
    assert [event["why"] for event in logged[:4]] == messages and len(logged) < 100
    assert all(event["client"].startswith("127.0.0.1:") for event in logged)
    assert logged[3]["caller"] == "token " + callers.lines["outsider"][:8]
    assert "hunter2" not in "".join(guarded.log)


def test_cross_origin_changes_are_rejected(agent):
    for i, (origin, site, media_type, status) in enumerate([
        ("https://other.example", None, "text/plain", 403),
        ("null", None, "text/plain; application/json", 403),
        ("https://other.example", "cross-site", "application/json", 403),
        ("http://127.0.0.1:1", "same-site", "text/plain", 403),
        (agent.url, None, "text/plain", 200),
        # The status page behind a proxy that rewrites Host, with and without TLS.
        ("https://proxy.example", "same-origin", "application/json", 200),
        ("http://proxy.example", None, "application/json", 200),
    ]):
        headers = {"origin": origin, "content-type": media_type} | ({"sec-fetch-site": site} if site else {})
        assert agent.http("POST", f"/election/{i}", {"candidate": "a", "term": 60000}, headers)[0] == status, headers
        assert agent.http("GET", f"/election/{i}", None, headers)[0] == (200 if status == 200 else 404)


def test_one_connection_can_use_the_whole_rate_limit(agents):
    with Client(agents(THREADS=8, LIMIT_RATE=80).start(), "grpc") as client:
        assert [client.call("ListLeaders").first() for _ in range(60)] == ["OK"] * 60
