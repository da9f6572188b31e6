"""Jobs and the watchdog, in situations that only the JVM has."""
import signal

import pytest

from job_programs import Slot, last_attempt, start_replica, store_checkpoint

pytestmark = pytest.mark.thorough


def test_the_shutdown_hook_does_not_wait_for_a_run_that_has_called_exit(bare_rig):
    slot = Slot(-10)
    store_checkpoint(bare_rig.agent, "report", slot.record())
    replica = start_replica(bare_rig, "java", "a").add("report", slot.schedule, "exit")
    replica.send("supervise")
    assert replica.ended() == 3 and last_attempt(bare_rig.agent) == ("running", 0, 1, "a")
    assert bare_rig.agent.json("GET", "/election/default/report")[0] == 404


@pytest.mark.parametrize("interrupter", ["watchdog", "close"])
def test_an_interrupt_that_blocks_does_not_stop_the_watchdog(bare_rig, interrupter):
    replica = start_replica(bare_rig, "java", "a", grace=100)
    replica.ask("lead", "leading")
    replica.ask("step 2000 write", "stepping")
    if interrupter == "close":
        replica.expect("writing")
        replica.signal(signal.SIGTERM)
    assert replica.ended() == 70, replica.output
