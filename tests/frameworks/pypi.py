"""The newest Python, and a virtual environment with the packages of requirements.txt."""
import functools
import os
import pathlib
import shutil

import pytest

from harness import sdk, servers
from harness.agent import free_port

REQUIREMENTS = pathlib.Path(__file__).with_name("requirements.txt")
# A package index can have a private CA. pip's own variables and files are inherited anyway.
CERTIFICATES = {name: value for name, value in os.environ.items() if name.startswith("SSL_CERT_")}


@functools.cache
def newest_python():
    """Prefers the version that tools/deps.sh installs."""
    for path in (servers.INSTALLED / "python=3.15/bin/python3", shutil.which("python3"), "/usr/bin/python3"):
        if path and os.path.exists(path) and sdk.execute(path, "-c", "import sys; print(sys.version_info >= (3, 15))", cwd="/") == "True\n":
            return pathlib.Path(path)
    pytest.skip("the frameworks need Python 3.15 or later: tools/deps.sh takes it from conda-forge where there is micromamba")


@functools.cache
def variables():
    """Returns the variables with which commands find the frameworks and the library."""
    python = newest_python()

    def install(home):
        sdk.execute(python, "-m", "venv", ".", cwd=home)
        sdk.execute("bin/python", "-m", "pip", "install", "--no-cache-dir", "--no-compile", "-r", REQUIREMENTS, cwd=home, **CERTIFICATES)

    home = sdk.cached("frameworks", [REQUIREMENTS, python], install)
    return {"PATH": f"{home}/bin:{os.environ['PATH']}", "PYTHONPATH": sdk.library("python"), "TZ": "UTC"}


def spawn(rig, command, **more):
    return rig.spawn("bash", "-c", f"exec {command}", **{**variables(), "ELECTION_ENDPOINTS": rig.agent.url, "PORT": free_port(), **more})
