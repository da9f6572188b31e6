"""Reads the manual's numbered procedures, and checks that an election survives them."""
import pathlib
import re

from harness.program import wait_for
from harness.rest_calls import campaign, extend

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"
TERM_MS = 3000000
LONG_TERMS = {"LEASE_MAX_TERM": "1h"}
CHECKPOINT = "/elections/default/job/checkpoint"


def section(page, heading):
    return re.search(rf"^#+ {heading}\n(.*?)(?=^##|\Z)", (DOCS / page).read_text(), re.M | re.S)[1]


def steps(page, heading):
    """The text of each numbered step, on one line."""
    return [" ".join(step.split()) for step in re.findall(r"^\d\. (.*(?:\n   .*)*)", section(page, heading), re.M)]


def quoted(text):
    return re.findall(r"`([^`]+)`", text)


class Leader:
    """Holds the election `job`, which has a checkpoint."""

    def __init__(self, agent):
        self.token = campaign(agent, "job", "a", TERM_MS)[1]["token"]
        assert agent.json("PUT", CHECKPOINT, {"leader": "a", "token": self.token, "value": "offset=42"})[0] == 200

    def check(self, agent):
        wait_for(lambda: extend(agent, "job", "a", TERM_MS, token=self.token)[0] == 200, "a renewal")
        wait_for(lambda: agent.json("GET", CHECKPOINT)[1].get("value") == "offset=42", "the checkpoint")
        assert not campaign(agent, "job", "b", TERM_MS)[1].get("elected")
