"""Handovers, step-downs and resignations from the status page, in Chromium."""
import signal

import pytest

from harness.agent import free_port, wait_for
from harness.browser import BACKSPACE, ENTER, ESCAPE, Page, chromium  # noqa: F401
from harness.callers import Callers
from harness.events import Events
from harness.page_site import TERM_MS, campaign, intercept, leader, stop_when_drained, store, waiting  # noqa: F401

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("page")]
ALL = ["Hand over", "Step down", "Force resign"]
PLACEHOLDER = "electctl/step-down"


def open_job(browser, agent):
    page = Page(browser, agent.url + "/#default/job")
    page.until(page.buttons, "the actions")
    return page


def suggestions(page):
    return page.driver.execute_script("return [...document.querySelectorAll('#one option')].map((option) => option.value)")


def hand_over(page, name):
    page.all("#one [name=to]")[0].send_keys(name, ENTER)


def test_step_down_skips_a_stopped_replica(store, chromium):  # noqa: F811
    agent = store()
    campaign(agent, "job", "old", priority=0)
    agent.json("DELETE", "/election/job", {"leader": "old"})
    campaign(agent, "job", "ann")
    with waiting(store("other") if store.postgres else agent, "bob"):
        page = open_job(chromium, agent)
        intercept(page, "if (body) (window.sent ??= []).push([method, body]);")
        page.press("Step down")
        page.confirm()
        stop_when_drained(agent, "ann")
        assert "Warning" not in page.reports("ann has stepped down.")
        page.shows(job="bob")
    assert chromium.execute_script("return sent") == [
        ["DELETE", {"leader": PLACEHOLDER, "token": "1"}],
        ["PUT", {"leader": PLACEHOLDER, "from": "ann", "term": 10000, "drain": 10000}],
        ["DELETE", {"leader": PLACEHOLDER}]]


def test_a_lone_leader_steps_down_but_not_without_a_drain(store, chromium):  # noqa: F811
    agent = store()
    campaign(agent, "job", "ann")
    page = open_job(chromium, agent)
    page.all("#one [name=wait]")[0].clear()
    page.press("Step down")
    page.reports("requires a drain timeout")
    page.all("#one [name=wait]")[0].send_keys("5")
    page.press("Step down")
    page.confirm()
    stop_when_drained(agent, "ann")
    page.reports("ann has stepped down.")
    assert leader(agent) == ""


def test_only_waiting_candidates_are_suggested(store, chromium):  # noqa: F811
    agent = store()
    for name in "mistyped", "ann":
        agent.json("PUT", "/election/job", {"leader": name, "term": TERM_MS})
    campaign(agent, "job", "stopped")
    with waiting(agent, "bob"):
        page = open_job(chromium, agent)
        page.until(lambda: suggestions(page) == ["bob"], "the waiting candidate alone")
        assert "stopped" in page.text("#one .candidates")
        for name, warning in ("stopped", "If no process uses this name"), ("mistyped", "not known to be waiting"), ("ann", "already the leader"):
            hand_over(page, name)
            assert warning in chromium.switch_to.alert.text
            chromium.switch_to.alert.dismiss()
            page.all("#one [name=to]")[0].clear()
    assert leader(agent) == "ann"


@pytest.mark.parametrize("store", ["postgres"], indirect=True)
def test_a_candidate_at_another_agent_is_suggested(store, chromium):  # noqa: F811
    agent = store()
    campaign(agent, "job", "ann")
    with waiting(store("other"), "bob"):
        page = open_job(chromium, agent)
        for _ in range(3):
            page.wait_for_requests("/elections/default/job", 4)
            page.until(lambda: suggestions(page) == ["bob"], "the suggestion")


@pytest.mark.parametrize("ages, candidate, event, is_waiting", [
    ([3], {}, None, True),
    ([4], {}, None, False),
    ([(0, 10), (10, 32)], {}, None, True),
    ([(0, 10), (10, 34)], {}, None, False),
    ([(0, 20), (20, 46)], {}, None, False),
    ([(0, 0), (60, 60), (60, 66)], {}, None, False),  # The dialog was closed for a minute.
    ([(9, 9), (0, 10)], {}, None, True),  # Another agent has an older sighting.
    ([0], {"leading": True}, None, False),
    ([0], {"name": "electctl/pause@host.0123abcd"}, None, False),
    ([0], {}, {"action": "resigned", "leader": "a"}, False),
    ([0], {}, {"action": "resigned", "leader": "a", "at": "1969-12-31T23:59:59Z"}, True),
    ([0], {}, {"action": "resigned", "leader": "b"}, True),
    ([0], {}, {"action": "handed_over", "leader": "b", "previous": "a"}, False),
    ([0], {}, {"action": "elected", "leader": "a"}, True),
])
def test_which_candidates_are_waiting(agent, chromium, ages, candidate, event, is_waiting):  # noqa: F811
    """Each of `ages` is one read, as the seconds at which the candidate was seen and of the read."""
    Page(chromium, agent.url + "/")
    reads = [age if isinstance(age, tuple) else (0, age) for age in ages]
    names = chromium.execute_script("""const [reads, candidate, events] = arguments;
        return import('./web/waiting.js').then(({ Waiting }) => {
            const waiting = new Waiting();
            return reads.map(([seen, now]) => waiting.update(
                { candidates: [{ name: 'a', last_seen: new Date(1e3 * seen).toISOString(), ...candidate }], events }, 1e3 * now)).at(-1);
        });""", reads, candidate, [{"at": "1970-01-01T00:00:00Z", **event}] if event else [])
    assert bool(names) == is_waiting


def test_a_result_stays_with_its_election(store, chromium):  # noqa: F811
    agent = store()
    campaign(agent, "job", "ann")
    campaign(agent, "other", "zed")
    with waiting(agent, "bob"):
        page = open_job(chromium, agent)
        hand_over(page, "bob")
        page.reports("Waiting for ann to stop")
        chromium.execute_script("location.hash = '#default/other'")
        page.until(lambda: "zed" in page.text("#one .now"), "the other election")
        stop_when_drained(agent, "ann")
        wait_for(lambda: leader(agent) == "bob", "the handover")
        page.wait_for_requests("/elections/default/other", 4)
        assert "bob" not in page.text("#one")
        chromium.execute_script("location.hash = '#default/job'")
        assert "Warning" not in page.reports("Handed over to bob.")


@pytest.mark.parametrize("action", ["Hand over", "Step down"])
@pytest.mark.parametrize("name, warns", [("ann", True), ("ann/done", False)])
def test_a_drain_that_ends_by_expiry_warns_as_electctl_does(clock, store, chromium, action, name, warns):  # noqa: F811
    agent = store()
    campaign(agent, "job", name, 60000)
    page = open_job(chromium, agent)
    page.all("#one [name=to]")[0].send_keys("bob")
    page.press(action)
    page.confirm()
    wait_for(lambda: agent.json("PATCH", "/election/job", {"leader": name, "term": 60000})[0] == 409, "the drain")
    clock.advance(20)
    clock.wait_for(lambda: leader(agent) != name, "the lease to expire")
    result = page.reports("Handed over to bob." if action == "Hand over" else "has stepped down.")
    assert ("the lease of ann expired before it stopped, so its work may still be running" in result) == warns == ("Warning" in result)


def test_a_hold_stream_that_ignores_its_drain_causes_a_warning(agents, redis, chromium):  # noqa: F811
    agent = agents(DRIVER="redis", STORE=redis.url).start()
    with Events(agent, "/election/default/job/hold?candidate=ann&term=6000", "-X", "POST"):
        wait_for(lambda: leader(agent) == "ann", "the leader")
        page = open_job(chromium, agent)
        page.all("#one [name=wait]")[0].send_keys(BACKSPACE)  # leaves 1 s
        page.press("Step down")
        page.confirm()
        page.reports("ann has stepped down. Warning: the lease of ann expired")


def test_a_warning_is_shown_after_its_dialog_has_closed(store, chromium):  # noqa: F811
    agent = store()
    campaign(agent, "job", "ann")
    page = open_job(chromium, agent)
    page.press("Step down")
    page.confirm()
    intercept(page, "if (url.pathname === '/elections/default/job') return new Response('', { status: 503 });")
    chromium.execute_script("document.getElementById('one').close()")
    stop_when_drained(agent, "ann")
    page.until(lambda: "job: ann has stepped down. Warning: the history is unavailable" in page.text("#warnings"), "the warning")
    page.all("#warnings a")[0].click()
    page.reports("the work of ann may still be running")
    assert page.text("#warnings") == ""


def test_a_drain_may_last_for_the_rest_of_the_lease(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann", 60000)
    page = open_job(chromium, agent)
    # The test's clock does not reach the browser, so the test ends the request itself.
    chromium.execute_script("""const real = AbortSignal.timeout;
        AbortSignal.timeout = (ms) => (ms > 8000 ? (window.drain = Object.assign(new AbortController(), { ms })).signal : real(ms));""")
    hand_over(page, "bob")
    page.confirm()
    assert page.until(lambda: chromium.execute_script("return window.drain?.ms"), "the request") > 60000 + 10000
    chromium.execute_script("drain.abort()")
    page.reports("The handover may still complete")


def test_an_operator_hands_over_and_ends_a_leadership(agent, chromium):  # noqa: F811
    campaign(agent, "cron/backup", "ann")
    page = Page(chromium, agent.url + "/#cron/backup")
    page.until(page.buttons, "the actions")
    page.all("#one input[name=wait]")[0].clear()
    hand_over(page, "bob")  # by keyboard alone
    assert "ann may keep acting as leader" in page.confirm()
    page.reports("Handed over to bob. Warning: ann was not asked to stop")
    page.until(lambda: "bob" in page.text("#one .now"), "the new leader")
    assert leader(agent, "cron/backup") == "bob"
    page.press("Force resign")
    page.confirm()
    page.until(lambda: "No leader" in page.text("#one .now"), "the end")
    assert leader(agent, "cron/backup") == ""
    chromium.switch_to.active_element.send_keys(ESCAPE)
    page.until(lambda: "#" not in chromium.current_url, "the list again")


def test_a_network_error_names_its_cause(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann")
    page = open_job(chromium, agent)
    page.press("Force resign")
    agent.kill()
    page.confirm()
    page.reports("Failed: cannot reach the agent")


@pytest.mark.parametrize("rule, is_bound, on_admin_port, offered", [
    ("admin *", True, False, ALL),
    ("admin *", False, True, []),
    ("observer *", False, False, []),
    ("candidate *", False, False, ALL),
    ("observer *\ncandidate default other", False, False, []),
    ("candidate * * as=ann", True, False, ["Hand over", "Force resign"]),
    ("candidate * * as=bob", True, False, []),
    ("candidate * * as=electctl/*", True, False, []),
    ("candidate * * as=ann\ncandidate * * as=electctl/*", True, False, ALL),
])
def test_actions_are_offered_only_where_they_are_allowed(store, chromium, tmp_path, rule, is_bound, on_admin_port, offered):  # noqa: F811
    callers = Callers(tmp_path / "tokens", user=rule, root="admin *")
    admin_port = free_port()
    agent = store(AUTH_TOKENS_FILE=callers.path, AUTH_BIND_CANDIDATE=str(is_bound).lower(), ADMIN_PORT=admin_port)
    lease = agent.http("POST", "/election/job", {"candidate": "ann", "term": TERM_MS}, callers.header("root"))[2]
    page = Page(chromium, f"http://127.0.0.1:{admin_port if on_admin_port else agent.http_port}/", callers.tokens["user"])
    chromium.execute_script("location.hash = '#default/job'")
    page.wait_for_requests("/elections/default/job", 6)
    page.until(lambda: page.buttons() == offered, f"the buttons {offered}")
    assert page.text("#one [data-key='Fencing token'] dd") in lease
    assert sum("permission denied" in event.get("why", "") for event in agent.events()) <= 2  # The page does not repeat its check.


def test_leaving_the_page_requires_confirmation_during_a_step_down(agent, chromium):  # noqa: F811
    # WebDriver accepts the browser's question by itself, so the test checks whether the page requests it.
    is_guarded = "return !dispatchEvent(new Event('beforeunload', { cancelable: true }))"
    campaign(agent, "job", "ann")
    page = open_job(chromium, agent)
    page.press("Step down")
    page.confirm()
    page.reports("Waiting for ann to stop")
    assert chromium.execute_script(is_guarded)
    stop_when_drained(agent, "ann")
    page.reports("ann has stepped down.")
    assert not chromium.execute_script(is_guarded)


@pytest.mark.parametrize("has_completed", [True, False])
def test_the_placeholder_resigns_after_a_lost_response(agent, chromium, has_completed):  # noqa: F811
    campaign(agent, "job", "ann")
    page = open_job(chromium, agent)
    intercept(page, "if (method === 'PUT') { %s return new Response('', { status: 504 }); }" % ("await real(url, options);" if has_completed else ""))
    page.press("Step down")
    page.confirm()
    if has_completed:
        stop_when_drained(agent, "ann")
    result = page.reports("may still be running")
    assert leader(agent) == ("" if has_completed else "ann")
    assert f"{PLACEHOLDER} {'has resigned' if has_completed else 'becomes the leader'}" in result


def test_a_candidate_is_selected_by_a_click_and_a_typed_name_is_trimmed(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann")
    with waiting(agent, "bob"):
        page = open_job(chromium, agent)
        page.until(lambda: page.all(".candidates button"), "the candidate")[0].click()
        assert page.all("#one [name=to]")[0].get_attribute("value") == "bob"
        hand_over(page, " ")
        stop_when_drained(agent, "ann")
        page.reports("Handed over to bob.")


def reopen(page):
    page.driver.execute_script("document.getElementById('one').close()")
    page.until(lambda: "#" not in page.driver.current_url, "the list")
    page.driver.execute_script("location.hash = '#default/job'")


def test_sightings_of_a_candidate_outlive_the_dialog(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann")
    page = open_job(chromium, agent)
    intercept(page, """if (url.pathname === '/elections/default/job') {
        const info = await (await real(url, options)).json();
        window.seen ??= Date.now() - 10e3;
        info.candidates.push({ name: 'bob', priority: 1, leading: false, last_seen: new Date(seen).toISOString() });
        return Response.json(info);
    }""")
    page.until(lambda: "bob" in page.text("#one .candidates"), "the first sighting")
    assert suggestions(page) == []
    hand_over(page, "bob")
    question = chromium.switch_to.alert.text
    chromium.switch_to.alert.dismiss()
    assert '"bob" was last seen' in question
    chromium.execute_script("seen = Date.now() - 4e3")
    page.until(lambda: suggestions(page) == ["bob"], "the second sighting")
    reopen(page)
    page.until(page.buttons, "the actions")
    assert suggestions(page) == ["bob"]


def test_a_denial_is_checked_again_when_the_dialog_is_opened(agents, chromium, tmp_path):  # noqa: F811
    callers = Callers(tmp_path / "tokens", user="observer *", root="admin *")
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    agent.http("POST", "/election/job", {"candidate": "ann", "term": TERM_MS}, callers.header("root"))
    page = Page(chromium, agent.url + "/", callers.tokens["user"])
    chromium.execute_script("location.hash = '#default/job'")
    page.wait_for_requests("/elections/default/job", 4)
    assert page.buttons() == []
    callers.lines["user"] = callers.lines["user"].replace("observer", "admin")
    callers.write()
    agent.signal(signal.SIGHUP)
    wait_for(lambda: agent.http("POST", "/election/other", {"candidate": "ann", "term": TERM_MS}, callers.header("user"))[0] == 200, "the role")
    reopen(page)
    page.until(lambda: page.buttons() == ALL, "the actions")


def test_the_checkpoint_is_read_after_the_election_and_less_often(agent, chromium):  # noqa: F811
    page = Page(chromium, agent.url + "/")
    intercept(page, "if (url.pathname.startsWith('/elections/default/')) (window.reads ??= []).push([url.pathname, performance.now()]);")
    chromium.execute_script("location.hash = '#default/job'")
    page.wait_for_requests("/checkpoint", 2)
    reads = chromium.execute_script("return reads")
    assert reads[0][0] == "/elections/default/job"
    first, second, *_ = (time for path, time in reads if path.endswith("/checkpoint"))
    assert second - first >= 5000
