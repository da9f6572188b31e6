"""Fixtures for agents on the Kubernetes store."""
import json

import pytest

import apiserver
from harness.agent import Agent, wait_for


class LeaseAgent(Agent):
    def start(self, *args):
        """Also waits for the Lease of the store ID, so that its creation meets no fault and is not counted as a test's request."""
        super().start(*args)
        wait_for(lambda: self.json("GET", "/status")[1].get("store_id"), "the store ID")
        return self


@pytest.fixture
def agents(tmp_path):
    """Makes agents: agents(kube, token=..., THREADS=2). Those that still run at the end of the test are stopped, and must end cleanly."""
    made = []

    def make(kube, token=None, ca=None, **settings):
        config = tmp_path / f"config-{len(made)}"
        config.write_text(json.dumps(apiserver.kubeconfig(kube, token, ca)))
        made.append(LeaseAgent(tmp_path / f"agent-{len(made)}", DRIVER="kubernetes", KUBE_IN_CLUSTER="false", KUBE_CONFIG=config,
                               **settings))
        return made[-1]

    yield make
    for agent in made:
        agent.stop()


@pytest.fixture
def pair(agents, kube):
    """For the tests of live leadership that hold on every store."""
    return agents(kube).start(), agents(kube, THREADS=2).start()
