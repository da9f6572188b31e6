"""The observers of the production scenario. leaders() returns what each one shows, as {election: leader}."""
import json
import signal
import threading

import grpc

from harness import history, proto
from harness.browser import Page
from harness.program import BUILD, SANITIZER, Program

pb, stubs = proto.load()


def replay(events):
    latest = {event.get("election"): event for event in list(events)}
    return {election: event["leader"] for election, event in latest.items() if event["action"] in history.BEGINS}


class Watch(Program):
    """electctl watch, which uses server-sent events."""

    def __init__(self, site, name, urls):
        super().__init__()
        self.name = name
        site.programs[name] = self
        self.run(BUILD / "electctl", "watch", "-o", "json", "--host", ",".join(urls), "--tls-ca", site.ca, "--bearer", site.observer)
        site.stack.callback(self.stop)

    def leaders(self):
        return replay(json.loads(line) for line in list(self.log) if line.startswith("{"))

    def check(self):
        assert not SANITIZER.search(self.output) and self.process.returncode in (0, -signal.SIGTERM), self.output


class GrpcObserver:
    """Observe on one port. Reconnects whenever the stream ends."""

    def __init__(self, site, name, port):
        self.name, self.events, self.status = name, [], None
        self.bearer = site.grant("observer *")
        self.channel = grpc.secure_channel(f"127.0.0.1:{port}", grpc.ssl_channel_credentials(site.ca.read_bytes()), [("grpc.max_reconnect_backoff_ms", 1000)])
        self.closed = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()
        site.stack.callback(self.close)

    def run(self):
        while not self.closed.wait(0.3):
            try:
                for event in stubs.ElectionStub(self.channel).Observe(pb.ObserveRequest(kind="default"), metadata=[("authorization", f"Bearer {self.bearer}")]):
                    self.status = None
                    self.events.append({"action": event.action, "election": event.election, "leader": event.leader})
            except grpc.RpcError as error:
                self.status = error.code()
            except ValueError:  # the channel was closed
                return
            self.events = []

    def leaders(self):
        return replay(self.events)

    def close(self):
        self.closed.set()
        self.channel.close()
        self.thread.join(30)


class StatusPage:
    """Chromium, signed in through the page's form. It must recover without a manual reload."""
    name = "status page"

    def __init__(self, site, driver):
        driver.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})  # Chromium has no option for a CA file
        site.stack.callback(driver.get, "about:blank")
        self.page = Page(driver, site.urls[0], site.observer)

    def is_live(self):
        return self.page.text("#touch") == "Live"

    def leaders(self):
        return dict(self.page.driver.execute_script("""return [...document.querySelectorAll('#rows tr')].map(
            row => [row.querySelector('th a').innerText, row.querySelector('td').innerText.split('\\n')[0]])""")) if self.is_live() else {}
