"""The tests of tests/integration/test_diagnosis.py that need two agents, on the Kubernetes store."""
from lease_agents import agents, pair  # noqa: F401
from test_diagnosis import (test_a_lock_delay_is_visible_at_every_agent, test_agents_on_one_store_report_one_id,  # noqa: F401
                            test_every_agent_lists_the_candidates_of_all,
                            test_jobs_are_listed_page_by_page_without_other_checkpoints)
