"""The Kubernetes store opens the Leases that the previous release has written."""
import pytest

from harness.previous import SAMPLE
from harness.procedures import LONG_TERMS
from harness.run_fixtures import at_noon  # noqa: F401
from lease_agents import agents  # noqa: F401
from test_released_output import check_upgrade


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE)
def test_released_leases_open_whole(agents, kube, release):  # noqa: F811
    check_upgrade(agents(kube, **LONG_TERMS), release)
