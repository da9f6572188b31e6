"""The status page's sign-in form, in Chromium and Firefox."""
import signal
import subprocess

import pytest

from harness.agent import wait_for
from harness.browser import ENTER, ESCAPE, Page, chromium  # noqa: F401
from harness.callers import Callers
from harness.firefox import firefox  # noqa: F401

in_browser = pytest.mark.xdist_group("page")


@pytest.fixture
def callers(tmp_path):
    return Callers(tmp_path / "tokens", worker="candidate orders", boss="admin *")


@pytest.fixture
def agent(agents, callers):
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    for election in "job", "orders/sync":
        assert agent.http("POST", f"/election/{election}", {"candidate": "ann", "term": 600000}, callers.header("boss"))[0] == 200
    return agent


def form_is_open(page):
    return page.all("#token")[0].is_displayed()


def test_basic_authentication_is_offered_except_to_scripts(agent, callers):
    assert "Basic" not in agent.http("GET", "/status", headers={"x-requested-with": "status-page"})[1]["www-authenticate"]
    assert "Basic" in agent.http("GET", "/status")[1]["www-authenticate"]
    command = ["curl", "-fsS", "--basic", "--user", "anyone:" + callers.tokens["boss"], agent.url + "/election/job"]
    assert '"ann"' in subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout


@pytest.mark.thorough
@in_browser
def test_the_token_decides_what_is_shown(agent, callers, chromium):  # noqa: F811
    page = Page(chromium, agent.url + "/", callers.tokens["worker"])
    page.shows(sync="ann")
    assert page.text("#key") == "Change token"
    page.all("#key")[0].click()
    page.sign_in("mistyped")
    page.until(lambda: "rejected this token" in page.text("#sign-in-why"), "the rejection")
    page.sign_in(callers.tokens["boss"])
    page.shows(job="ann", sync="ann")
    page.all("#rows a")[0].click()
    page.press("Force resign")
    page.confirm()
    page.until(lambda: "No leader" in page.text("#one .now"), "the resignation")
    callers.write("boss")
    agent.signal(signal.SIGHUP)
    page.until(lambda: page.text("#touch").startswith("Not signed in") and form_is_open(page), "the revocation")
    page.all("#sign-out")[0].click()
    page.until(lambda: page.text("#key") == "Sign in", "the sign-out")


@pytest.mark.thorough
@in_browser
@pytest.mark.parametrize("how", ["button", "escape"])
def test_cancel_holds(agent, chromium, how):  # noqa: F811
    page = Page(chromium, agent.url + "/", state="Not signed in")
    page.until(lambda: form_is_open(page), "the form")
    if how == "button":
        page.all("#sign-in [value=cancel]")[0].click()
    else:
        page.all("#token")[0].send_keys(ESCAPE)
    page.wait_for_requests("/metrics", 2)  # Each retry requests them.
    assert not form_is_open(page)
    page.all("#key")[0].click()
    assert form_is_open(page)


@pytest.mark.thorough
@in_browser
def test_a_malformed_token_is_reported(agent, callers, chromium):  # noqa: F811
    page = Page(chromium, agent.url + "/", state="Not signed in")
    page.all("#token")[0].send_keys(f"\u201c{callers.tokens['boss']}\u201d", ENTER)
    page.until(lambda: "malformed" in page.text("#sign-in-why"), "the message")
    page.all("#token")[0].clear()
    page.sign_in(f" {callers.tokens['boss']} ")
    page.shows(job="ann", sync="ann")


@pytest.mark.thorough
@in_browser
def test_a_rejection_disappears_when_the_token_is_valid_again(agent, callers, chromium):  # noqa: F811
    page = Page(chromium, agent.url + "/", callers.tokens["boss"])
    for removed, is_rejected in (["boss"], True), ([], False):
        callers.write(*removed)
        agent.signal(signal.SIGHUP)
        page.until(lambda expected=is_rejected: form_is_open(page) and ("rejected" in page.text("#sign-in-why")) == expected, "the message")


@pytest.mark.thorough
@in_browser
def test_firefox_shows_the_form(agent, callers, firefox):  # noqa: F811
    def shows(css, text):
        wait_for(lambda: text in (firefox.script(f"return document.querySelector('{css}')?.innerText") or ""), f"{text!r} in {css}")

    firefox.call("Navigate", url=agent.url + "/#default/job")
    shows("#sign-in[open]", "requires a bearer token")
    firefox.type("#token", "mistyped" + ENTER)
    shows("#sign-in[open]", "rejected this token")
    firefox.type("#token", callers.tokens["boss"] + ENTER)
    shows("#touch", "Live")
    shows("#one", "Step down")
