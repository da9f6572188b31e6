"""Runs the recipe "Pausing a leader" of docs/operations/troubleshooting.md on PostgreSQL."""
import os
import signal
import sys

import pytest

from harness import sdk
from harness.electctl import Electctl
from harness.pairs import postgres_for
from harness.ports import free_port
from harness.program import BUILD, Program, wait_for
from test_docs import ROOT, command

pytestmark = pytest.mark.thorough
REPLICA = """
import signal, sys
from election_agent import Election

def work(lease):
    print("started", flush=True)
    lease.wait()
    print("stopped", flush=True)

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
election = Election("scheduler", term=60, priority=int(sys.argv[1]))
election.supervise(work)
signal.sigwait([signal.SIGTERM])
election.close()
"""
PAUSE, RESUME = command("docs/operations/troubleshooting.md", "electctl elect handover").splitlines()


def run_line(line, url):
    """The host stands for another program on the default port, which the recipe must not use."""
    sdk.execute("bash", "-c", line, cwd=ROOT, PATH=f"{BUILD}:/usr/bin:/bin", ELECTCTL_STORE=url, ELECTCTL_HOST=f"127.0.0.1:{free_port()}")


@pytest.mark.timed
def test_no_replica_works_during_the_pause(request):
    def replica(priority):
        program = Program().run(BUILD / "election-agent", "exec", f"--store={url}", "--", sys.executable, "-Bc", REPLICA, priority,
                                env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/python/src")})
        request.addfinalizer(lambda: program.interrupt(signal.SIGTERM))
        return program

    def electctl(*words):
        status, out, err = Electctl().run(*words, "--store", url, host="none")
        assert status == 0, out + err
        return out

    def starts():
        return (first.log + preferred.log).count("started")

    url = postgres_for(request).url()
    first = replica(5)
    first.wait_for(lambda: "started" in first.log, "the leader", 30)
    run_line(PAUSE, url)
    first.wait_for(lambda: "stopped" in first.log, "the work to stop")
    preferred = replica(2)
    wait_for(lambda: '"priority":2' in electctl("elect", "info", "scheduler", "-o", "json"), "the preferred candidate", 30)
    assert electctl("elect", "leader", "scheduler").split()[0] == "maintenance" and starts() == 1
    run_line(RESUME, url)
    wait_for(lambda: starts() > 1, "the work to resume", 30)


@pytest.mark.parametrize("later_leases, is_long", [(2, True), (3, False)])
def test_the_pause_lengthens_the_hold_off_until_three_more_leases(agents, request, later_leases, is_long):
    def campaign():
        return agent.json("POST", "/election/scheduler", {"candidate": "ann", "term": 60000})[1]

    def hold_off_ms():
        campaign()
        return int(agent.json("GET", "/elections/default/scheduler")[1].get("blocked_for", 0))

    server = postgres_for(request)
    agent = agents(DRIVER=None, STORE=server.url()).start()
    for line in PAUSE, RESUME:
        run_line(line, server.url())
    for _ in range(later_leases):
        assert campaign()["elected"] and agent.json("DELETE", "/election/scheduler", {"leader": "ann"})[0] == 200
    server.crash()
    assert (wait_for(hold_off_ms, "the hold-off", 30) > 480000) == is_long
