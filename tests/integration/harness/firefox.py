"""Firefox, controlled through its Marionette protocol, because Debian has no geckodriver."""
import json
import os
import shutil
import socket

import pytest

from harness.ports import free_port, is_listening
from harness.program import Program


class Firefox(Program):
    name = "Firefox"

    def start(self, directory):
        port = free_port()
        directory.mkdir()
        preferences = {"marionette.port": port, "network.dns.disabled": True}
        (directory / "user.js").write_text("".join(f'user_pref("{key}", {json.dumps(value)});\n' for key, value in preferences.items()))
        self.run("firefox-esr", "--headless", "--marionette", "--profile", directory, env=os.environ | {"HOME": str(directory)})
        self.wait_for(lambda: is_listening(port), "Firefox to listen", 120)
        self.wait_for(lambda: self.connect(port), "Firefox to accept a client")
        # A password dialog then makes the next command fail.
        self.call("NewSession", unhandledPromptBehavior="ignore")
        return self

    def connect(self, port):
        with socket.create_connection(("127.0.0.1", port), 120) as link:
            self.link = link.makefile("rwb")
        return self.link.peek(1) and self.receive()

    def receive(self):
        length = b"".join(iter(lambda: self.link.read(1) or b":", b":"))
        return json.loads(self.link.read(int(length)))

    def call(self, command, **parameters):
        message = json.dumps([0, 1, f"WebDriver:{command}", parameters]).encode()
        self.link.write(b"%d:%s" % (len(message), message))
        self.link.flush()
        _, _, error, result = self.receive()
        assert not error, error
        return result

    def script(self, script):
        return self.call("ExecuteScript", script=script, args=[])["value"]

    def type(self, css, text):
        [element] = self.call("FindElement", using="css selector", value=css)["value"].values()
        self.call("ElementSendKeys", id=element, text=text)


@pytest.fixture
def firefox(tmp_path):
    if not shutil.which("firefox-esr"):
        pytest.skip("firefox-esr is not installed")
    browser = Firefox()
    try:
        yield browser.start(tmp_path / "firefox")
    finally:
        browser.kill()
