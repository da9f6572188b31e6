"""The log and the metrics mean the same on Kubernetes Leases as on the other stores."""
import json

import pytest

from harness.agent import Agent, wait_for
from harness.rest_calls import campaign
from lease_agents import agents, pair  # noqa: F401
from test_monitoring import (test_a_vacancy_with_a_waiting_candidate_is_reported_until_there_is_a_leader,  # noqa: F401
                             test_every_agent_logs_each_leader_change,
                             test_every_agent_reports_the_same_elections_jobs_and_store)

pytestmark = pytest.mark.thorough


def test_the_monitor_only_reads(agents, kube_servers):  # noqa: F811
    kube = kube_servers(tokens={"m": "monitor", "a": "agent"})
    monitor = Agent.start(agents(kube, "m", STORE="kubernetes", METRIC_REQUIRED_ELECTIONS="job").as_monitor())
    agent = agents(kube, "a").start()
    assert campaign(agent, "job", "ann", 1000)[1]["elected"]
    agent.kill()
    wait_for(lambda: monitor.metric("election_agent_recent_failed_leases") == 1 and monitor.metric("election_agent_store_info"), "the expiry", 30)
    assert {request["verb"] for request in kube.requests if request["user"] == "monitor"} == {"get", "list", "watch"}
    assert "store is empty" in monitor.output


@pytest.mark.parametrize("insecure", [True, False])
def test_skipped_verification_is_logged(agents, kube, tmp_path, insecure):  # noqa: F811
    agent = agents(kube)
    config = json.loads((tmp_path / "config-0").read_text())
    config["clusters"][0]["cluster"]["insecure-skip-tls-verify"] = insecure
    (tmp_path / "config-0").write_text(json.dumps(config))
    assert ("API server is not verified" in agent.start().output) == insecure
