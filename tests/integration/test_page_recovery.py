"""The status page after a disconnection or a change of its store, and in many tabs, in Chromium."""
import pytest

from harness.agent import wait_for
from harness.browser import Page, chromium  # noqa: F401
from harness.electctl import Electctl
from harness.page_site import TERM_MS, campaign, store  # noqa: F401
from harness.shards import Member, settle

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("page")]


def go_offline(page):
    """Ends the event stream, and fails every request until the returned function is called."""
    page.driver.execute_script("window.realFetch = fetch; window.fetch = () => Promise.reject(new TypeError()); stop()")
    page.until(lambda: page.text("#touch").startswith("Disconnected"), "the disconnection")
    return lambda: page.driver.execute_script("window.fetch = realFetch")


def open_group(browser, agent):
    settle([Member(agent, "ann", shards=1, term=TERM_MS)])
    page = Page(browser, agent.url + "/")
    page.until(lambda: page.all(".slices .moved"), "the history")
    assert not page.all(".slices .gap, .slices .paused")
    return page


def test_the_history_of_a_group_shows_a_vacancy_during_a_disconnection(store, chromium):  # noqa: F811
    agent = store()
    page = open_group(chromium, agent)
    reconnect = go_offline(page)
    agent.json("DELETE", "/election/orders.0-of-1", {"leader": "ann.x1"})
    campaign(agent, "orders.0-of-1", "ann.x2", 1000)
    wait_for(lambda: campaign(agent, "orders.0-of-1", "ann.x3")["elected"], "the lease to expire")
    reconnect()
    page.until(lambda: page.text("#touch") == "Live" and page.all(".slices .gap"), "the vacancy")


@pytest.mark.parametrize("store", ["postgres"], indirect=True)
def test_the_history_of_a_group_shows_a_store_outage(store, chromium):  # noqa: F811
    agent = store()
    page = open_group(chromium, agent)
    agent.json("DELETE", "/election/orders.0-of-1", {"leader": "ann.x1"})
    campaign(agent, "orders.0-of-1", "ann.x2", 3000)
    store.postgres.shut_down()
    page.until(lambda: page.text("#touch").startswith("Store unavailable") and "down" in page.text("#nodes"), "the outage")
    page.wait_for_requests("/metrics", 2)
    assert "ms" not in page.text("#nodes")
    chromium.execute_script("window.realFetch = fetch; window.fetch = () => Promise.reject(new TypeError())")
    store.postgres.start()
    wait_for(lambda: campaign(agent, "orders.0-of-1", "ann.x3").get("elected"), "a new owner")
    chromium.execute_script("window.fetch = realFetch")
    page.until(lambda: page.text("#touch") == "Live" and page.all(".slices .gap") and not page.all(".group.vacant"), "the vacancy")


def test_the_history_of_a_group_shows_a_pause(store, chromium):  # noqa: F811
    agent = store()
    page = open_group(chromium, agent)
    for name in "electctl/pause@web-1.0123abcd", "ann.x2":
        agent.json("PUT", "/election/orders.0-of-1", {"leader": name, "term": TERM_MS})
    for _ in range(2):
        page.until(lambda: page.all(".slices .paused") and "paused" not in page.text(".group summary"), "the pause that has ended")
        chromium.refresh()


@pytest.mark.parametrize("is_connected", [True, False])
def test_a_retired_job_disappears(store, chromium, is_connected):  # noqa: F811
    agent = store()
    page = Page(chromium, agent.url + "/")
    assert Electctl(agent).run("run", "--once-per", "168h", "backup", "--", "true")[0] == 0
    page.until(lambda: "backup" in page.text("#job-rows"), "the job")
    reconnect = None if is_connected else go_offline(page)
    assert Electctl(agent).run("jobs", "forget", "backup")[0] == 0
    if reconnect:
        reconnect()
    page.until(lambda: page.text("#touch") == "Live" and not page.all("#job-rows tr"), "the job to disappear")
    campaign(agent, "other", "ann")
    page.shows(other="ann")

    campaign(agent, "backup", "bob", 1000)
    page.shows(backup="No leader", other="ann")


def test_the_elections_of_a_former_store_disappear(store, chromium):  # noqa: F811
    agent = store()
    campaign(agent, "cron/former", "ann")
    campaign(agent, "both", "ann")
    page = open_group(chromium, agent)
    agent.stop()
    agent = store("second", HTTP_PORT=agent.http_port, KEY_PREFIX="other")
    campaign(agent, "both", "bob")
    page.shows(both="bob")
    assert page.text("#kind").split("\n") == ["All kinds", "default"]
    page.until(lambda: " min" in page.text("#rows .left"), "the remaining lease")


@pytest.mark.parametrize("required", [None, "default/job"])
def test_an_empty_store_gives_the_hint_about_the_key_prefix(store, agents, chromium, required):  # noqa: F811
    agent = server = store(METRIC_REQUIRED_ELECTIONS=required)
    if store.postgres:
        server = agents("monitor", STORE=store.postgres.url(), METRIC_REQUIRED_ELECTIONS=required).as_monitor().start()
    page = Page(chromium, server.url + "/")
    page.shows(**{"job": "No leader"} if required else {})
    page.until(lambda: "key prefix" in page.text("#try"), "the hint")
    assert ("required_elections" in page.text("#try")) == (not required)
    campaign(agent, "job", "ann")
    page.shows(job="ann")
    agent.json("DELETE", "/election/job", {"leader": "ann"})
    page.shows(job="No leader")
    assert page.text("#try") == ""
    server.stop()


def close_other_tabs(browser, first):
    for handle in set(browser.window_handles) - {first}:
        browser.switch_to.window(handle)
        browser.close()
    browser.switch_to.window(first)


@pytest.fixture
def first_tab(chromium):  # noqa: F811
    first = chromium.current_window_handle
    chromium.set_page_load_timeout(30)
    yield first
    close_other_tabs(chromium, first)
    chromium.set_page_load_timeout(300)


def open_tabs(browser, url, count):
    for _ in range(count):
        browser.switch_to.new_window("tab")
        Page(browser, url)


def wait_for_streams(agent, count):
    wait_for(lambda: agent.metric("election_agent_streams", type="observe") == count, f"{count} streams")


def test_three_tabs_keep_their_streams(agent, chromium, first_tab):  # noqa: F811
    page = Page(chromium, agent.url + "/")
    open_tabs(chromium, agent.url + "/", 2)
    campaign(agent, "job", "ann", 1000)
    page.shows(job="No leader")
    wait_for_streams(agent, 3)
    chromium.switch_to.window(first_tab)
    page.shows(job="No leader")
    page.until(lambda: "Without leader\n1" in page.text("#figures"), "the expired lease")


def test_a_tab_without_a_stream_finds_an_expired_lease_out_of_sight(agent, chromium, first_tab):  # noqa: F811
    for name in *(f"e{i:02}" for i in range(60)), "job", "resigned":
        campaign(agent, name, "ann")
    page = Page(chromium, agent.url + "/")
    open_tabs(chromium, agent.url + "/", 3)
    wait_for_streams(agent, 3)
    for name in "job", "resigned":
        agent.json("DELETE", f"/election/{name}", {"leader": "ann"})
    campaign(agent, "job", "ann", 1000)
    page.until(lambda: "Without leader\n1" in page.text("#figures"), "the lease to expire")
    chromium.switch_to.window(first_tab)
    page.until(lambda: "With leader\n60\nWithout leader\n1\n" in page.text("#figures"), "the expired lease")


def test_many_ended_leases_are_read_gradually(agent, chromium):  # noqa: F811
    names = [f"e{i:02}" for i in range(21)]
    for name in names:
        campaign(agent, name, "ann")
    page = Page(chromium, agent.url + "/")
    page.until(lambda: "With leader\n21" in page.text("#figures"), "the leaders")
    go_online = go_offline(page)
    for name in names:
        agent.json("DELETE", f"/election/{name}", {"leader": "ann"})
    chromium.execute_script("""
        const real = realFetch;
        window.reads = {};
        window.realFetch = (url, ...rest) => {
          const name = /elections\\/default\\/(e\\d+)/.exec(url)?.[1];
          if (name) reads[name] ??= performance.now();
          return real(url, ...rest);
        };""")
    go_online()
    page.until(lambda: len(chromium.execute_script("return reads")) == len(names), "a read of each election")
    times_ms = sorted(chromium.execute_script("return reads").values())
    assert times_ms[-1] - times_ms[-10] > 1000


@pytest.mark.parametrize("kind", ["tab", "window"])
def test_ten_tabs_work(agent, chromium, first_tab, kind):  # noqa: F811
    campaign(agent, "job", "ann")
    for i in range(10):
        if i:
            chromium.switch_to.new_window(kind)
        page = Page(chromium, agent.url + "/#default/job")
        page.until(lambda: "ann" in page.text("#one .now"), f"the election in tab {i}")
    agent.json("PUT", "/election/job", {"leader": "bob", "term": TERM_MS})
    campaign(agent, "other", "cleo")
    for handle in chromium.window_handles:
        chromium.switch_to.window(handle)
        page.shows(job="bob", other="cleo")
        page.until(lambda: page.text("#touch") == "Live" and "bob" in page.text("#one .now"), "the new leader")
    if kind == "tab":  # Visible windows also open streams to poll.
        wait_for_streams(agent, 3)
    close_other_tabs(chromium, first_tab)
    wait_for_streams(agent, 1)
