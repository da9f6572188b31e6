"""The status page and electctl each implement a step-down and a handover. These scenarios keep them alike."""
import contextlib
import re
from typing import NamedTuple

import pytest

from harness.agent import wait_for
from harness.browser import BACKSPACE, Page, chromium  # noqa: F401
from harness.electctl import Electctl
from harness.events import Events
from harness.page_site import TERM_MS, campaign, leader, stop_when_drained, waiting
from test_step_down import in_background

ANN = "ann.0123abcd"
PREEMPTION = "has a better priority than the next leader"
STILL_RUNNING = "so its work may still be running"


class Result(NamedTuple):
    has_moved: bool
    text: str  # Includes the warnings before the action.


class CommandLine:
    def start(self, agent, successor=None, drain=None, term=TERM_MS):
        """Starts a step-down, or a handover to `successor`. Returns a function that waits for the Result."""
        words = ["handover", "job", successor, term] if successor else ["step-down", "job"]
        future = in_background(Electctl(agent).run, "elect", *words, *(["--drain", f"{drain}s"] if drain else []))

        def result():
            status, out, err = future.result()
            assert (status == 75) == (STILL_RUNNING in err)
            return Result(status in (0, 75), out + err)

        return result


class StatusPage:
    def __init__(self, browser):
        self.browser = browser

    def start(self, agent, successor=None, drain=None, term=None):
        page = Page(self.browser, agent.url + "/#default/job")
        page.until(page.buttons, "the actions")
        if drain:
            page.all("#one [name=wait]")[0].send_keys(BACKSPACE, BACKSPACE, str(drain))
        if successor:
            page.all("#one [name=to]")[0].send_keys(successor)
        self.browser.execute_script("window.asked = ''; window.confirm = (text) => { asked = text; return true; }")
        page.press("Hand over" if successor else "Step down")

        def result():
            text = page.until(lambda: not (told := page.text("#one .told")).startswith("Waiting") and told, "the result")
            return Result("Failed" not in text, self.browser.execute_script("return asked") + text)

        return result


@pytest.fixture(params=["electctl", pytest.param("page", marks=[pytest.mark.thorough, pytest.mark.xdist_group("page")])])
def operator(request):
    return StatusPage(request.getfixturevalue("chromium")) if request.param == "page" else CommandLine()


@pytest.mark.parametrize("other, successor", [(None, None), ("bob", None), ("bob", "bob")])
def test_the_lease_moves_after_the_leader_has_stopped(agent, operator, other, successor):
    campaign(agent, "job", ANN)
    with waiting(agent, other) if other else contextlib.nullcontext():
        result = operator.start(agent, successor)
        stop_when_drained(agent, ANN)
        has_moved, text = result()
        assert has_moved and "warning" not in text.lower() and PREEMPTION not in text
        wait_for(lambda: leader(agent) == (other or ""), "the successor")


@pytest.mark.parametrize("successor", [None, "bob"])
@pytest.mark.parametrize("limit, term", [({"LEASE_MIN_TERM": "15s"}, 60000), ({"LEASE_MAX_TERM": "8s"}, 8000)], ids=["min_term", "max_term"])
def test_the_defaults_fit_the_limits_on_the_term(agents, operator, limit, term, successor):
    agent = agents(**limit).start()
    with Events(agent, f"/election/default/job/hold?candidate=ann&term={term}", "-X", "POST") as hold:
        hold.wait("elected ann")
        result = operator.start(agent, successor, term=term)
        wait_for(lambda: "drain" in str(hold.told), "the drain")
        agent.json("DELETE", "/election/job", {"leader": "ann"})
        assert result().has_moved


def test_a_drain_that_the_operator_chose_is_not_shortened(agents, operator):
    agent = agents(LEASE_MAX_TERM="8s").start()
    with Events(agent, "/election/default/job/hold?candidate=ann&term=8000", "-X", "POST") as hold:
        hold.wait("elected ann")
        has_moved, text = operator.start(agent, drain=9)()
        assert not has_moved and "drain: must be between 0 and 8000" in text and leader(agent) == "ann"


@pytest.mark.parametrize("successor", [None, "bob"])
@pytest.mark.parametrize("name, warns", [(ANN, True), ("ann/done", False)])
def test_a_lease_that_expires_in_the_drain_causes_a_warning(clock, agent, operator, successor, name, warns):
    campaign(agent, "job", name, 60000)
    result = operator.start(agent, successor)
    wait_for(lambda: agent.json("PATCH", "/election/job", {"leader": name, "term": 60000})[0] == 409, "the drain")
    clock.advance(20)
    clock.wait_for(lambda: leader(agent) != name, "the lease to expire")
    has_moved, text = result()
    assert has_moved and (STILL_RUNNING in text) == warns


@pytest.mark.parametrize("ann, others, successor, preferred", [
    (1, {"bob": 5}, None, ANN),
    (1, {"bob": 5}, "bob", ANN),
    (1, {"bob": 1}, "bob", None),
    (1, {"bob": 5, "cleo": 1}, None, None),
    (5, {"bob": 5, "cleo": 1}, "bob", "cleo"),
    (5, {"bob": 5, "cleo": 1}, "cleo", None),
    (1, {"bob": 5}, "maintenance", None),
    (1, {}, None, None),
])
def test_priorities_that_can_undo_the_change_cause_a_warning(agent, operator, ann, others, successor, preferred):
    campaign(agent, "job", ANN, priority=ann)
    with contextlib.ExitStack() as stack:
        for name, priority in others.items():
            stack.enter_context(waiting(agent, name, priority))
        result = operator.start(agent, successor)
        stop_when_drained(agent, ANN)
        has_moved, text = result()
    assert has_moved and re.findall(f'"(.*)" {PREEMPTION}', text) == ([preferred] if preferred else [])
