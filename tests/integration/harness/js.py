"""The JavaScript packages of the tests, which tools/deps.sh installs where npm can."""
import pathlib

import pytest

MODULES = pathlib.Path(__file__).resolve().parents[1] / "js" / "node_modules"


def has_packages():
    return (MODULES / ".installed").exists()


needs_packages = pytest.mark.skipif(not has_packages(), reason="npm has not installed the JavaScript packages (tools/deps.sh)")
