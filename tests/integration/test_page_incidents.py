"""What the status page shows during and after an incident, in Chromium."""
import re
import signal

import pytest

from harness.agent import wait_for
from harness.browser import Page, chromium, red_texts  # noqa: F401
from harness.bulk import store_job
from harness.callers import Callers
from harness.electctl import Electctl
from harness.page_site import TERM_MS, campaign, intercept, store  # noqa: F401
from harness.pairs import postgres_for
from harness.shards import Member
from test_page_jobs import attempt, record, recovered
from test_page_recovery import go_offline

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("page")]


def counts(page, led, vacant):
    page.until(lambda: re.search(rf"With leader\n{led}\nWithout leader\n{vacant}(\n|$)", page.text("#figures")), f"{led} led and {vacant} vacant")


def row(page, name):
    return page.driver.execute_script(
        "return [...document.querySelectorAll('#rows tr')].find((row) => row.cells[0].innerText === arguments[0])?.innerText ?? ''", name)


def skip_time(page, seconds):
    """Moves the page's monotonic clock."""
    page.driver.execute_script("const now = performance.now.bind(performance); performance.now = () => now() + arguments[0]", seconds * 1000)


@pytest.mark.parametrize("viewer, scope", [("monitor", None), ("agent", None), ("agent", "default e*")], ids=["monitor", "agent", "limited-token"])
def test_a_dead_leader_is_not_shown_in_a_hold_off(request, clock, agents, chromium, tmp_path, viewer, scope):  # noqa: F811
    postgres = postgres_for(request)
    callers = Callers(tmp_path / "tokens", boss="admin *", viewer=f"observer {scope or '*'}")
    settings = {"STORE": postgres.url(), "STORE_HOLDOFF": "20m"}
    agent = agents(DRIVER=None, AUTH_TOKENS_FILE=callers.path, **settings).start()

    def lead(verb, name, **body):
        return agent.http(verb, f"/election/{name}", body, callers.header("boss"))[0] == 200

    # The first and the last leader die, and the last one's row is out of sight.
    names = [f"e{i:02}" for i in range(4 if scope else 40)]
    for name in names:
        assert lead("POST", name, candidate="ann", term=20000 if name in (names[0], names[-1]) else TERM_MS)
    tokens = {name: re.search(r'"token":"(\d+)"', agent.http("GET", f"/election/{name}", None, callers.header("boss"))[2])[1] for name in names}
    server = agents("monitor", **settings).as_monitor().start() if viewer == "monitor" else agent
    page = Page(chromium, server.url + "/", callers.tokens["viewer"] if server is agent else None)
    counts(page, len(names), 0)
    page.until(lambda: re.search(r"\d+ s", row(page, "e00")), "the first read")

    postgres.shut_down(signal.SIGQUIT)
    clock.wait_for(lambda: page.text("#touch").startswith("Store unavailable"), "the outage")
    postgres.start()
    for name in names[1:-1]:
        clock.wait_for(lambda name=name: clock.call(lead, "PATCH", name, leader="ann", term=TERM_MS, token=tokens[name]), "the renewal")
    clock.advance(30)
    page.until(lambda: page.text("#touch") == "Live", "the recovery")
    counts(page, len(names) - 2, 2)
    page.until(lambda: re.search("No leader\nHold-off until|Stopped renewing" if scope else "No leader\nHold-off until", row(page, "e00")), "the reason")
    assert "vacant for" not in row(page, "e00")


@pytest.mark.parametrize("later", [None, "page", "monitor"])
def test_a_monitor_finds_a_dead_leader_out_of_sight_after_a_short_outage(request, clock, agents, chromium, later):  # noqa: F811
    postgres = postgres_for(request)
    settings = {"STORE": postgres.url(), "STORE_HOLDOFF": "20m"}
    campaign(agents(DRIVER=None, **settings).start(), "job", "ann", 120000)
    monitor = agents("monitor", **settings).as_monitor().start()
    page = None if later else Page(chromium, monitor.url + "/?search=other")
    postgres.crash()
    clock.wait_for(lambda: monitor.metric("election_agent_store_epoch_changes_total"), "the monitor to detect the crash")
    if later == "monitor":
        monitor = agents("second", **settings).as_monitor().start()
    page = page or Page(chromium, monitor.url + "/?search=other")
    page.wait_for_requests("/elections/default?", 1)
    clock.advance(130)
    counts(page, 0, 1)


@pytest.mark.parametrize("age_s, scope", [(4000, None), (0, "default j*")], ids=["old", "limited-token"])
def test_a_healthy_monitor_lists_no_leaders(request, clock, agents, chromium, tmp_path, age_s, scope):  # noqa: F811
    url = postgres_for(request).url()
    callers = Callers(tmp_path / "tokens", viewer=f"observer {scope or '*'}")
    monitor = agents("monitor", STORE=url, AUTH_TOKENS_FILE=callers.path if scope else None).as_monitor().start()
    clock.step_wall(age_s)
    campaign(agents(DRIVER=None, STORE=url).start(), "job", "ann")
    page = Page(chromium, monitor.url + "/", callers.tokens["viewer"] if scope else None)
    page.shows(job="ann")
    page.wait_for_requests("/metrics", 2)
    assert not chromium.execute_script("return performance.getEntriesByType('resource').filter(({ name }) => name.includes('/elections/default?')).length")


def test_a_leader_that_restores_its_lease_late_is_shown_again(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann")
    page = Page(chromium, agent.url + "/")
    page.until(lambda: " min" in row(page, "job"), "the first read")
    intercept(page, """
        if (!window.isRestored && url.pathname === '/election/default/job') return Response.json({ code: 'UNAVAILABLE', message: 'hold-off' }, { status: 412 });
        if (!window.isRestored && url.pathname === '/elections/default/job') {
            return Response.json({ ...await (await real(url, options)).json(), leader: '', elected_at: '', term: 0, blocked: 'hold_off', blocked_for: 60000 });
        }""")
    counts(page, 0, 1)
    page.until(lambda: "No leader\nHold-off until" in row(page, "job"), "the reason")
    assert "vacant for" not in row(page, "job") and "Time without leader\nUnknown" in page.text("#figures")
    chromium.execute_script("search.value = 'other'; search.dispatchEvent(new Event('input')); window.isRestored = true")
    counts(page, 1, 0)


def test_the_leaders_are_listed_gradually_and_only_during_a_hold_off(agent, chromium):  # noqa: F811
    for i in range(12):
        campaign(agent, f"kind-{i}/job", "ann")
    campaign(agent, "default/vacant", "ann", 1000)
    page = Page(chromium, agent.url + "/?search=vacant")
    page.shows(vacant="No leader")
    intercept(page, """
        if (url.pathname === '/status') (window.rounds ??= []).push(0);
        if (/^.elections.kind-\\d+$/.test(url.pathname)) rounds[rounds.length - 1]++;
        if (url.pathname === '/elections/default/vacant' && !window.wasBlocked) {
            window.wasBlocked = true;
            search.value = 'hidden';
            search.dispatchEvent(new Event('input'));
            return Response.json({ ...await (await real(url, options)).json(), blocked: 'hold_off', blocked_for: 8000 });
        }""")
    page.until(lambda: re.search(r",10,(10,)*\d,(0,)*0,0$", chromium.execute_script("return `,${window.rounds}`")), "the listings to end")


def test_the_jobs_are_listed_again_after_a_slow_listing(agent, chromium):  # noqa: F811
    store_job(agent, "backup", recovered())
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#job-rows .state") == "ok", "the job")
    intercept(page, """if (url.pathname === '/jobs' && !window.wasSlow) {
        const response = await real(url, options);
        window.wasSlow = true;
        return new Promise((resolve) => setTimeout(resolve, 4000, response));
    }""")
    page.until(lambda: chromium.execute_script("return window.wasSlow"), "the slow listing")
    store_job(agent, "backup", record(attempt=attempt("failed")))
    page.until(lambda: page.text("#job-rows .state") == "failed", "the failure")


def test_stopped_groups_are_unknown_while_the_checkpoints_cannot_be_listed(agent, chromium):  # noqa: F811
    page = Page(chromium, agent.url + "/")
    was_listed = "return performance.getEntriesByType('resource').some(({ name }) => name.includes('/checkpoints?'))"
    page.until(lambda: chromium.execute_script(was_listed), "the first listing")
    intercept(page, "if (url.pathname === '/checkpoints' && !window.isRepaired) return Response.json({ message: 'no reply' }, { status: 503 });")

    def after_a_pause(is_unknown):
        skip_time(page, 60)
        return ("Stopped groups\nUnknown" in page.text("#figures")) == is_unknown

    page.until(lambda: after_a_pause(is_unknown=True), "the failure")
    assert page.all("[data-key='Stopped groups']")[0].get_attribute("title") == "Cannot list the checkpoints: no reply"
    chromium.execute_script("window.isRepaired = true")
    page.until(lambda: after_a_pause(is_unknown=False), "the next listing")


def test_old_jobs_show_their_age(agent, chromium):  # noqa: F811
    store_job(agent, "backup", recovered())
    page = Page(chromium, agent.url + "/#default/backup")
    page.until(lambda: "Next run" in page.text("#one .job"), "the job")
    intercept(page, "if (url.pathname === '/jobs' && !window.release) await new Promise((resolve) => { window.release = resolve; });")
    page.until(lambda: chromium.execute_script("return !!window.release"), "the listing that hangs")
    skip_time(page, 120)
    page.until(lambda: page.text("#jobs-age").startswith("Listed 2 min") and "Listed\n2 min" in page.text("#one .job"), "the age")
    assert "Failed or overdue jobs\n0 (2 min" in page.text("#figures") and page.text("#touch") == "Live"
    chromium.execute_script("release()")
    page.until(lambda: page.text("#jobs-age") == "" and "Listed" not in page.text("#one .job"), "a current listing")


def test_a_crashed_election_is_shown_on_a_new_page(store, chromium):  # noqa: F811
    agent = store()
    server = store("other") if store.postgres else agent
    for name in "crashed", "recovered":
        campaign(agent, name, "ann", 1000)
    for name in "crashed", "recovered":
        wait_for(lambda name=name: "expired" in str(server.json("GET", f"/elections/default/{name}")), "the expiry")
    campaign(agent, "recovered", "bob")
    assert agent.json("DELETE", "/election/recovered", {"leader": "bob"})[0] == 200
    page = Page(chromium, server.url + "/")
    counts(page, 0, 1)
    page.until(lambda: re.search("No leader.*vacant for", row(page, "crashed"), re.S), "the vacancy")
    assert page.text("#try") == ""


def test_a_finished_command_is_not_a_crash(agent, chromium):  # noqa: F811
    page = Page(chromium, agent.url + "/")
    assert Electctl(agent).run("run", "once", "--once", "--term", "1s", "--", "true")[0] == 0
    wait_for(lambda: "expired" in str(agent.json("GET", "/elections/default/once")), "the expiry")
    campaign(agent, "later", "ann")
    page.shows(once="No leader", later="ann")
    assert red_texts(chromium) == []
    Page(chromium, agent.url + "/").shows(later="ann")


def test_a_crashed_group_is_one_row_on_a_new_page(agents, chromium):  # noqa: F811
    agent = agents(METRIC_ENABLE="false").start()  # The metrics would name the group.
    for name in "member-0", "0-of-2", "1-of-2":
        campaign(agent, f"orders.{name}", "ann", 1000, metadata="2")
    wait_for(lambda: "expired" in str(agent.json("GET", "/elections/default/orders.1-of-2")), "the expiry")
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text(".group.vacant summary") == "2 shards, no members, 2 without owner" and page.text("#count") == "1", "the group")
    counts(page, 0, 2)


@pytest.mark.parametrize("is_connected", [True, False])
def test_elections_leave_the_page_with_the_permission_for_them(agents, chromium, tmp_path, is_connected):  # noqa: F811
    callers = Callers(tmp_path / "tokens", boss="admin *", viewer="observer *")
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    for name in "orders/sync", *(f"default/e{i:02}" for i in range(90)):
        assert agent.http("POST", f"/election/{name}", {"candidate": "ann", "term": TERM_MS}, callers.header("boss"))[0] == 200
    member = Member(agent, "ann", shards=2, term=TERM_MS, headers=callers.header("boss"))
    member.take(member.assign())
    page = Page(chromium, agent.url + "/", callers.tokens["viewer"])
    counts(page, 93, 0)

    def narrow(before, after):
        callers.lines["viewer"] = callers.lines["viewer"].replace(before, after)
        callers.write()
        agent.signal(signal.SIGHUP)

    chromium.execute_script("""new MutationObserver(() => { window.showedVacancy ||= rows.textContent.includes('No leader'); })
        .observe(rows, { subtree: true, childList: true, characterData: true })""")
    reconnect = None if is_connected else go_offline(page)
    narrow("*", "orders")
    if reconnect:
        wait_for(lambda: '"partial":true' in agent.http("GET", "/checkpoints", None, callers.header("viewer"))[2], "the new permissions")
        reconnect()
    page.shows(sync="ann")
    counts(page, 1, 0)
    page.wait_for_requests("/metrics", 1)
    assert not chromium.execute_script("return window.showedVacancy")
    assert len([line for line in page.words() if "status of 403" in line]) <= 5

    narrow("orders", "unused")
    page.until(lambda: page.text("#try").endswith("to report a missing leader.") and not page.all("#rows tr"), "the empty list")
    assert "No election that you may observe has a leader" in page.text("#try")


def test_the_request_rate_is_that_of_one_agent(agent, chromium):  # noqa: F811
    page = Page(chromium, agent.url + "/")
    # Two agents with different counters respond in turn. Each serves 1,000 requests a second.
    intercept(page, """if (url.pathname === '/metrics') {
        window.turn = 1 + (window.turn ?? 0) % 2;
        return new Response(`process_start_time_seconds 1790000000.00000${turn}
election_agent_request_duration_seconds_count{action="campaign"} ${Date.now() + turn * 1e9}`);
    }""")
    page.until(lambda: re.search(r"Requests at one agent\n(1(\.\d+)?K|\d{3})/s", page.text("#figures")), "the rate")


def test_an_outage_stays_visible_on_a_phone_and_hides_the_state_of_a_job(agent, chromium, request):  # noqa: F811
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {}))
    chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 360, "height": 600, "deviceScaleFactor": 1, "mobile": False})
    store_job(agent, "backup", recovered())
    for i in range(10):
        campaign(agent, f"e{i}", "ann")
    page = Page(chromium, agent.url + "/#default/backup")
    page.until(lambda: "Next run" in page.text("#one"), "the job")
    go_offline(page)
    assert "Next run" not in page.text("#one")
    assert chromium.execute_script("""one.close(); scrollTo(0, 1000);
        return [scrollY, banner.getBoundingClientRect().top, getComputedStyle(rows.rows[0].cells[1], '::before').content]""") == [1000, 0, '"Last known"']
