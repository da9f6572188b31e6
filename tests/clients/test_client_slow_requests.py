"""A slow request may finish, and creates no more work. The terms leave several seconds for a busy machine."""
import threading
import time

import pytest

from fault_proxy import delay, hang
from harness.agent import wait_for
from scenario import TERM_BELOW_TIMEOUT, ask

WARNING = "renewal is slow; check the agent's log for a slow store"


@pytest.mark.repetition(quick="python")
def test_a_slow_checkpoint_write_has_no_copy(rig):
    """A copy could arrive after the next write, and replace its value. Other requests have one after 1 s."""
    leader = rig.leader(rig.proxy, rig.proxy)
    rig.proxy.faults["PUT"] = [delay(lambda: time.sleep(1.3))]
    ask(leader, "write_checkpoint first", "written")
    assert len(rig.proxy.sent("PUT")) == 1


@pytest.mark.thorough
def test_a_checkpoint_write_leaves_a_silent_agent(rig):
    leader = rig.leader(rig.proxy, rig.agent)
    rig.proxy.faults["PUT"] = [hang]
    ask(leader, "write_checkpoint first", "written")
    assert len(rig.proxy.sent("PUT")) == 1


@pytest.mark.thorough
def test_a_checkpoint_write_is_repeated_once_after_a_connection_was_silent_for_a_term(rig):
    leader = rig.leader(term=TERM_BELOW_TIMEOUT)
    rig.proxy.faults["PUT"] = [hang]
    ask(leader, "write_checkpoint first", "written")
    assert len(rig.proxy.sent("PUT")) == 2


@pytest.mark.thorough
@pytest.mark.parametrize("is_private", [True, False], ids=["private", "shared"])
def test_a_renewal_outlasts_its_timeout_and_only_a_shared_agent_gets_copies(rig, is_private):
    deliver = threading.Event()
    rig.proxy.faults["PATCH"] = [delay(deliver.wait)] * 20
    leader = rig.candidate(term=18000, env={"ELECTION_PRIVATE_ENDPOINT": rig.proxy.url if is_private else rig.agent.url})
    leader.logs(WARNING)
    assert (len(rig.proxy.sent("PATCH")) == 1) == is_private
    deliver.set()
    leader.expect("started")
    assert not rig.proxy.sent("DELETE") and "request to agent failed" not in leader.output


@pytest.mark.thorough
def test_a_slow_response_postpones_the_first_copy(rig):
    """After a fast response, the copy would follow in 1 s instead of 4 s."""
    rig.proxy.faults.update(POST=[delay(lambda: time.sleep(2))], PATCH=[hang])
    rig.leader(term=30000)
    assert rig.proxy.sent("PATCH")[1].at - rig.proxy.sent("POST")[0].at > 2 + 3.5


@pytest.mark.thorough
def test_a_renewal_closes_its_old_copies_but_not_its_first_attempt(rig):
    closed = threading.Event()

    def hang_until_closed(exchange):
        hang(exchange)
        closed.set()

    rig.proxy.faults["PATCH"] = [delay(closed.wait)] + [hang_until_closed] * 20
    leader = rig.candidate(term=24000)
    wait_for(closed.is_set, "the end of a copy")
    leader.expect("started")
    assert not rig.proxy.sent("DELETE")
