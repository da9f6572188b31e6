"""The API as its reference describes it: examples, error codes, options, checkpoints and metadata."""
import contextlib
import http.client
import json
import re
import subprocess

import yaml

from harness.agent import wait_for
from harness.calls import METHODS
from harness.electctl import Electctl
from harness.events import Events
from harness.pairs import pair  # noqa: F401
from harness.program import BUILD

CAMPAIGN = {"candidate": "node-1", "term": 60000}
VARYING = {"token", "expires_in", "at", "elected_at", "renewed_at", "last_seen", "id", "age", "store_id", "due_at", "next_at", "duration",
           "host", "version"}


def stable(value):
    if isinstance(value, dict):
        return {key: type(item) if key in VARYING else stable(item) for key, item in value.items()}
    return [stable(item) for item in value] if isinstance(value, list) else value


def error(response):
    return response[0], response[1]["code"]


def test_the_examples_of_the_reference_work(agent):
    last = ["DeleteCheckpoint", "Resign", "Handover", "SetStatus"]  # these remove what the other examples use
    assert Electctl(agent).run("run", "--schedule", "0 2 * * *", "backup", "--", "true")[0] == 0
    for name in [name for name in METHODS if name not in [*last, "GetPods", "ListFencingTokens"]] + last:
        method, example = METHODS[name], METHODS[name].example
        body = example.body.replace("1790000000000001", agent.json("POST", "/election/job", CAMPAIGN)[1]["token"])
        if method.server_streams:
            with Events(agent, example.target, *(["-d", body] if body else [])) as events:
                response = wait_for(lambda: events.told, "an event")[0]
        else:
            response = agent.json(method.verb, example.target, body or None)[1]
        assert stable(response) == stable(json.loads(example.response)), name


def test_openapi_declares_authentication(agent):
    api = yaml.safe_load(agent.http("GET", "/openapi.yaml")[2])
    assert api["components"]["securitySchemes"]["bearer"]["scheme"] == "bearer" and {"bearer": []} in api["security"]
    public = {path for path, item in api["paths"].items() for operation in item.values() if "401" not in operation["responses"]}
    assert public == {"/livez", "/readyz", "/", "/web/{file}"}


def test_a_generated_client_can_call_every_operation(agent):
    """OpenAPI Generator sends `Accept: application/json` if any response of the operation has that type."""
    api = yaml.safe_load(agent.http("GET", "/openapi.yaml")[2])
    values = {"kind": "default", "election": "job", "group": "orders", "namespace": "default", "deployment": "web", "file": "main.js"}
    operations = [(path, verb.upper(), operation) for path, item in api["paths"].items() for verb, operation in item.items()]
    for path, verb, operation in sorted(operations, key=lambda row: row[2]["operationId"] == "setStatus"):
        responses = [api["components"]["responses"][r["$ref"].split("/")[-1]] if "$ref" in r else r for r in operation["responses"].values()]
        types = [name for response in responses for name in response.get("content", {})]
        agent.json("PUT", "/election/job", {"leader": "node-1", "term": 60000})
        token = agent.json("GET", "/election/job")[1]["token"]
        agent.json("PUT", "/elections/default/job/checkpoint", {"leader": "node-1", "value": "x"})
        example = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("example")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=60)) as connection:
            connection.request(verb, path.format(**values), example and json.dumps(example).replace("1790000000000001", token),
                               {"Accept": "application/json" if "application/json" in types else types[0]})
            response = connection.getresponse()
        assert response.status == (501 if path.startswith(("/kube/", "/fencing-tokens")) else 200), operation["operationId"]
        assert path.startswith("/web/") or response.headers.get_content_type() in operation["responses"]["200"]["content"], operation["operationId"]


def test_errors_have_codes(agent):
    renewal = {"leader": "node-1", "term": 60000, "value": "x"}
    assert error(agent.json("PATCH", "/election/job", renewal)) == (404, "NOT_FOUND")
    assert error(agent.json("PATCH", "/v9/election/job", renewal)) == (404, "UNKNOWN_METHOD")
    assert error(agent.json("POST", "/status", {})) == (405, "BAD_METHOD")
    assert error(agent.json("GET", "/" + "x" * 9000)) == (414, "TOO_LARGE")
    assert agent.json("PUT", "/status", {"state": "standby"})[0] == 200
    for verb, status in {"PATCH": 400, "PUT": 400, "DELETE": 418}.items():
        assert error(agent.json(verb, "/election/job", renewal)) == (status, "STANDBY")
    assert error(agent.json("PUT", "/elections/default/job/checkpoint", renewal)) == (418, "STANDBY")
    with Events(agent, "/election/default/job/events") as events:
        events.wait("vacant job")
        agent.stop()
        assert events.wait("vacant job", "error").told[-1]["code"] == "LEAVING"


def test_invalid_options_and_checkpoints_are_rejected(agent):
    for path, body, field in [
        ("default/job/options", {"lock_delay": -1}, "lock_delay"),
        ("a%20b/job/options", {}, "kind"),
        ("default/job/checkpoint", {"leader": "a"}, "value"),
        ("default/job/checkpoint", {"leader": "a", "value": "x" * 1025}, "value"),
        ("default/job/checkpoint", {"value": "x"}, "leader"),
        ("default/job/checkpoint", {"leader": "a", "value": "x", "token": str(2 ** 53)}, "token"),
    ]:
        status, response = agent.json("PUT", "/elections/" + path, body)
        assert status == 400 and response["message"].startswith(field + ": ")


def test_options_and_checkpoints_are_shared_by_agents(pair):  # noqa: F811
    here, there = pair
    election = "/elections/default/job"
    checkpoint = election + "/checkpoint"
    value = 'é\t"\n'.ljust(1023, "x")

    def options():
        info = there.json("GET", election)[1]
        return info["min_tenure"], info["lock_delay"]

    token = here.json("POST", "/election/job", {**CAMPAIGN, "min_tenure": 5})[1]["token"]
    for body, expected in [({"lock_delay": 7}, (0, 7)), ({}, (0, 0))]:
        assert here.json("PUT", election + "/options", body) == (200, {})
        wait_for(lambda: options() == expected, "the new options")

    assert error(there.json("GET", checkpoint)) == (404, "NOT_FOUND")
    assert here.json("PUT", checkpoint, {"leader": "node-1", "token": token, "value": value}) == (200, {})
    assert error(there.json("PUT", checkpoint, {"leader": "node-2", "value": "x"})) == (409, "HELD")
    assert here.json("DELETE", "/election/job", {"leader": "node-1"})[0] == 200
    assert error(here.json("PUT", checkpoint, {"leader": "node-1", "token": token, "value": "x"})) == (404, "NOT_FOUND")
    assert there.json("GET", checkpoint) == (200, {"value": value})


def test_first_mistakes_are_explained(agent):
    assert agent.json("POST", "/election/job", {**CAMPAIGN, "term": 10})[1]["message"] == \
        "term: must be between 1000 and 3600000 milliseconds, got 10"
    assert agent.json("PATCH", "/election/job", CAMPAIGN)[1]["message"] == "leader: required field is missing or empty"


def test_observers_receive_metadata(pair):  # noqa: F811
    here, there = pair
    assert there.json("POST", "/election/job", {**CAMPAIGN, "metadata": "a:1"})[1]["elected"]
    wait_for(lambda: [row.get("metadata") for row in here.json("GET", "/elections")[1]["leaders"]] == ["a:1"], "the list")
    with Events(here, "/election/default/job/events") as one, Events(here, "/elections/*/events") as every:
        assert one.wait("leads job node-1").told[0]["metadata"] == "a:1"
        assert every.wait("leads job node-1", "complete").told[0]["metadata"] == "a:1"
        assert there.json("PUT", "/election/job", {"leader": "node-2", "term": 60000, "metadata": "b:2"})[0] == 200
        wait_for(lambda: one.told[-1]["leader"] == "node-2", "the handover")
        assert one.told[-1]["metadata"] == "b:2"


def test_a_snapshot_can_include_leaderless_elections_with_waiting_candidates(agent, clock):
    assert agent.json("POST", "/election/led", CAMPAIGN)[1]["elected"]
    wait_for(lambda: agent.json("POST", "/election/locked", {**CAMPAIGN, "term": 1000, "lock_delay": 600000})[0] == 200, "a grant")
    clock.wait_for(lambda: agent.json("GET", "/election/locked")[0] == 404, "the lease to expire")
    body = json.dumps({"candidate": "b", "term": 60000})
    with Events(agent, "/election/led/hold", "-d", body) as one, Events(agent, "/election/locked/hold", "-d", body) as two:
        wait_for(lambda: one.told and two.told, "the candidates to wait")
        for target, expected in {"*/events": ["leads led node-1"],
                                 "*/events?include_vacant=true": ["leads led node-1", "vacant locked"],
                                 "default/events?include_vacant=true&prefix=le": ["leads led node-1"],
                                 "*/events?include_expired=true": ["leads led node-1", "expired locked node-1"],
                                 "default/events?include_expired=true&prefix=le": ["leads led node-1"],
                                 "other/events?include_vacant=true&include_expired=true": []}.items():
            with Events(agent, "/elections/" + target) as events:
                events.wait(*expected, "complete")


def test_openapi_limits_are_those_of_the_agent(agent, tmp_path):
    api = yaml.safe_load(agent.http("GET", "/openapi.yaml")[2])

    def parameter(path, verb, name):
        return next(p["schema"] for p in api["paths"][path][verb]["parameters"] if p["name"] == name)

    pattern = parameter("/election/{kind}/{election}", "post", "kind")["pattern"]
    for kind in "aZ0._-", "k" * 63, "k" * 64, "a:b", "*":
        assert (agent.json("POST", f"/election/{kind}/job", CAMPAIGN)[0] == 200) == bool(re.search(pattern, kind)), kind
    assert re.search(parameter("/elections/{kind}/events", "get", "kind")["pattern"], "*")
    fields = api["components"]["schemas"]["CampaignRequest"]["properties"]
    low, high = fields["candidate"]["minLength"], fields["candidate"]["maxLength"]
    assert parameter("/election/{election}", "post", "election") == {"type": "string", "minLength": low, "maxLength": high}
    for length, status in (low - 1, 400), (low, 200), (high, 200), (high + 1, 400):
        assert agent.json("POST", "/election/job", {**CAMPAIGN, "candidate": "c" * length})[0] == status
    for term in fields["term"]["minimum"], fields["term"]["minimum"] - 1:
        settings = {"EA_LEASE_MIN_TERM": f"{term}ms", "EA_EMBEDDED_PATH": str(tmp_path / "check")}
        check = subprocess.run([BUILD / "election-agent", "--check-config"], env=settings, capture_output=True, timeout=60)
        assert (check.returncode == 0) == (term == fields["term"]["minimum"]), check.stderr
