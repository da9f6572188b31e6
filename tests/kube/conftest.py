import os
import pathlib
import sys

import pytest

HERE = pathlib.Path(__file__).parent
sys.path[:0] = [str(HERE), str(HERE.parent / "integration")]

from harness import certificates  # noqa: E402
from harness.agent import free_port  # noqa: E402
from kubeapi import KubeApi  # noqa: E402


def pytest_ignore_collect(collection_path, config):
    """A real cluster is for one process: workers that share a run take its tests as one, the others one by one. Either may have to be run
    once more."""
    other = "test_real_cluster.py" if "PYTEST_XDIST_WORKER" in os.environ else "test_real_cluster_at_once.py"
    return (collection_path.name == other and not config.getoption("lf", False)) or None


@pytest.fixture
def kube_servers():
    """Makes test API servers: kube_servers(tokens={"t": "user"}, ...). They end with the test."""
    made = []

    def make(**options):
        # A port of this process alone: while a server is down nobody else's may answer in its place.
        made.append(KubeApi(port=free_port(), **options))
        return made[-1]

    yield make
    for api in made:
        api.close()


@pytest.fixture
def kube(kube_servers):
    """One test API server that lets everybody do everything, over plain HTTP."""
    return kube_servers()


@pytest.fixture
def electors(tmp_path):
    """Makes electors: electors(kube, "pod-1", strategy="renew", ...), with a pod object for each. Those that still run at the end of the
    test are stopped, and must end cleanly."""
    import json

    import apiserver
    from elector import Elector, pod
    made = []

    def make(kube, name, token=None, ca=None, with_pod=True, **flags):
        config = tmp_path / f"{name}.kubeconfig"
        config.write_text(json.dumps(apiserver.kubeconfig(kube, token, ca)))
        if with_pod:
            kube.put(pod(name))
        made.append(Elector(tmp_path / name, name, config, **flags))
        return made[-1].start()

    yield make
    for elector in made:
        elector.stop()


@pytest.fixture(scope="session")
def pki(tmp_path_factory):
    return certificates.make(tmp_path_factory.mktemp("pki"), "IP:127.0.0.1,DNS:localhost,DNS:kube-apiserver.test")
