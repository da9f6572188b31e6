"""Agents on a PostgreSQL server whose responses or events arrive late."""
import concurrent.futures
import contextlib

import pytest

from harness.agent import Agent
from harness.electctl import Electctl
from harness.postgres import PgBouncer, Postgres
from harness.program import stopwatch, wait_for
from harness.rest_calls import campaign, extend, resign, says
from harness.slow_link import SlowLink

pytestmark = [pytest.mark.thorough, pytest.mark.sanitized]

TERM_MS = 60000


@pytest.fixture
def postgres():
    with Postgres() as server:
        yield server.start()


@pytest.fixture
def link(postgres):
    with SlowLink(postgres.port) as link:
        yield link


@pytest.fixture
def start_agent(postgres, tmp_path_factory):
    def start(url):
        agent = Agent(tmp_path_factory.mktemp("agent"), DRIVER=None, EMBEDDED_PATH=None, STORE=url)
        stack.callback(agent.stop)
        return agent.start()

    with contextlib.ExitStack() as stack:
        yield start


def test_the_log_and_doctor_name_a_slow_database(postgres, link, start_agent):
    url = link.reroute(postgres.url())
    agent = start_agent(url)
    link.round_trip_s = 0.8
    # A pause of the agent hides the delay from one run.
    wait_for(lambda: "the store is slow: a write takes" in Electctl(agent).run("doctor")[1], "the note", 30)
    wait_for(lambda: says(agent, "PostgreSQL is slow", f"127.0.0.1:{link.port}"), "the warning")
    assert agent.output.count("PostgreSQL is slow") == 1


def test_renewals_alternate_between_agents_without_reads(postgres, link, start_agent):
    agents = [start_agent(link.reroute(postgres.url())) for _ in range(2)]
    token = campaign(agents[0], "job", "a", TERM_MS)[1]["token"]
    link.round_trip_s = 0.25

    def renew_at_each_agent():
        for agent in agents:
            assert extend(agent, "job", "a", TERM_MS, token=token)[0] == 200
        return [agent.metric("election_agent_store_operation_duration_seconds_count", operation="get") for agent in agents]

    reads = renew_at_each_agent()
    for _ in range(3):
        assert renew_at_each_agent() == reads


def test_a_preempted_leader_waits_until_its_successor_has_polled_through_a_pooler(postgres, start_agent):
    with PgBouncer(postgres) as pooler, concurrent.futures.ThreadPoolExecutor() as pool:
        url = pooler.start().url()
        here, there = start_agent(url), start_agent(url)
        token = campaign(here, "job", "backup", TERM_MS, priority=1)[1]["token"]
        pool.submit(there.http, "POST", "/election/job", {"candidate": "preferred", "term": TERM_MS, "priority": 0, "wait": 30000}, timeout=40)
        wait_for(lambda: extend(here, "job", "backup", TERM_MS, token=token, priority=1)[1].get("successor") == "preferred", "the preemption")
        there.kill()  # to the other agent, this looks like the longest delay
        elapsed = stopwatch()
        assert resign(here, "job", "backup", token=token)[0] == 200
        assert campaign(here, "job", "backup", TERM_MS, priority=1, past=token, wait=8000)[1]["elected"]
        assert elapsed() > 1000  # the polling interval
