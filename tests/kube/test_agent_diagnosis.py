"""The tests of test_diagnosis.py and test_operator_commands.py that need two agents, on the Kubernetes store."""
from lease_agents import agents, pair  # noqa: F401
from test_diagnosis import (test_a_lock_delay_is_visible_at_every_agent, test_agents_on_one_store_report_one_id,  # noqa: F401
                            test_every_agent_lists_the_candidates_of_all,
                            test_jobs_are_listed_page_by_page_without_other_checkpoints)
from test_operator_commands import (test_groups_are_listed_without_an_argument,  # noqa: F401
                                    test_handover_back_ignores_the_name_of_an_earlier_leadership, test_leaders_are_listed_by_prefix,
                                    test_shards_show_the_newest_lease_and_one_row_per_stopping_member)
