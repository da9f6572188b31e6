"""Every alert can fire with the target labels that each manifest's ServiceMonitor produces."""
import json
import subprocess

import pytest

from harness.alerts import RULES
from manifests import DEPLOY, chart, containers, kustomized, load

MONITORED = {"serviceMonitor": {"enabled": True}}
MANIFESTS = {
    "production": lambda: kustomized(DEPLOY / "kustomize/overlays/production"),
    "guide": lambda: chart(MONITORED),
    "release": lambda: chart(MONITORED, release="prod"),
    "overrides": lambda: chart({**MONITORED, "fullnameOverride": "leaders", "nameOverride": "leaders"}),
}
GROWING = "0+600x20"
# Each incident is the series of one or two agents, by the minute. A name without the prefix is a metric of the agent.
INCIDENTS = [
    [{"up": 0}],
    [{"standby": 1}],
    [{'store_info{store_id="1"}': 1}, {'store_info{store_id="2"}': 1}],
    [{
        'leaderless_seconds{kind="k",election="vacant"}': 100,
        'new_leaders_total{kind="k",election="flapping"}': GROWING,
        'has_leader{kind="k",election="required"}': 0,
        'recent_failed_leases{kind="k",election="required"}': 4,
        'group_members{kind="k",group="empty"}': 0,
        'shard_repeated_failures_total{kind="k",group="failing"}': GROWING,
        'shard_vacancy_seconds{kind="k",group="vacant"}': 100,
        'shard_reassignments_total{kind="k",group="vacant"}': GROWING,
        'job_failed_attempts{kind="k",election="failed"}': 1,
        'job_state{kind="k",election="late",state="overdue"}': 1,
        'leader_changes_total{kind="other",reason="expired"}': GROWING,
        'dropped_series{type="elections"}': 1,
        'store_node_state{node="a",state="down"}': 1,
        'store_node_state{node="b",state="recovering"}': 1,
        'request_duration_seconds_bucket{action="campaign",le="1"}': 0,
        'request_duration_seconds_bucket{action="campaign",le="+Inf"}': GROWING,
        "checkpoint_usage_percent": 80,
        "listing_failed": 1, "store_available": 1, "tls_certificate_expiry_seconds": 86400, "process_open_fds": 90, "process_max_fds": 100,
        **dict.fromkeys(["unavailable_total", "overloaded_total", "limited_total", "denied_total"], GROWING),
    }],
]


def target_labels(objects):
    """The labels that the Prometheus operator adds for a ServiceMonitor without jobLabel or relabelings."""
    (monitor,) = (o["spec"] for o in objects if o["kind"] == "ServiceMonitor")
    (endpoint,) = monitor["endpoints"]
    assert "jobLabel" not in monitor and "relabelings" not in endpoint, "queries depend on the released labels"
    ((service, port),) = ((o["metadata"]["name"], port["targetPort"]) for o in objects if o["kind"] == "Service"
                          and monitor["selector"]["matchLabels"].items() <= o["metadata"]["labels"].items()
                          for port in o["spec"]["ports"] if port["name"] == endpoint["port"])
    (container,) = (c["name"] for o in objects for c in containers(o) if any(p["name"] == port for p in c["ports"]))
    return {"job": service, "service": service, "namespace": "default", "endpoint": endpoint["port"], "container": container}


def series(labels, incident):
    for n, agent in enumerate(incident):
        target = ",".join(f'{key}="{value}"' for key, value in {**labels, "pod": f"pod-{n}", "instance": f"10.0.0.{n}:9090"}.items())
        for name, values in agent.items():
            metric, _, own = name.rstrip("}").partition("{")
            prefix = "" if metric == "up" or metric.startswith("process_") else "election_agent_"
            yield {"series": f"{prefix}{metric}{{{target},{own}}}", "values": values if values == GROWING else f"{values}+0x20"}


def firing(directory, labels, incident, rules=RULES):
    """Returns promtool's report, which has the firing alerts because the test expects none."""
    query = {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "20m", "exp_samples": []}
    path = directory / "incident.json"
    path.write_text(json.dumps({"rule_files": [str(rules)], "tests": [
        {"interval": "1m", "input_series": list(series(labels, incident)), "promql_expr_test": [query]}]}))
    return subprocess.run(["promtool", "test", "rules", path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=240).stdout


@pytest.mark.thorough
@pytest.mark.parametrize("manifest", MANIFESTS)
def test_every_alert_can_fire(tmp_path, manifest):
    renamed = tmp_path / "alerts.yaml"
    renamed.write_text(RULES.read_text().replace("expr: vector(0)", "expr: vector(1)"))
    labels = target_labels(MANIFESTS[manifest]())
    report = "".join(firing(tmp_path, labels, incident) for incident in INCIDENTS) + firing(tmp_path, labels, INCIDENTS[-1], renamed)
    alerts = [rule["alert"] for group in load(RULES.read_text())["groups"] for rule in group["rules"] if "alert" in rule]
    assert [alert for alert in alerts if f'"{alert}"' not in report.replace("\\", "")] == [], report


@pytest.mark.thorough
@pytest.mark.parametrize("labels", [{"job": "redis-headless", "container": "redis"}, {"job": "elections-frontend"}], ids=str)
def test_no_alert_fires_for_another_program(tmp_path, labels):
    assert "SUCCESS" in firing(tmp_path, labels, [{"up": 0, "process_open_fds": 90, "process_max_fds": 100}])
