"""Updates, searches, times and the dialog of the status page, in Chromium."""
import calendar
import re
import time

import pytest

from harness.browser import Page, chromium  # noqa: F401
from harness.bulk import store_job
from harness.page_site import TERM_MS, campaign
from harness.shards import Member, settle

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("page")]
DAY_S = 86400


def at(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(time.time() + seconds))


def job(result="failed", age_s=3600, error="DiskFull"):
    attempt = {"result": result, "status": 1, "number": 1, "host": "web-1", "duration_ms": 0, "error": error,
               **dict.fromkeys(["period", "invoked_at", "started_at"], at(-age_s))}
    return {"job": {"schedule": "0 2 * * *", "next_at": at(3.51 * DAY_S), "due_at": at(4 * DAY_S), **({"attempt": attempt} if result else {})}}


def select(page, css):
    page.until(lambda: page.text(css), css)
    return page.driver.execute_script("getSelection().selectAllChildren(document.querySelector(arguments[0])); return `${getSelection()}`", css)


def selection(page):
    return page.driver.execute_script("return `${getSelection()}`")


def names(page, css):
    return [cell.text for cell in page.all(f"{css} th")]


def search(page, css, text):
    page.driver.execute_script("""const field = document.querySelector(arguments[0]);
        field.value = arguments[1];
        field.dispatchEvent(new Event('input'));""", css, text)


@pytest.mark.parametrize("css", [".now dl > :nth-child(2) dd", ".job dl > :nth-child(4) dd span", ".candidates tbody th", ".events li:last-child b"])
def test_the_dialog_keeps_its_selection_and_scroll_position(agent, chromium, css):  # noqa: F811
    for i in range(30):
        agent.json("PUT", "/election/backup", {"leader": "a" if i == 29 else f"b{i}", "term": TERM_MS})
    store_job(agent, "backup", job(), running=True)
    page = Page(chromium, agent.url + "/#default/backup")
    selected = select(page, f"#one {css}")
    chromium.execute_script("window.events = document.querySelector('.events ol'); events.scrollTop = 100")
    campaign(agent, "backup", "newcomer")
    page.until(lambda: "newcomer" in page.text("#one .candidates"), "an update")
    page.wait_for_requests("/elections/default/backup", 2)
    assert selection(page) == selected != ""
    assert chromium.execute_script("return [events.isConnected, events.scrollTop]") == [True, 100]


def test_a_job_keeps_the_focus_when_its_row_moves(agent, chromium):  # noqa: F811
    for name in "abc":
        store_job(agent, name, job(None))
    page = Page(chromium, agent.url + "/")
    page.until(lambda: names(page, "#job-rows") == ["a", "b", "c"], "the jobs")
    chromium.execute_script("document.querySelector('#job-rows tr:last-child a').focus()")
    for record, order in (job(), ["c", "a", "b"]), (job(None), ["a", "b", "c"]):
        store_job(agent, "c", record)
        page.until(lambda order=order: names(page, "#job-rows") == order, "the new order")
        assert chromium.switch_to.active_element.text == "c"


def test_an_election_keeps_the_focus_and_selection_when_its_row_moves(agent, chromium):  # noqa: F811
    for name in "abc":
        campaign(agent, name, f"leader-{name}")
    page = Page(chromium, agent.url + "/")
    search(page, "#order", "leader")
    page.until(lambda: names(page, "#rows") == ["a", "b", "c"], "the elections")
    chromium.execute_script("document.querySelector('#rows tr:last-child a').focus()")
    select(page, "#rows tr:last-child a")
    agent.json("PUT", "/election/c", {"leader": "first", "term": TERM_MS})
    page.until(lambda: names(page, "#rows") == ["c", "a", "b"], "the new order")
    assert chromium.switch_to.active_element.text == selection(page) == "c"
    selected = select(page, "#figures dt")
    page.wait_for_requests("/metrics", 1)
    assert selection(page) == selected


def test_a_search_matches_what_is_shown(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann", metadata="10.0.0.7:9000")
    campaign(agent, "cron/report", "electctl/pause@web-1.0123abcd")
    settle([Member(agent, name, shards=1, term=TERM_MS) for name in ("bob", "idle")])
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#count") == "3", "the elections")
    for text, found in {"fault": [], "default/job": ["job"], "0.0.7": ["job"], "ANN job": ["job"], "ann report": [], "cron/rep": ["reportcron"],
                        "paused from": ["reportcron"], "idle": ["orders"]}.items():
        search(page, "#search", text)
        assert names(page, "#rows") == found, text
        assert page.text("#empty") == ("" if found else "No elections match the filter.")


def test_a_search_for_jobs_matches_what_is_shown(agent, chromium):  # noqa: F811
    store_job(agent, "backup", job())
    store_job(agent, "report", job(None))
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#job-count") == "2", "the jobs")
    for text, found in {"fault": [], "diskfull web-1": ["backup"], "never": ["report"], "rep": ["report"]}.items():
        search(page, "#job-search", text)
        assert names(page, "#job-rows") == found, text
        assert ("No jobs match" in page.text("#jobs")) == (not found)


def test_a_search_survives_a_reload(agent, chromium):  # noqa: F811
    for election in "cron/a&b", "cron/c", "a&b":
        campaign(agent, election, "ann")
    store_job(agent, "backup", job())
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#count") == "3", "the elections")
    fields = {"#search": "a&b", "#kind": "cron", "#order": "recent", "#job-search": "none"}
    for css, text in fields.items():
        search(page, css, text)
    chromium.refresh()
    page.until(lambda: page.text("#count") == "1 of 3" and page.text("#job-count") == "0 of 1", "the filtered tables")
    assert {css: page.all(css)[0].get_property("value") for css in fields} == fields


def test_times_have_a_zone_and_older_ones_a_date(agent, chromium, request):  # noqa: F811
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""}))
    chromium.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    ages = {"a": 3600, "b": 3 * DAY_S, "c": 400 * DAY_S}
    records = {name: job(age_s=age) for name, age in ages.items()}
    for name, record in records.items():
        store_job(agent, name, record)
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#job-count") == "3", "the jobs")
    for name, pattern in {"a": "%I:%M:%S %p", "b": "%b %-d, %I:%M %p", "c": "%b %-d, %Y, %I:%M %p"}.items():
        failed_at = calendar.timegm(time.strptime(records[name]["job"]["attempt"]["started_at"], "%Y-%m-%dT%H:%M:%S.000Z"))
        row = re.sub(r"\s", " ", page.all("#job-rows tr")[list(ages).index(name)].text)
        assert time.strftime(pattern, time.gmtime(failed_at + 9 * 3600)) + " GMT+9 on web-1" in row and "in 3 d 12 h" in row


def test_the_dialog_shows_the_checkpoint(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann")
    page = Page(chromium, agent.url + "/#default/job")
    for value in "offset=1", "<b>offset=2</b>":
        assert agent.json("PUT", "/elections/default/job/checkpoint", {"leader": "ann", "value": value})[0] == 200
        page.until(lambda value=value: f"Checkpoint\n{value}" in page.text("#one"), "the checkpoint")


def test_a_link_may_have_a_plain_slash(agent, chromium):  # noqa: F811
    campaign(agent, "default/team%2Fjob", "ann")
    page = Page(chromium, agent.url + "/#default/team/job")
    page.until(lambda: "ann" in page.text("#one .now"), "the election")


def test_unusual_names_have_a_visible_link_and_an_explanation(agent, chromium):  # noqa: F811
    for name in "%20", "%2E%2E":
        assert campaign(agent, f"default/{name}", "ann")["elected"]
    page = Page(chromium, agent.url + "/#default/..")
    page.shows(**{'" "': "ann", "..": "ann"})
    assert "Use electctl elect info" in page.text("#one .now")


def test_only_a_click_outside_closes_the_dialog(agent, chromium):  # noqa: F811
    campaign(agent, "job", "ann")
    page = Page(chromium, agent.url + "/#default/job")
    page.until(page.buttons, "the dialog")
    for offset, stays_open in (5, True), (-5, False):
        box = chromium.execute_script("return document.getElementById('one').getBoundingClientRect()")
        for action in "mousePressed", "mouseReleased":
            chromium.execute_cdp_cmd("Input.dispatchMouseEvent",
                                     {"type": action, "x": box["left"] + offset, "y": box["top"] + 50, "button": "left", "clickCount": 1})
        assert page.all("#one")[0].is_displayed() == stays_open


def test_the_page_fits_a_narrow_window(agent, chromium, request):  # noqa: F811
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {}))
    chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 320, "height": 600, "deviceScaleFactor": 1, "mobile": False})
    election = "a-long-name-of-a-kind-" * 2 + "/job"
    campaign(agent, election, "billing-7d4b9c6f5d-x2x9z.0123abcd", metadata="m" * 100)
    page = Page(chromium, f"{agent.url}/#{election}")
    page.until(page.buttons, "the dialog")
    assert chromium.execute_script("""return [...document.querySelectorAll('html, #one')]
        .filter((node) => node.scrollWidth > node.clientWidth).map((node) => node.tagName)""") == []
