"""Node.js, and the JavaScript packages of the tests, which tools/deps.sh installs where npm can."""
import functools
import pathlib
import shutil
import subprocess

import pytest

MODULES = pathlib.Path(__file__).resolve().parents[1] / "js" / "node_modules"
OLDEST_NODE = 18
NO_NODE = f"Node.js {OLDEST_NODE} or later is not installed"


@functools.cache
def has_node():
    version = shutil.which("node") and subprocess.check_output(["node", "--version"], text=True, timeout=60)
    return bool(version) and int(version.lstrip("v").partition(".")[0]) >= OLDEST_NODE


def has_packages():
    return has_node() and (MODULES / ".installed").exists()


needs_node = pytest.mark.skipif(not has_node(), reason=NO_NODE)
needs_packages = pytest.mark.skipif(not has_packages(), reason="npm has not installed the JavaScript packages (tools/deps.sh)" if has_node() else NO_NODE)
