"""The status page in Chromium. Selenium is imported on first use, because that takes time and only thorough tests need it."""
import os
import re
import shutil

import pytest

from harness.agent import wait_for

BACKSPACE, ENTER, ESCAPE = "\ue003", "\ue007", "\ue00c"  # key codes of the WebDriver standard
QUIET = ("--headless=new", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
         "--disable-sync")
# The responses to the dialog's check of its permissions, and to its request for a checkpoint that does not exist.
EXPECTED_ERROR = re.compile(r"/election/\S+ - .* status of 400 |/checkpoint - .* status of 404 ")


@pytest.fixture(scope="module")
def chromium(tmp_path_factory):
    from selenium import webdriver

    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    for flag in (*QUIET, f"--user-data-dir={tmp_path_factory.mktemp('browser')}", *(["--no-sandbox"] if os.geteuid() == 0 else [])):
        options.add_argument(flag)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    launcher = tmp_path_factory.mktemp("driver") / "chromedriver"
    # As root, Chromium would raise its own priority and starve the agents of other tests.
    launcher.write_text(f'#!/bin/sh\nexec {"setpriv --bounding-set -sys_nice" if os.geteuid() == 0 else ""} chromedriver "$@"\n')
    launcher.chmod(0o755)
    # Chromium keeps its certificate database and crash reports outside the profile.
    env = os.environ | dict.fromkeys(("HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"), str(launcher.parent))
    driver = webdriver.Chrome(service=webdriver.chrome.service.Service(str(launcher), env=env), options=options)
    yield driver
    driver.quit()


def red_texts(chromium):
    """The text of every visible element that is drawn in a red hue. An element without text is named by its class."""
    return chromium.execute_script("""
        const isRed = (color) => { const [r, g, b, a] = color.match(/[\\d.]+/g).map(Number); return a !== 0 && r > 1.25 * g && r > b; };
        return [...document.querySelectorAll('body *')].filter((node) => {
            const { color, backgroundColor } = getComputedStyle(node);
            return node.checkVisibility() && !node.children.length && (isRed(backgroundColor) || (node.textContent && isRed(color)));
        }).map((node) => node.textContent || node.className);""")


class Page:
    """What a person finds on it."""

    def __init__(self, driver, url, token=None, state="Live"):
        self.driver = driver
        driver.get("about:blank")
        driver.get_log("browser")
        driver.get(url)
        if token:
            self.sign_in(token)
        self.until(lambda: self.text("#touch") == state, f"the page to show {state!r}")

    def sign_in(self, token):
        self.until(lambda: self.all("#token")[0].is_displayed(), "the sign-in form")
        self.driver.execute_script("window.beforeSignIn = true")
        self.all("#token")[0].send_keys(token, ENTER)
        self.until(lambda: self.driver.execute_script("return !window.beforeSignIn && document.readyState === 'complete'"), "the reload")

    def until(self, condition, what):
        from selenium.common.exceptions import WebDriverException

        def tried():
            try:
                return condition()
            except (WebDriverException, IndexError):  # what it looked at was drawn anew
                return False
        return wait_for(tried, what, 20)

    def all(self, css):
        return self.driver.find_elements("css selector", css)

    def text(self, css):
        return self.all(css)[0].text

    def buttons(self):
        """The labels of the actions that the dialog offers."""
        return [button.text for button in self.all("#one .actions button") if button.is_displayed()]

    def press(self, label):
        self.until(lambda: label in self.buttons(), f"the button {label!r}")
        self.driver.find_element("xpath", f"//button[.='{label}']").click()

    def confirm(self):
        """Accepts the browser's question, and returns its text."""
        alert = self.driver.switch_to.alert
        text = alert.text
        alert.accept()
        return text

    def reports(self, text):
        self.until(lambda: text in self.text("#one .told"), f"the result {text!r}")
        return self.text("#one .told")

    def wait_for_requests(self, path, count):
        """Waits until the page has completed `count` more requests whose URL contains `path`."""
        self.driver.execute_script("performance.clearResourceTimings()")
        script = "return performance.getEntriesByType('resource').filter(({ name }) => name.includes(arguments[0])).length"
        self.until(lambda: self.driver.execute_script(script, path) >= count, f"{count} requests for {path}")

    def leaders(self):
        """election -> leader, as the table says."""
        return dict(self.driver.execute_script(
            "return [...document.querySelectorAll('#rows tr')].map((row) => [row.querySelector('a').innerText, row.cells[1].innerText])"))

    def shows(self, **leaders):
        self.until(lambda: self.leaders() == leaders, f"the leaders {leaders}")

    def words(self):
        """Of the browser's console: errors, and what the page's own policy has refused."""
        return [line["message"] for line in self.driver.get_log("browser") if "ERR_" not in line["message"] and not EXPECTED_ERROR.search(line["message"])]
