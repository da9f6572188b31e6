"""`make test-frameworks`: the manual's recipes on pinned versions from PyPI and Maven Central, which are installed inside the checkout."""
import pathlib
import sys

import pytest

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "clients"), str(TESTS / "integration"), str(TESTS / "kube")]
pytest.register_assert_rewrite("rig_fixtures")

from harness.clock_fixtures import clock, clock_first  # noqa: E402, F401
from rig_fixtures import bare_rig, idle_adapters, pki  # noqa: E402, F401
