"""A kubeconfig's CA replaces the system's CAs, as it does for kubectl."""
import base64
import json
import os
import shutil
import subprocess

import pytest

import apiserver
from harness.agent import Agent
from harness.program import BUILD

pytestmark = [pytest.mark.thorough, pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount another CA directory")]


@pytest.mark.parametrize("ca, trusted", [("ca.crt", True), ("other-ca.crt", False)])
def test_embedded_ca_excludes_the_system_directory(kube_servers, pki, tmp_path, ca, trusted):
    kube = kube_servers(cert=pki / "server.crt", key=pki / "server.key")
    system = tmp_path / "certs"
    system.mkdir()
    shutil.copy(pki / "ca.crt", system / "ca-certificates.crt")
    subprocess.run(["openssl", "rehash", system], check=True)
    config = apiserver.kubeconfig(kube, None, None)
    config["clusters"][0]["cluster"]["certificate-authority-data"] = base64.b64encode((pki / ca).read_bytes()).decode()
    (tmp_path / "kubeconfig").write_text(json.dumps(config))
    agent = Agent(tmp_path / "agent", DRIVER="embedded", KUBE_ENABLE="true", KUBE_IN_CLUSTER="false", KUBE_CONFIG=tmp_path / "kubeconfig")
    agent.run("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/ssl/certs && exec "$1"', system, BUILD / "election-agent",
              cwd=agent.directory, env=agent.environment())
    try:
        agent.wait_for(agent.ready, "the agent to be ready")
        status, _, body = agent.http("GET", "/kube/default/web/pods")
        assert (status == 404) == trusted and ("certificate" in body) != trusted, (status, body)
    finally:
        agent.stop()
