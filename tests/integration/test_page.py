"""The status page in a real browser: what people see, and what they do with it."""
import base64
import json
import os
import shutil

import pytest

from harness.agent import wait_for
from test_callers import callers  # noqa: F401

pytest.importorskip("selenium", reason="a browser is installed for `make test-all` alone")
from selenium import webdriver  # noqa: E402
from selenium.common.exceptions import WebDriverException  # noqa: E402
from selenium.webdriver.chrome.service import Service  # noqa: E402
from selenium.webdriver.common.by import By  # noqa: E402
from selenium.webdriver.common.keys import Keys  # noqa: E402

pytestmark = pytest.mark.thorough
QUIET = ("--headless=new", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
         "--disable-sync")


@pytest.fixture(scope="module")
def chromium(tmp_path_factory):
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    for flag in (*QUIET, f"--user-data-dir={tmp_path_factory.mktemp('browser')}", *(["--no-sandbox"] if os.geteuid() == 0 else [])):
        options.add_argument(flag)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
    yield driver
    driver.quit()


class Page:
    """What a person finds on it."""

    def __init__(self, driver, url):
        self.driver = driver
        driver.get("about:blank")
        driver.get_log("browser")
        driver.get(url)
        self.until(lambda: self.text("#touch") == "Live", "the page to be in touch")

    def until(self, condition, what):
        def tried():
            try:
                return condition()
            except WebDriverException:  # what it looked at was drawn anew
                return False
        return wait_for(tried, what, 20)

    def all(self, css):
        return self.driver.find_elements(By.CSS_SELECTOR, css)

    def text(self, css):
        return self.all(css)[0].text

    def leaders(self):
        """election -> leader, as the table says."""
        return {row.find_element(By.CSS_SELECTOR, "th a").text: row.find_elements(By.TAG_NAME, "td")[0].text for row in self.all("#rows tr")}

    def shows(self, **leaders):
        self.until(lambda: self.leaders() == leaders, f"the leaders {leaders}")

    def words(self):
        """Of the browser's console: errors, and what the page's own policy has refused."""
        return [line["message"] for line in self.driver.get_log("browser") if "ERR_" not in line["message"]]


def campaign(agent, election, candidate, term=60000):
    return agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": term})[1]


def test_a_new_leader_is_seen_without_a_reload(agents, chromium):
    agent = agents().start()
    campaign(agent, "job", "ann")
    page = Page(chromium, agent.url + "/")
    page.shows(job="ann")
    chromium.execute_script("window.loaded = 'once'")
    agent.json("PUT", "/election/job", {"leader": "bob", "term": 60000})
    campaign(agent, "other", "cleo", 8000)  # long enough to be seen
    page.shows(job="bob", other="cleo")
    page.shows(job="bob", other="nobody")  # its term ends
    page.until(lambda: "59 s" in page.text("#rows") or "1 min" in page.text("#rows"), "what is left of the term")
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


@pytest.mark.parametrize("method, leader, shown", [("PUT", "bob", "bob"), ("DELETE", "ann", "nobody")])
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
    for i in range(5000):
        campaign(agent, f"bulk/item-{i:04}", f"node-{i % 7}", 3600000)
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
    page.until(lambda: page.text("#touch").startswith("Lost touch: what you see is of"), "the page to say so")
    agent.start()
    agent.json("PUT", "/election/job", {"leader": "bob", "term": 60000})
    page.until(lambda: page.text("#touch") == "Live", "the page to be in touch again")
    page.shows(job="bob")


def test_an_operator_hands_over_and_ends_a_leadership(agents, chromium):
    agent = agents().start()
    campaign(agent, "cron/backup", "ann")
    campaign(agent, "cron/backup", "bob")
    page = Page(chromium, agent.url + "/#cron/backup")
    page.until(lambda: "ann" in page.text("#one .now"), "the address to lead to the election")
    page.all("#one input[name=wait]")[0].clear()
    page.all("#one input[name=to]")[0].send_keys("bob", Keys.ENTER)  # by keyboard alone
    page.until(lambda: "bob leads now" in page.text("#one .told") and "bob" in page.text("#one .now"), "the handover")
    assert agent.json("GET", "/election/cron/backup")[1]["leader"] == "bob"
    page.all("#one .danger")[0].click()
    chromium.switch_to.alert.accept()
    page.until(lambda: "nobody" in page.text("#one .now"), "the end")
    assert agent.json("GET", "/election/cron/backup")[0] == 404
    chromium.switch_to.active_element.send_keys(Keys.ESCAPE)
    page.until(lambda: "#" not in chromium.current_url, "the list again")


def test_the_admin_port_shows_and_changes_nothing(agents, chromium):
    from harness.agent import free_port
    port = free_port()
    agent = agents(ADMIN_PORT=port).start()
    campaign(agent, "job", "ann")
    page = Page(chromium, f"http://127.0.0.1:{port}/#default/job")
    page.until(lambda: "ann" in page.text("#one .now"), "the election")
    page.all("#one .danger")[0].click()
    chromium.switch_to.alert.accept()
    page.until(lambda: "Not done: method not allowed" in page.text("#one .told"), "the refusal")
    assert agent.json("GET", "/election/job")[1]["leader"] == "ann"


@pytest.fixture
def enter(chromium):
    """Opens the page as somebody does whom the browser has asked for a user and a password."""
    def headers(**wanted):
        chromium.execute_cdp_cmd("Network.enable", {})
        chromium.execute_cdp_cmd("Network.setExtraHTTPHeaders", {"headers": wanted})

    def go(url, token):
        headers(authorization="Basic " + base64.b64encode(f"me:{token}".encode()).decode())
        page = Page(chromium, url)
        headers()
        return page

    yield go
    headers()


def test_who_may_do_what_counts_on_the_page_too(agents, chromium, callers, enter):  # noqa: F811
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    assert agent.http("POST", "/election/job", json.dumps({"candidate": "ann", "term": 60000}), callers.header("boss"))[0] == 200
    page = enter(agent.url + "/#default/job", callers.tokens["looks"])

    def end_it():
        page.all("#one .danger")[0].click()
        chromium.switch_to.alert.accept()

    def sign_in(name):
        page.until(lambda: page.all("#token")[0].is_displayed(), "the question who asks")
        page.all("#token")[0].send_keys(callers.tokens[name], Keys.ENTER)
        page.until(lambda: page.text("#touch") == "Live" and not page.all("#token")[0].is_displayed(), "the page to be in touch")

    agent.kill()
    agent.start()
    sign_in("looks")
    end_it()
    page.until(lambda: "Not done:" in page.text("#one .told"), "the refusal")
    page.all("#one [aria-label=Close]")[0].click()
    page.all("#key")[0].click()
    sign_in("boss")
    page.all("#rows a")[0].click()
    end_it()
    page.until(lambda: "nobody" in page.text("#one .now"), "the end")
