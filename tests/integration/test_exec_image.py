"""examples/exec/Dockerfile, built and run by a container engine. No registry is used, so this machine's files stand in for the base image."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile

import pytest

from harness.engine import Engine
from harness.program import BUILD, wait_for
from harness.redis import Server
from harness.version import VERSION
from test_tour import ROOT

pytestmark = [pytest.mark.thorough, pytest.mark.skipif(os.geteuid() != 0, reason="only root may start the container engine")]

EXAMPLE = ROOT / "examples/exec"


def make_application(root):
    """Creates the result of the stage `app`: a shell, Python, the client and app.py. It has libpq already, and apt-get does nothing."""
    library = pathlib.Path(sysconfig.get_path("stdlib"))
    modules = [*library.glob("lib-dynload/_ssl.*"), *library.glob("lib-dynload/_hashlib.*")]
    programs = [BUILD / "election-agent", *map(shutil.which, ("sh", "rm", "true")), sys.executable, *modules]
    subprocess.run([ROOT / "deploy/image-root.sh", root, *programs], check=True)
    (root / "usr/bin/election-agent").unlink()  # only its libraries belong to the base image
    (root / "usr/bin/true").rename(root / "usr/bin/apt-get")
    (root / "usr/bin" / pathlib.Path(sys.executable).name).rename(root / "usr/bin/python")
    (root / "bin").symlink_to("usr/bin")
    shutil.copytree(library, root / "usr/lib" / library.name, ignore=shutil.ignore_patterns("config-*", "test", "site-packages", "__pycache__", "distutils", "ensurepip", "lib2to3"))
    shutil.copytree(ROOT / "clients/python/src", root / "app")
    shutil.copy(EXAMPLE / "app.py", root / "app")


@pytest.fixture
def engine():
    engine = Engine()
    try:
        make_application(engine.home / "app")
        name = f"election-agent-{VERSION}-linux-amd64"
        (engine.home / "context").mkdir()
        with tarfile.open(engine.home / f"context/{name}.tar.gz", "w:gz", compresslevel=1) as archive:
            archive.add(BUILD / "election-agent", f"{name}/bin/election-agent")
        stage = (EXAMPLE / "Dockerfile").read_text().partition("\nFROM app\n")[2]
        (engine.home / "context/Dockerfile").write_text(f"FROM scratch\nCOPY --from=app / /\nENV PATH=/usr/bin\nWORKDIR /app\n{stage}")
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
