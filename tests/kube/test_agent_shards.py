"""Shard groups on Kubernetes Leases."""
import json

import apiserver
import pytest

from harness.agent import Agent
from harness.shards import join_leave_and_change_the_count


@pytest.mark.thorough
@pytest.mark.sanitized
def test_members_join_and_leave_at_several_agents(kube, tmp_path):
    config = tmp_path / "kubeconfig"
    config.write_text(json.dumps(apiserver.kubeconfig(kube, None, None)))
    pair = [Agent(tmp_path / name, DRIVER="kubernetes", KUBE_IN_CLUSTER="false", KUBE_CONFIG=config, THREADS=2) for name in ("here", "there")]
    try:
        join_leave_and_change_the_count(*(agent.start() for agent in pair))
    finally:
        for agent in pair:
            agent.stop()
