"""The commands of electctl jobs on Kubernetes Leases."""
import pytest

from lease_agents import agents, pair  # noqa: F401
from test_job_commands import Site, test_commands_reach_a_replica_at_another_agent  # noqa: F401

pytestmark = pytest.mark.thorough


@pytest.fixture
def site(request, pair):  # noqa: F811
    return Site(request, *pair)
