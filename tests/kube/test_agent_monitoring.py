"""The log and the metrics mean the same on Kubernetes Leases as on the other stores."""
import pytest

from lease_agents import agents, pair  # noqa: F401
from test_monitoring import (test_a_vacancy_with_a_waiting_candidate_is_reported_until_there_is_a_leader,  # noqa: F401
                             test_every_agent_logs_each_leader_change,
                             test_every_agent_reports_the_same_elections_jobs_and_store)

pytestmark = pytest.mark.thorough
