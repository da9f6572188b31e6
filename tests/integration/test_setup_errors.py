"""The errors of a first setup name their cause, and the setting that corrects it."""
import pathlib
import socket
from collections.abc import Callable, Iterator

import pytest

from harness.agent import Agent
from harness.program import BUILD, Program


@pytest.fixture
def used_port() -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


@pytest.mark.parametrize("name", ["GRPC", "HTTP", "ADMIN"])
def test_the_agent_names_the_setting_of_a_used_port(tmp_path: pathlib.Path, used_port: int, name: str) -> None:
    agent = Agent(tmp_path, **{f"{name}_PORT": used_port})
    assert agent.spawn().ended() == 75
    assert f"choose another port with {name.lower()}.port (EA_{name}_PORT)" in agent.output


@pytest.mark.parametrize("flag", ["--http", "--probe-address", "--metrics-address"])
def test_the_sidecar_names_the_flag_of_a_used_port(used_port: int, flag: str) -> None:
    ports = {"--http": 0, "--probe-address": 0, "--metrics-address": 0, "--agent": used_port, flag: used_port}
    elector = Program().run(BUILD / "elector", "--backend=agent", "--election=e", *(f"{name}=127.0.0.1:{port}" for name, port in ports.items()))
    assert elector.ended() == 75
    assert f"choose another port with {flag}" in elector.output


@pytest.mark.parametrize("settings, cause", [
    ({"KUBE_ENABLE": "false"}, "set kube.enable to true"),
    ({"KUBE_ENABLE": None}, "no cluster configuration found"),
    ({"KUBE_ENABLE": None, "KUBE_CONFIG": "missing-file"}, "cannot use the configured kubeconfig")], ids=["disabled", "default", "kubeconfig"])
def test_get_pods_reports_why_it_is_disabled(agents: Callable[..., Agent], monkeypatch: pytest.MonkeyPatch, settings: dict[str, str | None], cause: str) -> None:
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.setenv("KUBECONFIG", "missing-file")
    status, error = agents("agent", **settings).start().json("GET", "/kube/default/web/pods")
    assert (status, error["code"]) == (501, "NOT_ENABLED")
    assert cause in error["message"] and "missing-file" not in error["message"]


def test_the_kubernetes_store_names_the_setting_for_a_kubeconfig(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    agent = Agent(tmp_path, DRIVER="kubernetes")
    assert agent.spawn().ended() == 78
    assert "set kube.in_cluster=false" in agent.output
