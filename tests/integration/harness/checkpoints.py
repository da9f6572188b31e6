"""The HTTP calls for checkpoints. An election is named KIND/ELECTION."""
import urllib.parse
from typing import Any

from harness.agent import Agent
from harness.bulk import pipeline


def store(agent: Agent, values: dict[str, str]) -> None:
    """Writes each value under a short lease, and leaves the elections vacant."""
    pipeline(agent, [("POST", f"/election/{name}", {"candidate": "a", "term": 15000}) for name in values])
    pipeline(agent, [("PUT", f"/elections/{name}/checkpoint", {"leader": "a", "value": value}) for name, value in values.items()])
    pipeline(agent, [("DELETE", f"/election/{name}", {"leader": "a"}) for name in values])


def read(agent: Agent, name: str) -> str | None:
    status, body = agent.json("GET", f"/elections/{name}/checkpoint")
    assert status in (200, 404), body
    return body.get("value")


def delete(agent: Agent, name: str, **lease: str) -> tuple[int, Any]:
    return agent.json("DELETE", f"/elections/{name}/checkpoint", lease or None)


def listed(agent: Agent, **query: Any) -> dict[str, dict[str, Any]]:
    """The entries of all pages, in order."""
    entries, token = {}, ""
    while True:
        status, page = agent.json("GET", "/checkpoints?" + urllib.parse.urlencode({**query, "page_token": token}))
        assert status == 200, page
        entries |= {f"{entry.pop('kind')}/{entry.pop('election')}": entry for entry in page["checkpoints"]}
        if not (token := page["next_page_token"]):
            return entries
