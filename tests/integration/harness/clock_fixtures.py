"""The `clock` fixture. A conftest.py imports both names."""
import pytest

from harness.clock import installed


@pytest.fixture
def clock():
    with installed() as movable:
        yield movable


@pytest.fixture(autouse=True)
def clock_first(request):
    """Creates the clock before the fixtures that start programs, whatever the order of the test's arguments."""
    if "clock" in request.fixturenames:
        request.getfixturevalue("clock")
