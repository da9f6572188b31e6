"""Tests of the rules that `make client-chaos` applies."""
import pathlib
from typing import Any

import pytest

from election_chaos_checks import History, Work, violations
from election_chaos_round import Round


def operation(op: str, at: float, candidate: str = "a", token: int = 1, status: str = "ok") -> dict[str, Any]:
    return {"candidate": candidate, "op": op, "sent": at, "received": at, "status": status, "elected": True, "token": token, "arg_token": token,
            "expires_in": 6000}


GRANT = operation("campaign", 0)
OVERLAP: dict[str, Any] = {"works": [Work("a", 1, 0, 4, 4), Work("b", 2, 2)], "operations": [GRANT, operation("campaign", 2, "b", 2)]}


@pytest.mark.parametrize("changes, stall, expected", [
    ({}, 0, ""),
    ({"operations": [operation("campaign", 1)]}, 0, "without a lease"),
    ({"works": [Work("a", 1, 0)], "closed": {}}, 0, "after its deadline"),
    ({"works": [Work("a", 1, 0)], "closed": {}}, 1, ""),
    ({"closed": {"a": 3}}, 0, "after a rejection or close"),
    ({"operations": [GRANT, operation("extend", 2, status="held")]}, 0, "after a rejection or close"),
    ({"closed": {}}, 0, "without a cause"),
    ({"closed": {}}, 1, ""),
    ({"closed": {}, "outages": [(1, 3)]}, 0, ""),
    ({"operations": [GRANT, operation("resign", 3)]}, 0, "released before"),
    (OVERLAP, 0, "two leaders"),
    ({**OVERLAP, "revoked": {1}}, 0, ""),
    ({"operations": [GRANT] * 21}, 0, "without backoff"),
    ({"ended": 13}, 0, "no leader"),
])
def test_each_rule_finds_its_violation(changes: dict[str, Any], stall: float, expected: str) -> None:
    fields: dict[str, Any] = {"works": [Work("a", 1, 0, 4, 4)], "operations": [GRANT], "closed": {"a": 4}, "ended": 7, **changes}
    found = violations(History(**fields), lambda *_: stall)
    assert len(found) == bool(expected) and expected in "".join(found)


def test_a_seed_determines_its_plan(tmp_path: pathlib.Path) -> None:
    assert Round("go", 1, tmp_path).plan == Round("sidecar", 1, tmp_path).plan != Round("go", 2, tmp_path).plan
