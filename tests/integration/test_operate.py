"""Runs the production guide's commands on three simulated hosts (harness/machines.py)."""
import json
import re
import shutil
import subprocess
import threading

import pytest

from harness.machines import Site, possible
from harness.program import wait_for
from test_tour import ROOT

pytestmark = pytest.mark.thorough

PAGE = (ROOT / "docs/operations/high-availability.md").read_text()
WALK = PAGE[PAGE.index("## Three-host production setup"):PAGE.index("\n## Load balancers")]
ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]


def steps(section):
    """(what is said before it, kind, commands) for each block below a heading."""
    text = re.search(rf"^### {section}\n(.*?)(?=^### |\Z)", WALK, re.M | re.S)[1]
    said = 0
    for block in re.finditer(r"^```(\w+)\n(.*?)^```\n", text, re.M | re.S):
        yield text[said:block.start()], block[1], block[2]
        said = block.end()


class Callers:
    """Clients of one agent, each call on a connection of its own, without a pause: what failed."""

    def __init__(self, machine, address, token):
        self.over = threading.Event()
        self.calls = 0
        self.failures = []
        url = f"https://{address}:8080/election/steady-{address}"
        self.command = machine.command("curl", "-sS", "--max-time", "30", "--cacert", "/etc/election-agent/ca.crt", "--oauth2-bearer", token, url, "-d",
                                       '{"candidate":"steady","term":30000}')
        self.thread = threading.Thread(target=self.call)
        self.thread.start()

    def call(self):
        tokens = set()
        while not self.over.is_set():
            result = subprocess.run(self.command, capture_output=True, text=True)
            self.calls += 1
            answer = json.loads(result.stdout) if result.returncode == 0 else {}
            tokens.add(answer.get("token"))
            if not answer.get("elected") or len(tokens) > 1:
                self.failures.append(result.stdout + result.stderr)

    def stop(self):
        self.over.set()
        self.thread.join()
        return self.failures


@pytest.fixture
def site(tmp_path):
    if not possible():
        pytest.skip("only root may make machines, on a kernel with bridges")
    made = Site()
    try:
        made.open(tmp_path, *ADDRESSES)
        yield made
    finally:
        made.close()


def test_the_page_leads_from_package_to_production(site):
    machines = list(site.machines.values())
    first = machines[0]
    done = []

    def walk(section):
        for said, kind, commands in steps(section):
            if kind == "sh":
                for machine in machines if re.search(r"On each host", said) else [first]:
                    machine.type(commands)
                done.append(commands)

    for section in ("Install the packages", "Configure", "Start the services", "Verify"):
        walk(section)
    assert "host-1 is elected" in first.output
    programs = (first.home / "root/programs.token").read_text().strip()
    # Who has no token, or trusts another authority, gets nowhere.
    for words, answer in (([], "UNAUTHENTICATED"), (["--oauth2-bearer", programs], "steady")):
        said = first.inside("curl", "-sS", "--cacert", "/etc/election-agent/ca.crt", *words, "https://10.0.0.2:8080/election/none", "-d",
                            '{"candidate":"steady","term":1000}', capture_output=True, text=True).stdout
        assert answer in said
    prometheus(first, done)
    callers = [Callers(first, address, programs) for address in ADDRESSES]
    try:
        walk("Back up the configuration")
        walk("Restart and upgrade")
        walk("Renew the certificate")
    finally:
        failures = [failure for caller in callers for failure in caller.stop()]
    assert failures == [] and min(caller.calls for caller in callers) > 10
    assert done == re.findall(r"^```sh\n(.*?)^```\n", WALK, re.M | re.S)


def prometheus(machine, done):
    """The page's configuration lets a real one read all agents."""
    if shutil.which("prometheus") is None:
        return
    ((_, _, config),) = steps("Connect Prometheus")
    machine.type(f"""
mkdir -p /etc/prometheus
cp {ROOT}/deploy/prometheus/alerts.yaml /etc/election-agent/ca.crt ~/prometheus.token /etc/prometheus/
cat >/etc/prometheus/walk.yml <<'END'
global: {{scrape_interval: 1s}}
{config}END
promtool check config /etc/prometheus/walk.yml
""")
    reader = subprocess.Popen(machine.command("prometheus", "--config.file=/etc/prometheus/walk.yml", f"--storage.tsdb.path={machine.home}/tsdb",
                                              "--web.listen-address=127.0.0.1:9090"), stdout=machine.log, stderr=machine.log)
    try:
        def up():
            answer = machine.inside("curl", "-s", "http://127.0.0.1:9090/api/v1/query?query=up", capture_output=True, text=True, check=False).stdout
            return answer.startswith("{") and sorted(row["value"][1] for row in json.loads(answer)["data"]["result"]) == ["1", "1", "1"]
        wait_for(up, "Prometheus to read all agents", 30)
    finally:
        reader.terminate()
        reader.wait()
