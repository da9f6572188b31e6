"""examples/exec/Dockerfile, built and run by a container engine."""
import os
import re
import shutil

import pytest

from archives import ROOT, bundle_file
from harness import python_image
from harness.engine import Engine
from harness.program import wait_for
from harness.redis import Server

pytestmark = [pytest.mark.thorough, pytest.mark.skipif(os.geteuid() != 0, reason="only root may start the container engine")]

EXAMPLE = ROOT / "examples/exec"


def make_application(root):
    """Creates the result of the stage `app`: Python, the client and app.py. Its /opt is a symbolic link, as in ostree images."""
    python_image.assemble(root)
    (root / "var/opt").mkdir()
    (root / "opt").symlink_to("var/opt")
    shutil.copytree(ROOT / "clients/python/src", root / "app")
    shutil.copy(EXAMPLE / "app.py", root / "app")


@pytest.fixture
def engine():
    bundle = bundle_file("amd64")
    engine = Engine()
    try:
        make_application(engine.home / "app")
        (engine.home / "context").mkdir()
        shutil.copy(bundle, engine.home / "context")
        stage = (EXAMPLE / "Dockerfile").read_text().partition("\nFROM app\n")[2]
        (engine.home / "context/Dockerfile").write_text(f"FROM scratch\nCOPY --from=app / /\nWORKDIR /app\n{stage}")
        (engine.home / "sockets").mkdir()
        engine.start()
        engine.call("podman", "build", "--format=docker", "--network=none", "--build-context=app=app", "--tag=localhost/app", "context")
        yield engine
    finally:
        engine.stop()


def test_a_stopped_container_hands_over_to_another(engine, tmp_path):
    def start(name):
        engine.call("podman", "run", "--detach", f"--name={name}", "--network=host", "--read-only", f"--volume={engine.home}/sockets:/sockets",
                    "--env=EA_STORE=unix:///sockets/redis", "localhost/app")

    def tokens(name):
        return re.findall(r"working, with token (\d+)", engine.call("podman", "logs", name))

    redis = Server(tmp_path, "--unixsocket", str(engine.home / "sockets/redis"), "--unixsocketperm", "777").start()
    try:
        start("first")
        token = wait_for(lambda: tokens("first"), "the first container to lead", 30)[0]
        start("second")
        assert tokens("second") == []
        engine.call("podman", "stop", "--time=120", "first")
        assert engine.call("podman", "inspect", "--format={{.State.ExitCode}}", "first").strip() == "0"
        assert int(wait_for(lambda: tokens("second"), "the second container to lead", 30)[0]) > int(token)
    finally:
        redis.stop()
    script = "import os; print(os.readlink('/opt'))"
    assert engine.call("podman", "run", "--network=none", "--entrypoint=python", "localhost/app", "-c", script) == "var/opt\n"
