"""The programs on a system without libcurl. An empty file hides the installed library."""
import json

import pytest

import apiserver
from harness.agent import Agent
from harness.program import BUILD, Program

ADVICE = "install the package libcurl4 (libcurl on RHEL and Fedora)"


@pytest.fixture
def agent(kube, tmp_path, monkeypatch):
    (tmp_path / "libcurl.so.4").touch()
    monkeypatch.setenv("LD_LIBRARY_PATH", str(tmp_path))
    config = tmp_path / "kubeconfig"
    config.write_text(json.dumps(apiserver.kubeconfig(kube, None, None)))
    agent = Agent(tmp_path / "agent", DRIVER="embedded", KUBE_ENABLE=None, KUBE_IN_CLUSTER="false", KUBE_CONFIG=config)
    yield agent
    if agent.running():
        agent.stop()


def test_elections_work_and_pod_lookups_name_the_package(agent):
    agent.start()
    assert agent.json("POST", "/election/job", {"candidate": "a", "term": 5000})[1]["elected"]
    status, _, body = agent.http("GET", "/kube/default/web/pods")
    assert status == 501 and ADVICE in body
    agent.wait_for(lambda: "pod lookup is disabled: libcurl is not available" in agent.output, "the warning")


def test_libcurl_is_not_mentioned_outside_a_cluster(agent):
    agent.settings.update(KUBE_IN_CLUSTER=None, KUBE_CONFIG=None)
    agent.start().stop()
    assert "no cluster configuration found" in agent.output and ADVICE not in agent.output


def test_kubernetes_store_names_the_package(agent):
    agent.settings["DRIVER"] = "kubernetes"
    assert agent.spawn().ended() == 78 and ADVICE in agent.output


def test_elector_names_the_package(agent):
    elector = Program().run(BUILD / "elector", "--election=e", "--election-namespace=default", "--pod-name=a", f"--kubeconfig={agent.settings['KUBE_CONFIG']}",
                            *(f"--{flag}=127.0.0.1:0" for flag in ("http", "metrics-address", "probe-address")))
    assert elector.ended() != 0 and ADVICE in elector.output
