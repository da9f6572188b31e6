"""Fields that every request of the agent and the elector must have.

kube-apiserver defaults most of them, so a request without them would succeed here by accident, and fail or mislead client-go later.
"""
import json

PROGRAMS = ("election-agent", "elector")


def lease_problems(verb: str, lease: dict) -> list[str]:
    meta, spec = lease.get("metadata", {}), lease.get("spec", {})
    required = {"apiVersion": lease, "kind": lease, "name": meta, "leaseTransitions": spec}
    if verb == "update":
        required |= {"resourceVersion": meta, "uid": meta}
    if spec.get("holderIdentity"):
        required |= {"acquireTime": spec, "leaseDurationSeconds": spec}
        if not meta.get("ownerReferences"):
            required["renewTime"] = spec
    return [f"no {field}" for field, parent in required.items() if parent.get(field) in (None, "")]


def problems(facts: dict, headers, query: dict[str, str], body: bytes) -> list[str]:
    """The violations of one request. Requests of other clients, such as the tests, have none."""
    if headers.get("User-Agent") not in PROGRAMS or facts["verb"] is None:
        return []
    verb, resource = facts["verb"], facts["resource"]
    found = [] if facts["namespace"] else ["no namespace"]
    if verb == "watch":
        found += [f"no {name}" for name in ("resourceVersion", "timeoutSeconds") if not query.get(name)]
    if verb == "list" and not query.get("limit"):
        found.append("no limit")
    if verb in ("create", "update", "patch") and not headers.get("Content-Type"):
        found.append("no Content-Type")
    if verb in ("create", "update") and resource == "leases":
        found += lease_problems(verb, json.loads(body))
    if verb == "patch" and not {"resourceVersion", "uid"} & set(json.loads(body).get("metadata", {})):
        found.append("no precondition")
    return [f"{verb} {resource} {facts['name'] or ''}: {problem}" for problem in found]
