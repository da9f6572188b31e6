"""`make test-frameworks`: the manual's recipes on pinned versions from PyPI and Maven Central, which are installed inside the checkout."""
import pathlib
import sys

import pytest

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "clients"), str(TESTS / "integration"), str(TESTS / "kube")]
pytest.register_assert_rewrite("rig_fixtures")

from harness.clock_fixtures import clock, clock_first  # noqa: E402, F401
from rig_fixtures import bare_rig, idle_adapters, pki  # noqa: E402, F401


@pytest.fixture(autouse=True)
def runtime_directory(tmp_path_factory, monkeypatch):
    """Gunicorn would otherwise replace the control socket of the user's own server."""
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path_factory.mktemp("run")))
