"""Jobs and the watchdog, in situations that only the JVM has."""
import collections
import signal
import time

import pytest

from fault_proxy import FaultProxy, forward
from harness.agent import wait_for
from job_programs import Slot, last_attempt, start_replica, store_checkpoint

pytestmark = pytest.mark.thorough


def test_the_shutdown_hook_does_not_wait_for_a_run_that_has_called_exit(bare_rig):
    slot = Slot(-10)
    store_checkpoint(bare_rig.agent, "report", slot.record())
    replica = start_replica(bare_rig, "java", "a").add("report", slot.schedule, "exit")
    replica.send("supervise")
    assert replica.ended() == 3 and last_attempt(bare_rig.agent) == ("running", 0, 1, "a")
    assert bare_rig.agent.json("GET", "/election/default/report")[0] == 404
    assert "job cannot run" not in replica.output + str(replica.messages)


@pytest.mark.parametrize("interrupter", ["watchdog", "close"])
def test_an_interrupt_that_blocks_does_not_stop_the_watchdog(bare_rig, interrupter):
    replica = start_replica(bare_rig, "java", "a", grace=100)
    replica.ask("lead", "leading")
    replica.ask("step 2000 write", "stepping")
    if interrupter == "close":
        replica.expect("writing")
        replica.signal(signal.SIGTERM)
    assert replica.ended() == 70, replica.output


@pytest.mark.parametrize("options", [{}, {"exact_name": 1}], ids=["suffix", "exact_name"])
def test_a_job_runs_although_the_pool_has_closed_the_connection_of_its_won_campaign(bare_rig, options):
    def close_in_pool(exchange):
        """The JDK's race cannot be provoked, but its error for an invalid status line quotes that line."""
        exchange.fetch()
        exchange.wfile.write(b"Data received while in pool\r\n\r\n")

    slot, proxy = Slot(-10), FaultProxy(bare_rig.agent)
    try:
        proxy.faults["POST"].append(close_in_pool)
        store_checkpoint(bare_rig.agent, "report", slot.record())
        replica = start_replica(bare_rig, "java", "a", proxy.url, **options).add("report", slot.schedule).supervise()
        wait_for(lambda: last_attempt(bare_rig.agent) == ("succeeded", 0, 1, "a"), "the run")
        assert replica.messages == []
    finally:
        proxy.kill()


def test_a_lost_campaign_does_not_end_the_run_of_a_process_with_the_same_name(bare_rig):
    slot, proxy = Slot(-10), FaultProxy(bare_rig.agent)
    try:
        store_checkpoint(bare_rig.agent, "report", slot.record())
        first = start_replica(bare_rig, "java", "a", exact_name=1).add("report", slot.schedule, "gate").supervise()
        first.expect("started")
        second = start_replica(bare_rig, "java", "a", proxy.url, exact_name=1).add("report", slot.schedule).supervise()
        wait_for(lambda: len(proxy.sent("POST")) >= 2, "a second campaign")
        first.send("open")
        wait_for(lambda: last_attempt(bare_rig.agent) == ("succeeded", 0, 1, "a"), "the result")
        assert second.times("started") == []
    finally:
        proxy.kill()


def test_the_log_names_add_plain_if_a_task_returns_after_a_cancellation(bare_rig):
    slot = Slot(-10)
    store_checkpoint(bare_rig.agent, "report", slot.record())
    replica = start_replica(bare_rig, "java", "a").add("report", slot.schedule, "gate").supervise()
    replica.expect("started")
    replica.ask("close 0", "closed")
    assert [line for line in replica.messages if "result=aborted" in line and "use addPlain" in line]


@pytest.mark.timed
@pytest.mark.parametrize("job, status", [("billing", 403), ("shop-" + "x" * 300, 400)], ids=["forbidden", "invalid"])
def test_a_rejected_job_does_not_replace_the_connections_that_other_jobs_share(bare_rig, job, status):
    """After a failure, the library replaces all connections of the process, unless they are less than 2 s old."""
    reads = collections.defaultdict(list)  # the times of the rejected reads on each connection

    def record(exchange):
        if job in exchange.path:
            reads[exchange.connection].append(time.monotonic())
        forward(exchange)

    bare_rig.agent = bare_rig.new_agent(AUTH_TOKENS_FILE=bare_rig.tokens_file(shop="candidate default shop-*")).start()
    bare_rig.proxy.default = record
    replica = start_replica(bare_rig, "java", "a", bare_rig.proxy.url, ["env", "ELECTION_BEARER=shop"])
    replica.add(job, "@every 2s").add("shop-report", "@every 2s").supervise().expect("completed")
    replica.wait_for(lambda: any(times and times[-1] - times[0] > 5 for times in list(reads.values())), "a connection to last for 5 s", 60)
    assert f"HTTP {status}" in replica.output
