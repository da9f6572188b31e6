"""The shipped alert rules in a real Prometheus, against two agents on PostgreSQL and real clients."""
import contextlib
import json
import os
import re
import subprocess
import sys
import threading
import urllib.parse
import urllib.request

import pytest

from harness.agent import free_port, wait_for
from harness.electctl import Electctl
from harness.postgres import Postgres
from harness.program import Program
from test_metrics import ALERTS, ROOT, queries

pytestmark = [pytest.mark.thorough, pytest.mark.timed]
WINDOW_S = 8


def shortened(rules):
    """Minutes become seconds. The latency limit rises to just below the last bucket, which only a long poll exceeds on a busy machine."""
    rules = re.sub(r"\[\d+m\]", f"[{WINDOW_S}s]", rules)
    rules = re.sub(r"for: (\d+)m", lambda match: f"for: {min(2 * int(match[1]), WINDOW_S + 2)}s", rules)
    for old, new in [("leaderless_seconds > 60", "leaderless_seconds > 2"), ("s]))) > 0.1", "s]))) > 0.99"),
                     (f'"expired"}}[{WINDOW_S}s]', '"expired"}[1m]')]:
        assert rules.count(old) == 1
        rules = rules.replace(old, new)
    return rules


class Prometheus(Program):
    name = "Prometheus"

    def __init__(self, directory, agents):
        super().__init__()
        self.port = free_port()
        (directory / "rules.yaml").write_text(shortened(ALERTS.read_text()))
        (directory / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": ["rules.yaml"],
            "scrape_configs": [{"job_name": "election-agent", "static_configs": [{"targets": [f"127.0.0.1:{a.http_port}" for a in agents]}]}]}))
        self.run("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address=127.0.0.1:{self.port}", cwd=directory)

    def query(self, expression):
        url = f"http://127.0.0.1:{self.port}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        with urllib.request.urlopen(url, timeout=30) as response:
            return json.load(response)["data"]["result"]

    def has(self, expression):
        with contextlib.suppress(OSError):  # it is still starting
            return self.query(expression)

    def alerts(self, expression='ALERTS{alertstate="firing"}'):
        return sorted((row["metric"]["alertname"], row["metric"].get("election", "")) for row in self.query(expression))

    def fired(self):
        """Every alert that has fired so far. A scrape can time out on a busy machine, so ElectionAgentDown is left out."""
        return self.alerts('count_over_time(ALERTS{alertstate="firing",alertname!="ElectionAgentDown"}[1h])')


def slowly(condition):
    return lambda: condition() or threading.Event().wait(0.3)


@contextlib.contextmanager
def repeating(action):
    done = threading.Event()

    def repeat():
        while not done.wait(0.2):
            action()
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@contextlib.contextmanager
def python_candidate(name, election, agent):
    process = subprocess.Popen([sys.executable, "-B", ROOT / "examples/python/leader.py", name, election, agent.url], stdout=subprocess.DEVNULL,
                               stderr=subprocess.DEVNULL, env={"PATH": os.environ["PATH"]})
    try:
        yield
    finally:
        process.kill()
        process.wait(30)


def test_a_healthy_deployment_fires_nothing_and_each_incident_fires_its_own_alert_and_clears(agents, tmp_path):
    with contextlib.ExitStack() as stack:
        postgres = stack.enter_context(Postgres().start())
        first, second = (agents(name, DRIVER=None, STORE=postgres.url()).start() for name in ("first", "second"))
        standby = agents("standby", DRIVER=None, STORE=postgres.url(), KEY_PREFIX="other_site", DEFAULT_STATE="standby").start()
        electctl = Electctl(first, second)
        weekly = ["run", "--once-per", "168h"]

        # Healthy: a leader with followers at both agents, a job that many hosts invoke, and a standby site with its own store.
        assert first.json("POST", "/election/steady", {"candidate": "ann", "term": 3600000})[1]["elected"]
        stack.enter_context(python_candidate("bob", "steady", second))
        stack.enter_context(repeating(lambda: first.json("POST", "/election/steady", {"candidate": "cleo", "term": 60000, "wait": 1200})))
        assert electctl.run(*weekly, "healthy-job", "--", "true")[0] == 0
        stack.enter_context(repeating(lambda: electctl.run(*weekly, "healthy-job", "--", "true")))
        for agent in (first, second):
            wait_for(lambda: agent.metric("election_agent_jobs"), "the job")
        prometheus = Prometheus(tmp_path, [first, second, standby])
        stack.callback(prometheus.stop)
        wait_for(slowly(lambda: prometheus.has(f"count(count_over_time(election_agent_store_info[1h]) > {WINDOW_S + 4}) == 3")), "enough scrapes", 30)
        assert prometheus.fired() == []
        assert prometheus.query(queries()[0].replace("$instance", ".*"))[0]["value"][1] in ("1", "2")  # the job may be running
        for query in queries():
            prometheus.query(query.replace("$instance", ".*").replace("$__rate_interval", "1m"))

        incidents = [("ElectionAgentsUseDifferentStores", ""), ("ElectionFlapping", "crashing"), ("ElectionHasNoLeader", "locked"),
                     ("ElectionJobFailed", "failing"), ("ElectionJobOverdue", "missed")]
        first.json("POST", "/election/locked", {"candidate": "ann", "term": 1000, "lock_delay": 3600000})
        for name, agent in (("bob", first), ("cleo", second)):
            stack.enter_context(python_candidate(name, "locked", agent))
        assert electctl.run(*weekly, "failing", "--", "false")[0] == 1
        assert electctl.run("run", "--once-per", "1s", "missed", "--", "true")[0] == 0
        assert standby.json("PUT", "/status", {"state": "active"})[0] == 200
        with repeating(lambda: electctl.run("run", "crashing", "--", "false")):
            wait_for(slowly(lambda: prometheus.alerts() == incidents), "all alerts", 30)

        assert first.json("PUT", "/elections/default/locked/options", {"lock_delay": 0})[0] == 200
        assert electctl.run(*weekly, "failing", "--", "true")[0] == 0
        assert electctl.run("jobs", "forget", "missed")[0] == 0
        assert standby.json("PUT", "/status", {"state": "standby"})[0] == 200
        wait_for(slowly(lambda: prometheus.alerts() == []), "all alerts to clear", 30)
        assert prometheus.fired() == incidents
