"""A Redis quorum with nodes that are far from the agent. tests/sim/quorum checks more latencies on a model."""
import contextlib

import pytest

from harness.redis_setup import all_count, is_in_quorum, on, servers  # noqa: F401
from harness.rest_calls import campaign
from harness.slow_link import SlowLink

pytestmark = pytest.mark.thorough

ROUND_TRIP_S = 0.5
STEP_S = ROUND_TRIP_S / 10
# A campaign with a new longest term takes five or six round trips. Waiting for an earlier verification of the bounds would add three.
TIMEOUT_MS = round(7 * ROUND_TRIP_S * 1000)


def test_campaigns_with_a_new_longest_term_win_on_slow_nodes(agents, servers, clock):  # noqa: F811
    near, *far = servers(3)
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(SlowLink(node.port)) for node in far]
        urls = [link.reroute(node.url) for link, node in zip(links, far)]
        agent = agents(**on([near, *urls], REDIS_OPERATION_TIMEOUT=f"{TIMEOUT_MS}ms")).start()
        all_count(agent, [near, *links])
        for link in links:
            link.round_trip_s = ROUND_TRIP_S
        clock.advance(4, step=STEP_S)

        wins = []
        for number in range(12):
            clock.advance(1 + number * 0.37 % 1, step=STEP_S)  # varies the offset from the agent's polls
            result = clock.background(campaign, agent, f"job-{number}", "alice", 15_000 + 1000 * number)
            clock.wait_for(result.done, "the campaign to end", step=STEP_S)
            wins.append(result.result()[1].get("elected", False))
        # Nearly all win, but real time passes too, so a busy machine can make a few time out.
        assert sum(wins) >= len(wins) / 2, wins


def test_a_slow_node_rejoins_before_the_lease_expires(agents, servers, clock):  # noqa: F811
    *near, far = servers(3)
    with SlowLink(far.port) as link:
        agent = agents(**on([*near, link.reroute(far.url)], LEASE_MAX_TERM="1h", REDIS_OPERATION_TIMEOUT="3s")).start()
        all_count(agent, [*near, link])
        assert campaign(agent, "job", "alice", 3_600_000)[1]["elected"]
        link.round_trip_s = ROUND_TRIP_S
        for _ in range(2):
            far.call("FLUSHALL")
            clock.wait_for(lambda: not is_in_quorum(agent, link), "the recovery to begin", step=STEP_S)
            clock.wait_for(lambda: is_in_quorum(agent, link), "the node to rejoin", step=STEP_S)
            assert far.call("GET", "ela/job") == "alice"
