#!/usr/bin/env python3
"""Generates docs/reference/api.md and api/openapi.yaml. With --check, fails if either is out of date."""
import argparse
import collections
import dataclasses
import json
import re
import shlex
import sys
import textwrap
from collections.abc import Iterable, Sequence
from typing import Any

import yaml  # type: ignore[import]

from api_model import ROOT, Api, Field, Method, Page, load

Node = dict[str, Any]
Row = tuple[str, ...]

NOTICE = "Generated from api/ and src/api/methods.def by `make docs`."
JSON = "application/json"

# path: operation ID, media type, description
PAGES = {
    "/livez": ("livez", JSON, "Liveness probe"),
    "/readyz": ("readyz", JSON, "Readiness probe; 503 during startup, shutdown or a store outage"),
    "/metrics": ("metrics", "text/plain", "Prometheus metrics, if enabled on this port; OpenMetrics if `Accept` asks for it"),
    "/openapi.yaml": ("openapi", "application/yaml", "OpenAPI description"),
    "/": ("statusPage", "text/html", "Status page"),
    "/web/{file}": ("statusPageFile", "*/*", "Scripts, styles and images of the status page"),
}

# Generated clients depend on these names, which do not follow from the proto file.
OPERATION_IDS = {"observe": "observeElection", "observeDefault": "observeElections", "hold": "holdElection"}
RESPONSE_SCHEMAS = {"LEADER": "CurrentLeader", "LEASE": "Tenure"}

# The page lists the fields of LEASE_RESPONSES, and the actions of EVENTS. Other fields are left to the examples and the proto file.
LEASE_RESPONSES = ["CampaignResult", "BoolValue"]
EVENTS = ["ElectionEvent", "HoldResponse"]

COMMON_ERRORS = ["INVALID", "UNAUTHENTICATED", "DENIED", "UNAVAILABLE", "EXHAUSTED", "LEAVING"]
SCALARS: dict[str, Node] = {
    "string": {"type": "string"},
    "bool": {"type": "boolean"},
    "int32": {"type": "integer"},
    "int64": {"type": "integer"},
    "uint64": {"type": "string", "pattern": "^[0-9]+$"},
}

# Limits that hold for every configuration (src/core/names.h, and the lowest `lease.min_term`).
KIND = "[A-Za-z0-9._-]{1,63}"
NAME: Node = {"minLength": 1, "maxLength": 253}
LIMITS: dict[str, Node] = {
    "kind": {"pattern": f"^{KIND}$"}, "election": NAME, "candidate": NAME, "leader": NAME, "member": NAME,
    "group": NAME | {"maxLength": 230}, "term": {"minimum": 100},
}


# --- Markdown ---

def fill(text: str) -> str:
    """Wraps a paragraph, or each item of a list."""
    indent = "  " if text.startswith("- ") else ""
    return "\n".join(textwrap.fill(item, 100, subsequent_indent=indent, break_on_hyphens=False)
                     for item in re.split(r"\n(?=- )", text))


def link(name: str) -> str:
    return f"[{name}](#{name.lower()})"


def response_link(name: str) -> str:
    return link(name) if name in LEASE_RESPONSES + EVENTS else f"[{name}](#responses)"


def link_pages(text: str) -> str:
    return re.sub(r"\bdocs/([\w/-]+\.md)", r"[\1](../\1)", text)


def table(head: list[str], body: Iterable[Sequence[str]]) -> str:
    return "\n".join("| " + " | ".join(row) + " |" for row in [head, ["---"] * len(head), *body])


def field_row(field: Field, in_request: bool) -> Row:
    notes = ["list of " * field.repeated + field.type, field.unit]
    text = field.text
    if in_request:
        notes.append("required" * field.required)
        text += " Range: {} to {}.".format(*field.range) if field.range else ""
        if not field.required and field.default not in (0, "0", ""):
            text += " Default: unset." if field.default is None else f" Default: `{field.default}`."
    else:
        notes.append("optional" * field.sparse)
    return f"`{field.name}`", ", ".join(filter(None, notes)), text


def field_table(rows: list[Row]) -> str:
    """Fields with the same type and description share a row."""
    names = collections.defaultdict(list)
    for row in rows:
        names[row[1:]].append(row[0])
    return table(["Field", "Type", "Description"], [(", ".join(group), *rest) for rest, group in names.items()])


def common_rows(api: Api) -> list[Row]:
    """Returns the most frequent row of each field name, if several requests have it."""
    counts = collections.Counter(field_row(f, True) for method in api.methods for f in api.messages[method.request].fields)
    common: dict[str, Row] = {}
    for row, count in counts.most_common():
        if count > 1:
            common.setdefault(row[0], row)
    return list(common.values())


def paragraphs(text: str) -> list[str]:
    return [p if p.startswith("- ") else fill(link_pages(p)) for p in text.split("\n\n") if p]


def message_blocks(api: Api, name: str, in_request: bool, common: list[Row]) -> list[str]:
    message = api.messages[name]
    if not message.fields:
        return []
    blocks = paragraphs(message.text)
    rows = [field_row(f, in_request) for f in message.fields]
    if shared := [row[0] for row in rows if row in common]:
        blocks.append(fill(f"[Common fields](#requests): {', '.join(shared)}."))
    if own := [row for row in rows if row not in common]:
        blocks.append(field_table(own))
    return blocks


def example_block(method: Method) -> str:
    example = method.example
    options = "-N " * method.server_streams + f"-X {method.verb} " * (method.verb != ("POST" if example.body else "GET"))
    prefix = f"event: {json.loads(example.response)['action']}\ndata: " if method.server_streams else ""
    url = shlex.quote(f"localhost:8080{example.target}")
    command = f"$ curl {options}{url}"
    if example.body:
        body = f"-d '{example.body}'"
        command += f" {body}" if len(command + body) < 100 else f" \\\n    {body}"
    return f"```console\n{command}\n{prefix}{example.response}\n```"


def routes(method: Method) -> str:
    path = method.paths[0]
    paths = [path.replace("/{kind}", "[/{kind}]")] if method.paths[1:] == [path.replace("/{kind}", "")] else method.paths
    return ", ".join(f"`{method.verb} {path}`" for path in paths)


def method_blocks(api: Api, method: Method, common: list[Row]) -> list[str]:
    summary = [method.paragraphs[0]]
    if api.messages[method.response].fields:
        summary.append(f"Returns {'a stream of ' * method.server_streams}{response_link(method.response)}"
                       + (", or `{}` over HTTP." if method.answer == "NOTHING" else "."))
    if (method.service, method.request, method.client_streams) != (api.methods[0].service, f"{method.name}Request", False):
        summary.append(f"Over gRPC, `{method.service}/{method.name}` takes {'a stream of ' * method.client_streams}`{method.request}`.")
    errors = "\n".join(f"- Error `{name}` ({api.errors[name][0]}): {text}" for name, text in method.errors.items())
    return [f"### {method.name}", fill(" ".join(summary)), example_block(method),
            *(fill(link_pages(text)) for text in [*method.paragraphs[1:], errors] if text),
            *message_blocks(api, method.request, True, common)]


def nested_messages(api: Api) -> set[str]:
    return {f.type for message in api.messages.values() for f in message.fields if f.type not in SCALARS}


def markdown(api: Api) -> str:
    in_requests = common_rows(api)
    blocks = [
        "# API reference", f"<!-- {NOTICE} -->",
        fill(f"Every method is available over HTTP and gRPC. Unless noted, its gRPC service is `{api.methods[0].service}`, and its "
             "request message is named like `CampaignRequest`. To generate a client, use [openapi.yaml](../../api/openapi.yaml) or "
             "[election_agent.proto](../../api/election_agent.proto). [Errors](errors.md) lists all error codes."),
        table(["Method", "HTTP", "Required role", "Idempotent"],
              [[link(m.name), routes(m), m.role, "yes" if m.retry else "no"] for m in api.methods]),
        "## Conventions", api.conventions.strip(),
        "## Requests", "Unless noted, a field defaults to zero, false or empty. Several requests have these common fields:",
        field_table(in_requests),
    ]
    for method in api.methods:
        blocks += method_blocks(api, method, in_requests)
    blocks += [
        "## Other endpoints",
        table(["Endpoint", "Description", "Credentials", "On `admin.port`"],
              [[f"`GET {p.path}`", PAGES[p.path][2], "none" if p.public else "any role", "yes" if p.on_admin_port else "no"]
               for p in api.pages]),
        fill("The agent also implements gRPC health checking (`grpc.health.v1.Health`, no credentials) and server reflection "
             "(`v1` and `v1alpha`, any role)."),
        "## Responses",
        fill("[election_agent.proto](../../api/election_agent.proto) and [openapi.yaml](../../api/openapi.yaml) describe the fields of "
             "every response and event. JSON omits an optional field that is empty or zero."),
    ]
    for name in LEASE_RESPONSES:
        blocks += [f"### {name}", *message_blocks(api, name, False, [])]
    for name in EVENTS:
        blocks += [f"### {name}", *paragraphs(api.messages[name].text)]
    return "\n\n".join(blocks) + "\n"


# --- OpenAPI ---

def ref(name: str, section: str = "schemas") -> Node:
    return {"$ref": f"#/components/{section}/{name}"}


def field_schema(field: Field, in_request: bool) -> Node:
    schema = dict(SCALARS.get(field.type) or ref(field.type))
    if field.repeated:
        schema = {"type": "array", "items": schema}
    if "$ref" not in schema:
        schema["description"] = field.text + f" Unit: {field.unit}." * bool(field.unit)
    if field.range:
        schema["minimum"], schema["maximum"] = field.range
    if in_request and field.required:
        schema |= LIMITS.get(field.name, {})
    if in_request and field.default:
        schema["default"] = field.default
    return schema


def object_schema(text: str, fields: list[Field], in_request: bool) -> Node:
    schema = {"type": "object", "description": text,
              "required": [f.name for f in fields if (f.required if in_request else not f.sparse)],
              "properties": {f.name: field_schema(f, in_request) for f in fields}}
    return {key: value for key, value in schema.items() if value}


def error_response(text: str) -> Node:
    return {"description": text, "content": {JSON: {"schema": ref("Error")}}}


def parameter(field: Field, in_path: bool) -> Node:
    schema = field_schema(field, not in_path)
    if in_path:
        schema |= LIMITS.get(field.name, {})
        if "`*`" in field.text:
            schema["pattern"] = rf"^({KIND}|\*)$"
    return {"name": field.name, "in": "path" if in_path else "query", "required": in_path,
            "description": schema.pop("description"), "schema": schema}


def success_response(api: Api, method: Method, schemas: Node) -> Node:
    message = api.messages[method.response]
    value = {"LEADER": "leader", "LEASE": ""}.get(method.answer, "value")
    fields = [dataclasses.replace(f, name=value) if f.name == "value" else f for f in message.fields]
    schema: Node = {"type": "object"}
    if method.answer != "NOTHING":
        name = RESPONSE_SCHEMAS.get(method.answer, method.response)
        schemas[name] = object_schema(message.text, [f for f in fields if f.name], False)
        schema = ref(name)
    content = {"schema": schema, "example": json.loads(method.example.response)}
    if method.server_streams:
        return {"description": "Server-sent events. The schema describes the data of one event.", "content": {"text/event-stream": content}}
    return {"description": "Success.", "content": {JSON: content}}


def method_operation(api: Api, method: Method, path: str, schemas: Node) -> Node:
    name = method.name[0].lower() + method.name[1:] + "Default" * (path != method.paths[0])
    fields = api.messages[method.request].fields
    others = [f for f in fields if f"{{{f.name}}}" not in method.paths[0]]
    by_name = {f.name: f for f in fields}
    operation: Node = {
        "operationId": OPERATION_IDS.get(name, name),
        "tags": [{"status": "agent", "kube": "kubernetes"}.get(path.split("/")[1], "elections")],
        "summary": method.paragraphs[0].rstrip("."),
        "description": "\n\n".join(map(fill, [*method.paragraphs[1:], f"Required role: `{method.role}`."])),
        "parameters": [parameter(by_name[p], True) for p in re.findall(r"{(\w+)}", path)]
        + [parameter(f, False) for f in others if method.verb in ("GET", "DELETE")],
    }
    if method.verb != "GET":
        schemas[f"{method.name}Request"] = object_schema("", others, True)
        content = {"schema": ref(f"{method.name}Request"), "example": json.loads(method.example.body)}
        operation["requestBody"] = {"required": method.verb != "DELETE", "content": {JSON: content}}
    responses = {"200": success_response(api, method, schemas), "default": ref("Other", "responses")}
    responses |= {str(api.errors[e][0]): ref(e, "responses") for e in COMMON_ERRORS}
    responses |= {str(api.errors[e][0]): error_response(f"`{e}`: {text}") for e, text in method.errors.items()}
    if path == "/elections/{kind}/events":
        # Generated clients accept only JSON if any response has that type. On this path, that would select GetElection.
        errors = {str(api.errors[e][0]): f"`{e}`: {api.errors[e][1]}." for e in COMMON_ERRORS} | {"default": "Another error."}
        responses |= {status: {"description": response.get("description") or errors[status]}
                      for status, response in responses.items() if status != "200"}
    return operation | {"responses": dict(sorted(responses.items()))}


def page_operation(page: Page) -> Node:
    name, media_type, text = PAGES[page.path]
    content = {media_type: {"schema": ref("Ok") if media_type == JSON else {"type": "string"}}}
    operation: Node = {
        "operationId": name, "tags": ["agent"], "summary": text,
        "parameters": [{"name": p, "in": "path", "required": True, "schema": {"type": "string"}} for p in re.findall(r"{(\w+)}", page.path)],
        "responses": {"200": {"description": "Success.", "content": content}, "default": ref("Other", "responses")},
    }
    if page.public:
        operation["security"] = []
    else:
        operation["responses"]["401"] = ref("UNAUTHENTICATED", "responses")
    return operation


def openapi(api: Api) -> Node:
    schemas: Node = {name: object_schema(api.messages[name].text, api.messages[name].fields, False) for name in nested_messages(api)}
    schemas["Ok"] = {"type": "object", "required": ["status"], "properties": {"status": {"type": "string", "enum": ["ok"]}}}
    schemas["Error"] = {"type": "object", "required": ["code", "message"], "properties": {
        "code": {"type": "string", "description": "Stable name of the error, such as `NOT_FOUND`."},
        "message": {"type": "string", "description": "Human-readable cause."}}}
    paths: Node = {}
    for method in api.methods:
        for path in method.paths:
            paths.setdefault(path, {})[method.verb.lower()] = method_operation(api, method, path, schemas)
    return {
        "openapi": "3.0.3",
        "info": {"title": "Election Agent", "description": "Leader election as a service.\n\n" + api.conventions, "version": "1",
                 "license": {"name": "Apache-2.0", "url": "https://www.apache.org/licenses/LICENSE-2.0"}},
        "servers": [{"url": "http://127.0.0.1:8080", "description": "A local agent, as started by `make run`"}],
        "security": [{"bearer": []}, {}],
        "tags": [{"name": name} for name in ("elections", "kubernetes", "agent")],
        "paths": paths | {page.path: {"get": page_operation(page)} for page in api.pages},
        "components": {
            "securitySchemes": {"bearer": {"type": "http", "scheme": "bearer", "description":
                                "A token from `election-agent --new-token`. Required if `auth.tokens_file` is set, unless the "
                                "client certificate matches a rule."}},
            "responses": {e: error_response(f"`{e}`: {api.errors[e][1]}.") for e in COMMON_ERRORS}
            | {"Other": error_response("Another error, such as a request that is too slow (408), too large (413, 414, 431) "
                                       "or compressed (415).")},
            "schemas": dict(sorted(schemas.items())),
        },
    }


def to_yaml(document: Node) -> str:
    def text(dumper: Any, value: str) -> Any:
        return dumper.represent_scalar("tag:yaml.org,2002:str", value, style="|" if "\n" in value else None)
    yaml.SafeDumper.add_representer(str, text)
    version, rest = yaml.safe_dump(document, sort_keys=False, default_flow_style=None, width=100).split("\n", 1)
    return f"{version}\n# {NOTICE}\n{rest}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true")
    check = parser.parse_args().check
    api = load()
    for name, text in {"docs/reference/api.md": markdown(api), "api/openapi.yaml": to_yaml(openapi(api))}.items():
        path = ROOT / name
        if not path.exists() or path.read_text() != text:
            if check:
                sys.exit(f"{name} is out of date; run `make docs`")
            path.write_text(text)


if __name__ == "__main__":
    main()
