import functools
import pathlib
import sys

import pytest

HERE = pathlib.Path(__file__).parent
sys.path[:0] = [str(HERE), str(HERE.parent / "integration")]
pytest.register_assert_rewrite("rig_fixtures")

from harness import sdk  # noqa: E402
from harness.clock_fixtures import clock, clock_first  # noqa: E402, F401
from job_programs import start_replica  # noqa: E402
from rig_fixtures import bare_rig, idle_adapters, pki  # noqa: E402, F401


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Keeps tests that can share adapter processes on one worker."""
    for item in items:
        language = item.path.parent == HERE and "rig" in item.fixturenames and hasattr(item, "callspec") and item.callspec.params.get("language")
        if language and language != "go":
            part = item.path.stem if item.get_closest_marker("thorough") else "quick"
            item.add_marker(pytest.mark.xdist_group(f"{language}-{part}"))


@pytest.fixture(params=sdk.LANGUAGES)
def language(request):
    return request.param


@pytest.fixture
def start(bare_rig, language):
    """Starts a replica of the service with jobs."""
    return functools.partial(start_replica, bare_rig, language)


@pytest.fixture
def rig(bare_rig, language):
    bare_rig.language, bare_rig.command = language, sdk.adapter_command(language)
    yield bare_rig
    bare_rig.check()
