"""Jobs on the status page, in Chromium."""
import re
import time

import pytest

from harness.browser import Page, chromium, red_texts  # noqa: F401
from harness.bulk import store_job
from harness.electctl import Electctl

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("page")]
MARKUP = 'KeyError: <img src=x onerror="alert(1)"> &amp; <b>'
NONE = "None recorded"


def at(hours):
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(time.time() + hours * 3600))


def attempt(result, hours=-1.5, **members):
    return {"result": result, "status": int(result == "failed"), "number": 1, "host": "web-1", "duration_ms": 2000,
            **dict.fromkeys(["period", "invoked_at", "started_at"], at(hours)), **members}


def record(**job):
    succeeded = job.get("attempt", {}).get("result") == "succeeded"
    success = {"invoked_at": job["attempt"]["period"], "finished_at": at(-1.5), "host": "web-1", "candidate": "a"} if succeeded else {}
    return {**success, "job": {"schedule": "0 2 * * *", "runner": "service", "next_at": at(3.5), "due_at": at(15.5), **job}}


def recovered():
    return record(attempt=attempt("succeeded"), history="s" * 27 + "rff", last_failure=attempt("failed", -25, host="<i>web-2", error=MARKUP))


def table(page):
    """The text of each job's cells by column heading."""
    return page.driver.execute_script("""
        const [head, ...rows] = [...document.getElementById('job-table').rows].map((row) => [...row.cells].map((cell) => cell.innerText.trim()));
        return Object.fromEntries(rows.map((row) => [row[0], Object.fromEntries(row.map((text, i) => [head[i], text]))]));""")


def open_page(browser, agent, **records):
    for name, value in records.items():
        store_job(agent, name, value, running=name == "running")
    page = Page(browser, agent.url + "/")
    page.until(lambda: table(page).keys() >= records.keys(), "the jobs")
    return page


def test_each_state_is_explained(agent, chromium):  # noqa: F811
    cases = {  # the record, and patterns for the state, the next run and the last failure
        "overdue": (record(due_at=at(-2.5), next_at=at(-4.5)), r"overdue\nby 2 h .*", r"due 4 h .* ago", NONE),
        "command": (record(attempt=attempt("failed", status=42)), "failed", "in 3 h .*", r"Failed with status 42\n.* on web-1"),
        "exhausted": (record(attempt=attempt("failed"), max_attempts=1), "failed\nno attempts left", "in 3 h .*", "Failed with .*\n.*"),
        "failing": (record(attempt=attempt("failed", error="a\u202eb"), retry_at=at(1.5)), "failed", "retry in 1 h .*", r"a\\u202eb\n.*"),
        "lost": (record(attempt=attempt("running")), "failed", "in 3 h .*", r"Lost without a result\n.* on web-1"),
        "timeout": (record(attempt=attempt("timeout", error="Canceled")), "failed", "in 3 h .*", r"Timed out: Canceled\n.* on web-1"),
        "paused": (record(paused_until=at(6.5)), r"paused\nuntil .*", "in 6 h .*", NONE),
        "postponed": (record(paused_until=at(6.5), requested_at=at(0)), r"paused\nuntil .*", "After the pause", NONE),
        "running": (record(attempt=attempt("running")), r"running\nstarted 1 h .* ago on web-1", "in 3 h .*", NONE),
        "new": (record(), "never run", "in 3 h .*", NONE),
        "recovered": (recovered(), "ok", "in 3 h .*", re.escape(MARKUP) + r"\n.* on <i>web-2"),
        "requested": (record(attempt=attempt("succeeded"), requested_at=at(0)), "ok", "Requested", NONE),
    }
    page = open_page(chromium, agent, **{name: case[0] for name, case in cases.items()})
    assert [link.text for link in page.all("#job-rows a")] == list(cases)
    for name, row in table(page).items():
        next_run, schedule = row["Next run"].split("\n")
        assert all(map(re.fullmatch, cases[name][1:], [row["State"], next_run, row["Last failure"]])) and schedule == "0 2 * * *", row
    assert "Failed with status 42" in red_texts(chromium) and not {MARKUP, "paused", "never run"} & set(red_texts(chromium))
    page.all("#job-rows a[href$=recovered]")[0].click()
    page.until(lambda: all(text in page.text("#one .job") for text in (MARKUP, "succeeded after 2 s", "Success due\nin 15 h")), "the details")
    assert not page.all("main img, #one img") and page.words() == []


def test_results_can_be_read_without_color(agent, chromium):  # noqa: F811
    page = open_page(chromium, agent, backup=recovered())
    assert page.all(".results")[0].accessible_name == "Oldest first: 26 succeeded, 1 succeeded after a retry, 2 failed, 1 succeeded"
    bars, legend = (chromium.execute_script("return [...document.querySelectorAll(arguments[0])].map((bar) => bar.offsetHeight)", css)
                    for css in (".results i", "#job-legend i"))
    succeeded, retried, failed = legend
    assert 0 < succeeded < retried < failed and bars == [succeeded] * 26 + [retried, failed, failed, succeeded]


def test_a_healthy_history_has_no_red(agent, chromium):  # noqa: F811
    page = open_page(chromium, agent, backup=record(attempt=attempt("succeeded"), history="sr"))
    assert len(page.all(".results i")) == 3 and red_texts(chromium) == []


def test_a_long_error_fits_every_window(agent, chromium, request):  # noqa: F811
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {}))
    open_page(chromium, agent, **{"long-name" * 8: record(attempt=attempt("failed", error="E" * 120, host="h" * 64), history="srf" * 10,
                                                             schedule="CRON_TZ=Europe/Berlin " + "1," * 60 + "2 * * * *")})
    for width in 320, 720, 1100, 1125, 1220, 1400:
        chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False})
        assert chromium.execute_script("""return [...document.querySelectorAll('html, #job-rows tr > *')]
            .filter((node) => node.scrollWidth > node.clientWidth).map((node) => node.dataset.label ?? node.tagName)""") == [], width


def test_a_time_zone_is_not_broken(agent, chromium, request):  # noqa: F811
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {}))
    open_page(chromium, agent, report=record(schedule="CRON_TZ=Europe/Berlin 0 2 * * *", attempt=attempt("failed", error="E " * 60)))
    for width in 1280, 1920:
        chromium.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False})
        assert chromium.execute_script("""const text = document.querySelector('#job-rows .schedule').firstChild, zone = new Range();
            zone.setStart(text, 0);
            zone.setEnd(text, text.data.indexOf(' '));
            return zone.getClientRects().length""") == 1, width


def test_a_pause_appears_without_a_reload_and_the_error_stays_selected(agent, chromium):  # noqa: F811
    page = open_page(chromium, agent, backup=recovered())
    chromium.execute_script("getSelection().selectAllChildren(document.querySelector('[data-label=\"Last failure\"] span'))")
    for words, state in (["pause", "backup", "--for", "2h"], "paused"), (["resume", "backup"], "ok"):
        assert Electctl(agent).run("jobs", *words)[0] == 0
        page.until(lambda state=state: page.text("#job-rows .state") == state, state)
    assert chromium.execute_script("return getSelection().toString()") == MARKUP


def test_a_repeated_page_fails_the_list(agent, chromium):  # noqa: F811
    page = open_page(chromium, agent, first=recovered(), second=recovered())
    # Like a proxy that replaces the query string.
    page.driver.execute_script("""
        const send = fetch;
        window.fetch = (url, options) => send(url.pathname === '/jobs' ? '/jobs?page_size=1' : url, options);""")
    store_job(agent, "third", recovered())
    page.until(lambda: "the same page arrived twice" in page.all("#jobs-failure")[0].text, "the error")


def test_a_link_to_a_job_never_shows_its_record(agent, chromium, request):  # noqa: F811
    store_job(agent, "backup", recovered())
    script = chromium.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": """
        const real = fetch;
        window.fetch = async (url, options) => {
            if (url.pathname === '/jobs') await new Promise((resolve) => setTimeout(resolve, 300));
            return real(url, options);
        };
        window.shown = '';
        new MutationObserver(() => { shown += document.getElementById('one')?.textContent; }).observe(document, { subtree: true, childList: true });"""})
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", script))
    page = Page(chromium, agent.url + "/#default/backup")
    page.until(lambda: "Next run" in page.text("#one .job"), "the job")
    assert not re.search("No leader|invoked_at", chromium.execute_script("return shown"))
