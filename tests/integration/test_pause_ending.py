"""The status of `electctl pause` if a signal, a new job or unrelated work coincides with the end of its command."""
import contextlib
import json
import signal
import types

import pytest

from harness.callers import Callers
from harness.clock import Clock
from harness.faulty_link import FaultyLink
from harness.pairs import LONG
from harness.program import wait_for
from harness.rest_calls import campaign, leader_of, resign
from harness.run import is_alive
from test_pause import MIGRATE, WORK_RAN, finish, is_paused, shows, site, start, wait_for_drain  # noqa: F401
from test_pause_pipeline import ELECTCTL, lead_briefly, pause_all, run_job, shared_agent, status_of, store_of, until_command


class HookedLink(FaultyLink):
    """Calls `hook` with all data before relaying it."""

    def __init__(self, request, agent):
        self.hook = lambda data: None
        self.streams = set()
        super().__init__(types.SimpleNamespace(port=agent.http_port))
        self.url = f"http://127.0.0.1:{self.port}"
        request.addfinalizer(self.stop)

    def relay(self, data, source, sink):
        if b"/events" in data:
            self.streams |= {source, sink}
        self.hook(data)
        super().relay(data, source, sink)


@pytest.mark.parametrize("number, exits_with, status", [(signal.SIGINT, 0, -signal.SIGINT), (signal.SIGINT, 3, 3), (signal.SIGTERM, 0, 0)])
def test_only_ctrl_c_overrides_the_success_of_a_finished_command(request, site, start, number, exits_with, status):  # noqa: F811
    link = HookedLink(request, site)
    command = shows(start("env", "--default-signal=INT", ELECTCTL, "pause", "--host", link.url, "idle", *MIGRATE), "migrating")
    link.hook = lambda data: data.startswith(b"DELETE") and command.signal(number)
    assert finish(command, exits_with) == status and not leader_of(site, "idle")


@pytest.mark.parametrize("state, status", [("registered", 0), ("running", WORK_RAN), ("finished", WORK_RAN)])
@pytest.mark.repetition(quick="registered")
def test_the_record_of_a_job_in_the_last_listing_decides(request, site, start, clock, state, status):  # noqa: F811
    def add_job(data):
        if not data.startswith(b"GET /jobs") or is_alive(pid):
            return
        listings.append(data)
        if len(listings) == 2:
            run_job(site)
            if state == "finished":
                attempt = {"number": 1, "started_at": "2040-01-01T00:00:00Z", "result": "succeeded"}
                record = {"job": {"runner": "service", "attempt": attempt}}
                lease = site.json("GET", "/election/report")[1]
                body = {"leader": "ann", "token": lease["token"], "value": json.dumps(record)}
                site.json("PUT", "/elections/default/report/checkpoint", body)
            if state != "running":
                resign(site, "report", "ann")

    link, listings = HookedLink(request, site), []
    command = until_command(pause_all(start, "--host", link.url, "--term=10m", "idle", *MIGRATE), clock)
    pid = int(command.log[-1].split()[-1])
    link.hook = add_job
    command.write_line(0)
    assert status_of(command, clock) == status and len(listings) >= 2, command.output


@pytest.mark.thorough
def test_a_slow_clock_hides_no_work(request, agents, start):  # noqa: F811
    agent = shared_agent(agents, url := store_of(request, "pooler"))
    with contextlib.closing(Clock()) as slow:
        slow.step_wall(-3)
        for _ in range(2):
            command = shows(start(ELECTCTL, "pause", "--all", "--store", url, *MIGRATE, **slow.environment()), "migrating")
            lead_briefly(agent, "invoices")
            assert finish(command) == WORK_RAN and "during the pause: invoices" in command.output


@pytest.mark.thorough
def test_the_busy_lock_of_another_team_is_not_reported(request, agents, start, tmp_path):  # noqa: F811
    callers = Callers(tmp_path / "tokens", shop="candidate shop")
    there = shared_agent(agents, url := store_of(request, "pooler"), "there")
    campaign(there, "shop/scheduler", "ann", LONG)
    here = agents(DRIVER=None, EMBEDDED_PATH=None, STORE=url, AUTH_TOKENS_FILE=callers.path).start()
    command = start(ELECTCTL, "pause", "--host", here.url, "--all", *MIGRATE, ELECTCTL_BEARER=callers.tokens["shop"])
    wait_for_drain(there, "shop/scheduler")
    resign(there, "shop/scheduler", "ann")
    shows(command, "migrating")
    for _ in range(10):
        lead_briefly(there, "invoices")
    assert finish(command) == 0, command.output


@pytest.mark.thorough
def test_a_burst_of_resumed_work_is_not_reported(request, agents, start):  # noqa: F811
    """A load balancer sends the event stream to an agent that learns of the release and of the burst in one poll."""
    url = store_of(request, "pooler")
    here, there = shared_agent(agents, url), shared_agent(agents, url, "there")
    lead_briefly(here, "idle")
    link = HookedLink(request, there)
    command = shows(pause_all(start, "--host", link.url, "--term=1m", "idle", *MIGRATE), "migrating")
    link.target = types.SimpleNamespace(port=here.http_port)
    link.disconnect(*set(link.sockets) - link.streams)
    command.write_line(0)
    wait_for(lambda: not is_paused(here, "idle") and campaign(here, "idle", "ann", LONG)[1]["elected"], "the release")
    for _ in range(5):
        lead_briefly(here, "invoices")
    assert command.ended(60) == 0, command.output
