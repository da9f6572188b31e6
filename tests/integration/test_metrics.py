"""Metrics, and who reads them: dashboard, alerts and documents name those that there are, and an agent that runs writes each."""
import json
import pathlib
import re
import subprocess
import time

import pytest
import yaml

from harness.electctl import Electctl

ROOT = pathlib.Path(__file__).resolve().parents[2]
DECLARED = re.findall(r'^(?:\w*METRIC|NUMBER)\(\w+, \w+, "(\w+)"', (ROOT / "src/metrics/metrics.def").read_text(), re.M)
ALERTS = ROOT / "deploy/prometheus/alerts.yaml"
DASHBOARD = json.loads((ROOT / "deploy/grafana/election-agent.json").read_text())
RENAMED = {"ElectionAgentCannotDecide": "ElectionAgentStoreUnavailable", "ElectionStoreNodeStaysInDoubt": "ElectionStoreNodeStuckRecovering",
           "ElectionAgentCertificateEnds": "ElectionAgentCertificateExpiring"}
# What a histogram's samples add to its name.
PARTS = re.compile(r"_(bucket|count|sum)$")


def queries():
    return [target["expr"] for panel in DASHBOARD["panels"] for target in panel.get("targets", [])]


def test_an_agent_that_runs_writes_every_metric(agents, redis, clock):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url, ZONE_NAME="east", METRIC_REQUIRED_ELECTIONS="job").start()
    assert agent.json("POST", "/election/job", {"candidate": "a", "term": 5000})[1]["elected"]
    for i in range(5):
        assert agent.json("PUT", "/election/job", {"leader": f"c{i}", "term": 60000})[0] == 200
    for command in ("true", "false"):
        Electctl(agent).run("run", "--once-per", "24h", "--attempts", "1", command, "--", command)

    def complete():
        agent.json("POST", "/election/locked", {"candidate": f"c{time.monotonic()}", "term": 1000, "lock_delay": 600000})
        agent.json("POST", "/groups/default/orders", {"member": "a", "shards": 2, "term": 60000})
        written = re.findall(r'^(\w+)\{agent="election-agent",zone="east"', agent.http("GET", "/metrics")[2], re.M)
        return {PARTS.sub("", name) for name in written} == set(DECLARED)
    assert len(DECLARED) > 25
    clock.wait_for(complete, "a sample of every metric")


def test_the_dashboard_the_alerts_and_the_documents_name_metrics_that_exist():
    asked = {}
    for file in [ALERTS, ROOT / "deploy/grafana/election-agent.json", *set(ROOT.glob("*.md")) - {ROOT / "CHANGELOG.md"}, *ROOT.glob("docs/**/*.md")]:
        for name in re.findall(r"\b(election_agent_(?!client\b)\w+|process_(?:cpu|resident|open|max|start)_\w+)", file.read_text()):
            asked[name] = file.name
    assert len(asked) > 25
    assert {name: file for name, file in asked.items() if name not in DECLARED and PARTS.sub("", name) not in DECLARED} == {}
    # The dashboard leaves nothing out but what others' dashboards ask for.
    shown = " ".join(queries())
    assert {name for name in DECLARED if name not in shown} == {"election_agent_zone_coordinator_is_disconnected", "election_agent_disconnected_peers",
                                                                "election_agent_disconnected_redis_backends"}


def test_each_alert_says_what_is_wrong_and_what_to_do():
    (group,) = yaml.safe_load(ALERTS.read_text())["groups"]
    for rule in filter(lambda rule: "alert" in rule, group["rules"]):
        assert rule["labels"]["severity"] in ("critical", "warning")
        assert set(rule["annotations"]) == {"summary", "action"} and all(len(words) > 20 for words in rule["annotations"].values()), rule["alert"]


def test_no_rule_fires_for_a_single_event():
    (group,) = yaml.safe_load(ALERTS.read_text())["groups"]
    ranges = [(rule, int(minutes)) for rule in group["rules"] for minutes in re.findall(r"\[(\d+)m\]", rule["expr"])]
    assert ranges and [rule["alert"] for rule, minutes in ranges if int(rule["for"].removesuffix("m")) <= minutes] == []


@pytest.mark.thorough
def test_prometheus_accepts_the_rules_and_the_queries_and_the_alerts_fire_when_they_should(tmp_path):
    def promtool(*args):
        result = subprocess.run(["promtool", *map(str, args)], capture_output=True, text=True, timeout=300)
        assert result.returncode == 0, result.stdout + result.stderr

    promtool("check", "rules", ALERTS)
    promtool("test", "rules", ALERTS.parent / "alerts_test.yaml")
    # With the current names selected, the same incidents fire those, and no longer the earlier ones.
    (tmp_path / "alerts.yaml").write_text(ALERTS.read_text().replace("expr: vector(0)", "expr: vector(1)"))
    tests = yaml.safe_load((ALERTS.parent / "alerts_test.yaml").read_text())
    for test in tests["tests"]:
        for check in [check for check in test.get("alert_rule_test", []) if check["alertname"] in RENAMED]:
            test["alert_rule_test"].append({**check, "exp_alerts": []})
            check["alertname"] = RENAMED[check["alertname"]]
    (tmp_path / "alerts_test.yaml").write_text(yaml.safe_dump(tests))
    promtool("test", "rules", tmp_path / "alerts_test.yaml")
    asked = [re.sub(r"\$__rate_interval", "1m", query).replace("$instance", ".*") for query in queries()]
    rules = [{"record": f"panel:{i}", "expr": query} for i, query in enumerate(asked)]
    (tmp_path / "dashboard.yaml").write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
    promtool("check", "rules", tmp_path / "dashboard.yaml")
