"""A virtual environment with the packages of requirements.txt."""
import functools
import os
import pathlib
import sys

from harness import sdk
from harness.agent import free_port

REQUIREMENTS = pathlib.Path(__file__).with_name("requirements.txt")
# A package index can have a private CA. pip's own variables and files are inherited anyway.
CERTIFICATES = {name: value for name, value in os.environ.items() if name.startswith("SSL_CERT_")}


@functools.cache
def variables():
    """Returns the variables with which commands find the frameworks and the library."""
    python = pathlib.Path(sys.executable)

    def install(home):
        sdk.execute(python, "-m", "venv", ".", cwd=home)
        sdk.execute("bin/python", "-m", "pip", "install", "--no-cache-dir", "--no-compile", "-r", REQUIREMENTS, cwd=home, **CERTIFICATES)

    home = sdk.cached("frameworks", [REQUIREMENTS, python], install)
    return {"PATH": f"{home}/bin:{os.environ['PATH']}", "PYTHONPATH": sdk.library("python"), "TZ": "UTC"}


def spawn(rig, command, **more):
    return rig.spawn("bash", "-c", f"exec {command}", **{**variables(), "ELECTION_ENDPOINTS": rig.agent.url, "PORT": free_port(), **more})
