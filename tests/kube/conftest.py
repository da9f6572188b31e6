import os
import pathlib
import sys

import pytest

HERE = pathlib.Path(__file__).parent
sys.path[:0] = [str(HERE), str(HERE.parent / "integration")]

from harness import certificates  # noqa: E402
from harness import clock as clocks  # noqa: E402
from harness.agent import free_port  # noqa: E402
from harness.clock import installed  # noqa: E402
from harness.clock_fixtures import clock_first  # noqa: E402, F401
from kubeapi import KubeApi  # noqa: E402


@pytest.fixture(autouse=True)
def outside_a_cluster(monkeypatch):
    """Keeps the programs from finding a cluster or a proxy of the machine that runs the tests."""
    for name in list(os.environ):
        if name.startswith("KUBERNETES_") or name.upper().endswith("_PROXY"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("KUBECONFIG", "/nonexistent")


@pytest.fixture
def clock():
    """The fake API server starts a thread for each connection, and a step of the clock must wait for those too."""
    with installed() as movable:
        settle = movable.settle

        def settle_new_threads(*arguments):
            known = None
            while known != (threads := set(os.listdir("/proc/self/task"))):
                known = threads
                movable.find_threads()
                settle(*arguments)

        movable.settle = settle_new_threads
        yield movable


@pytest.fixture
def kube_servers():
    """Makes test API servers: kube_servers(tokens={"t": "user"}, ...). They end with the test."""
    made = []

    def make(**options):
        # A port of this process alone: while a server is down nobody else's may answer in its place.
        made.append(KubeApi(port=free_port(), clock=clocks, **options))
        return made[-1]

    yield make
    for api in made:
        api.close()
    assert [violation for api in made for violation in api.violations] == []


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
