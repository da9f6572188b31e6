"""The status page in a real browser: what people see, and what they do with it."""
import re
import subprocess

import pytest

from harness.agent import wait_for
from harness.browser import BACKSPACE, ENTER, Page, chromium, red_texts  # noqa: F401
from harness.bulk import elect_all, pipeline, record_jobs
from harness.electctl import Electctl
from harness.events import Events
from harness.postgres import Postgres
from harness.shards import Member, settle

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("page")]


def campaign(agent, election, candidate, term=600000):
    return agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": term})[1]


def test_a_new_leader_is_seen_without_a_reload(agents, chromium):
    agent = agents().start()
    campaign(agent, "job", "ann")
    page = Page(chromium, agent.url + "/")
    page.shows(job="ann")
    chromium.execute_script("window.loaded = 'once'")
    agent.json("PUT", "/election/job", {"leader": "bob", "term": 600000})
    campaign(agent, "other", "cleo", 600000)
    page.shows(job="bob", other="cleo")
    campaign(agent, "short", "dan", 1000)
    page.shows(job="bob", other="cleo", short="No leader")
    page.until(lambda: " min" in page.text("#rows"), "the remaining lease")
    assert chromium.execute_script("return window.loaded") == "once" and page.words() == []


def meddle(chromium, script):
    """With each `answer` to the page's questions about the election `job`, on its way."""
    chromium.execute_script("""const real = fetch;
        window.seen = [];
        window.fetch = async (url, options) => {
            const answer = await real(url, options);
            if (url.pathname === '/elections/default/job') { %s }
            return answer;
        };""" % script)


@pytest.mark.parametrize("method, leader, shown", [("PUT", "bob", "bob"), ("DELETE", "ann", "No leader")])
def test_an_answer_that_comes_late_brings_no_former_leader_back(agent, chromium, method, leader, shown):
    page = Page(chromium, agent.url + "/")
    meddle(chromium, "const info = await answer.json(); answer.json = () => new Promise((arrive) => seen.push(() => arrive(info)));")
    campaign(agent, "job", "ann", 600000)
    page.until(lambda: chromium.execute_script("return seen.length"), "an answer that names ann")
    assert agent.json(method, "/election/job", {"leader": leader, **({"term": 600000} if method == "PUT" else {})})[0] == 200
    page.shows(job=shown)
    chromium.execute_script("seen[0]()")
    campaign(agent, "other", "cleo", 600000)  # all is drawn anew
    page.until(lambda: "other" in page.leaders(), "the other election")
    assert page.leaders() == {"job": shown, "other": "cleo"}


def test_who_cannot_answer_is_asked_again_after_a_pause(agent, chromium):
    page = Page(chromium, agent.url + "/")
    meddle(chromium, "if (seen.push(performance.now()) < 3) return new Response('no quorum', {status: 412});")
    campaign(agent, "job", "ann", 600000)
    page.until(lambda: " min" in page.text("#rows"), "what is left of the term")
    first, second, third = chromium.execute_script("return seen")
    assert min(second - first, third - second) > 1000


def test_names_stay_text_and_the_policy_holds(agents, chromium):
    agent = agents().start()
    evil = "<img src=x onerror=document.title='pwned'>&lt;b&gt;"
    campaign(agent, "%3Cscript%3Edocument.title='pwned'%3C%2Fscript%3E", evil)
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.leaders() == {"<script>document.title='pwned'</script>": evil}, "the names as they are")
    page.all("#rows a")[0].click()
    page.until(lambda: evil in page.text("#one .candidates") and "was elected" in page.text("#one .events"), "the election whole")
    assert chromium.title == "Election Agent" and not page.all("main img") and not page.all("dialog img, dialog script")
    assert page.words() == []
    assert "TrustedHTML" in chromium.execute_script("try { document.body.innerHTML = '<b>'; } catch (error) { return `${error}`; }")


def test_five_thousand_elections_are_searched_as_quickly(agents, chromium):
    agent = agents(EMBEDDED_PATH=":memory:").start()
    pipeline(agent, [("POST", f"/election/bulk/item-{i:04}", {"candidate": f"node-{i % 7}", "term": 3600000}) for i in range(5000)])
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#count") == "5000", "all of them")
    assert len(page.all("#rows tr")) == 100
    took = chromium.execute_script("""
        const search = document.getElementById('search');
        search.value = 'node-3 item-49';
        const began = performance.now();
        search.dispatchEvent(new Event('input'));
        return performance.now() - began;""")
    found = page.leaders()
    assert found == {f"item-{i}": "node-3" for i in range(4900, 5000) if i % 7 == 3}
    print(f"a search in 5,000 elections: {took:.0f} ms")


def test_it_says_when_it_has_lost_touch_and_finds_back(agents, chromium):
    agent = agents().start()
    campaign(agent, "job", "ann")
    page = Page(chromium, agent.url + "/")
    page.shows(job="ann")
    agent.kill()
    page.until(lambda: page.text("#touch").startswith("Disconnected. Last updated"), "the page to say so")
    agent.start()
    agent.json("PUT", "/election/job", {"leader": "bob", "term": 600000})
    page.until(lambda: page.text("#touch") == "Live", "the page to be in touch again")
    page.shows(job="bob")


def test_a_pause_is_shown_with_its_host(agents, chromium):
    agent = agents().start()
    for election in "job", "orders.0-of-1":
        campaign(agent, election, "electctl/pause@web-1.0123abcd")
    agent.json("POST", "/election/orders.member-0", {"candidate": "ann", "term": 600000, "metadata": "1"})
    campaign(agent, "report", holder := "electctl/jobs.pause@web-2.0123abcd")
    record = {"leader": holder, "token": agent.json("GET", "/election/report")[1]["token"], "value": '{"job":{"due_at":"2020-01-01T00:00:00Z"}}'}
    assert agent.json("PUT", "/elections/default/report/checkpoint", record)[0] == 200
    page = Page(chromium, agent.url + "/")
    page.until(lambda: all(text in page.text("#rows") for text in ("Paused from web-1", "1 paused from web-1")), "the elections")
    page.until(lambda: page.all(".state.paused") and page.text(".state.paused + .note") == "from web-2", "the job")
    campaign(agent, "working", "ann")
    page.until(lambda: re.match(r"With leader\n1\nPaused\n3\nPaused for\n\d+ s\n", page.text("#figures")), "the summary")
    chromium.execute_script("document.getElementById('rows').scrollIntoView()")
    page.until(lambda: len(page.all("#rows td > .dot.other")) == 2 and page.all("#rows .reigns .other"), "the neutral color")


def test_store_outage_shows_no_leader_as_current(agents, chromium, redis):
    agent = agents(DRIVER="redis", STORE=redis.url).start()
    campaign(agent, "job", "ann", 600000)
    page = Page(chromium, agent.url + "/#default/job")
    page.until(lambda: "ann" in page.text("#one .now"), "the election")
    redis.pause()
    page.until(lambda: page.text("#touch").startswith("Store unavailable"), "the outage")
    assert "Current leaders are unknown" in page.text("#banner") and page.text("#leader-heading") == "Last known leader"
    assert "With leader\nUnknown" in page.text("#figures") and "Leader unknown" in page.text("#one .now")
    assert page.leaders() == {"job": "ann"}
    chromium.refresh()
    page.until(lambda: page.text("#touch") == "Store unavailable" and "down" in page.text("#nodes"), "the outage after a reload")
    assert page.leaders() == {}
    redis.go_on()
    page.shows(job="ann")
    assert page.text("#banner") == ""


def test_standby_shows_a_banner(agents, chromium):
    page = Page(chromium, agents(DEFAULT_STATE="standby").start().url + "/")
    page.until(lambda: "standby" in page.text("#banner"), "the banner")


def test_a_monitor_offers_no_writes_and_shows_the_standby_of_its_application(agents, chromium, redis):
    agent = agents(DRIVER=None, STORE=redis.url).start()
    page = Page(chromium, agents("monitor", STORE=redis.url).as_monitor().start().url + "/")
    page.until(lambda: "metric.required_elections" in page.text("#try") and "curl" not in page.text("#try"), "the hint")
    campaign(agent, "job", "ann")
    page.shows(job="ann")
    page.all("#rows a")[0].click()
    page.until(lambda: "ann" in page.text("#one .now"), "the election")
    page.wait_for_requests("/elections/default/job", 4)
    assert page.buttons() == []
    agent.json("PUT", "/status", {"state": "standby"})
    page.until(lambda: "The application is in standby" in page.text("#banner"), "the banner")


def test_metadata_is_shown_as_text(agent, chromium):
    agent.json("POST", "/election/job", {"candidate": "ann", "term": 600000, "metadata": "<b>ann:9000</b>"})
    page = Page(chromium, agent.url + "/#default/job")
    page.shows(job="ann\n<b>ann:9000</b>")
    page.until(lambda: "<b>ann:9000</b>" in page.text("#one .now"), "the metadata")


def test_locked_election_is_listed_and_can_be_handed_over(agent, chromium):
    agent.json("POST", "/election/job", {"candidate": "ann", "term": 1000, "lock_delay": 600000})
    wait_for(lambda: agent.json("GET", "/election/job")[0] == 404, "the lease to expire")
    with Events(agent, "/election/default/job/hold", "-d", '{"candidate":"bob","term":600000}') as bob:
        wait_for(lambda: bob.told, "bob to wait")
        page = Page(chromium, agent.url + "/")
        page.until(lambda: re.search(r"Lock delay until .*\(9 min", page.text("#rows")) and "Without leader\n1" in page.text("#figures"), "the countdown")
        page.all("#rows a")[0].click()
        page.until(lambda: "Blocked by\nLock delay" in page.text("#one .now"), "the election")
        page.until(page.buttons, "the actions")
        field = page.all("#one input[name=to]")[0]
        field.send_keys("bobb", ENTER)
        assert '"bobb" is not known to be waiting' in chromium.switch_to.alert.text
        chromium.switch_to.alert.dismiss()
        field.send_keys(BACKSPACE, ENTER)
        page.shows(job="bob")
        assert "bobb" not in agent.http("GET", "/elections/default/job")[2]


def test_jobs_are_listed_as_text_and_an_idle_job_is_not_a_vacancy(agent, chromium):
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#store-id") == "ID " + agent.json("GET", "/status")[1]["store_id"], "the store's ID")
    assert Electctl(agent).run("run", "--once-per", "168h", "backup", "--", "true")[0] == 0
    assert Electctl(agent).run("run", "--once-per", "168h", "<img src=x>", "--", "sh", "-c", "exit 42")[0] == 42
    page.until(lambda: [cell.text for cell in page.all("#job-rows th, #job-rows .state")] == ["<img src=x>", "failed", "backup", "ok"], "both jobs")
    page.shows()
    page.until(lambda: "Without leader\n0" in page.text("#figures") and "Failed or overdue jobs\n1" in page.text("#figures"), "the summary")
    page.all("#job-rows a")[1].click()
    page.until(lambda: "Last success" in page.text("#one .job") and "Idle" in page.text("#one .now"), "the job's details")
    assert not page.all("#one .actions")[0].is_displayed()
    assert not page.all("main img") and page.words() == []


def test_only_problems_are_red(agent, chromium):
    for i in range(40):
        campaign(agent, f"healthy-{i}", f"host-{i}")
    settle([Member(agent, f"member-{i}", term=600000) for i in range(8)])
    campaign(agent, "finished", "ann")
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.leaders().get("finished") == "ann" and page.all(".reigns i"), "the elections")
    page.all(".group summary")[0].click()
    assert agent.json("DELETE", "/election/finished", {"leader": "ann"})[0] == 200
    page.until(lambda: page.leaders()["finished"] == "No leader", "the resignation")
    assert red_texts(chromium) == [] and "Without leader\n0" in page.text("#figures") and "Failover" not in page.text("#figures")

    campaign(agent, "crashed", "ann", 1000)
    assert Electctl(agent).run("run", "--once-per", "168h", "backup", "--", "false")[0] == 1
    page.until(lambda: {"Without leader", "No leader", "Failed or overdue jobs", "failed"} <= set(red_texts(chromium)), "the problems")
    page.until(lambda: "Without leader\n1" in page.text("#figures"), "the count")


def test_the_command_on_the_empty_page_elects_a_leader(agent, chromium):
    page = Page(chromium, agent.url + "/")
    command = page.until(lambda: page.text("#command"), "the command")
    with subprocess.Popen(["sh", "-c", f"exec {command}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as shell:
        try:
            page.shows(demo=f"shell-{shell.pid}")
            assert not page.all("#command")[0].is_displayed()
        finally:
            shell.kill()


def test_jobs_beyond_the_first_page_are_counted(agents, chromium):
    agent = agents(EMBEDDED_PATH=":memory:").start()
    jobs = [f"default/job-{i:04}" for i in range(1001)]
    elect_all(agent, jobs)
    record_jobs(agent, jobs)
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text("#job-count") == "1001", "all jobs")


def test_a_hold_off_is_shown_for_an_election_that_never_had_a_leader(agents, chromium):
    with Postgres().start() as postgres:
        agent = agents(DRIVER=None, STORE=postgres.url()).start()
        campaign(agent, "other", "ann")
        postgres.crash()
        wait_for(lambda: "hold-off" in campaign(agent, "probe", "ann").get("message", ""), "the hold-off")
        page = Page(chromium, agent.url + "/")
        with Events(agent, "/election/default/new/hold", "-d", '{"candidate":"bob","term":600000}'):
            page.until(lambda: page.leaders().get("new", "").startswith("No leader\nHold-off until"), "the reason")
            assert re.search(r"Time without leader\n\d+ (s|min)", page.text("#figures"))
        agent.stop()
