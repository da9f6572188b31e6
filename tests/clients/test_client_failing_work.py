"""Work that keeps failing is counted, restarts with fresh state, and yields to healthy processes."""
import concurrent.futures
import threading
import time

import pytest

from fault_proxy import forward, replace
from harness.agent import Agent
from harness.postgres import Postgres
from harness.program import wait_for
from harness.shard_workers import VARIANTS, Group, command
from scenario import ask, python_program

TERM = 60000


def failures(adapter):
    return ask(adapter, "status")["consecutive_failures"]


def work_for_more_than_a_term(rig, adapter):
    for _ in range(4):
        rig.renews(adapter)


@pytest.mark.repetition(quick="python")
def test_the_pause_after_a_failure_applies_to_one_campaign(rig):
    """A busy machine can delay a campaign as much as a pause does. The test then tries again, and each failure doubles the pause."""
    leader = rig.leader(mode="supervise")
    for least_pause in 0.5, 1, 2, 4, 8, 16:
        ask(leader, "fail", "started")
        rig.proxy.faults["PATCH"] = [replace(409, '{"code":"HELD"}')]
        leader.advance(250000)
        leader.expect("started")
        if rig.proxy.sent("POST")[-1].at - rig.proxy.sent("DELETE")[-1].at < least_pause / 2:
            return
    pytest.fail("the client also paused after a lost lease")


@pytest.mark.repetition(quick="python")
def test_the_count_returns_to_zero_once_the_work_runs(rig):
    leader = rig.leader(mode="supervise", term=TERM)
    assert failures(leader) == 0
    ask(leader, "fail", "started")
    assert failures(leader) == 1
    wait_for(lambda: rig.renews(leader) or failures(leader) == 0, "the count to be reset")
    assert leader.offset >= TERM / 2


@pytest.mark.thorough
def test_a_preferred_candidate_whose_work_fails_slowly_stops_preempting_for_ten_terms(rig):
    def successor():
        return rig.agent.json("PATCH", rig.PATH, {"leader": "rival", "term": 600000, "priority": 1})[1].get("successor")

    leader = rig.leader(mode="supervise", term=TERM, priority=0)
    work_for_more_than_a_term(rig, leader)
    ask(leader, "fail", "started")
    work_for_more_than_a_term(rig, leader)
    rival_leads = threading.Event()
    rig.proxy.faults["POST"] = [lambda exchange: rival_leads.wait(60) and forward(exchange)]
    leader.send("fail")
    rig.rival_wins()
    rival_leads.set()
    wait_for(lambda: rig.agent.metric("election_agent_requests_in_flight", action="campaign") == 1, "the candidate to wait")
    assert failures(leader) == 2 and not successor()

    leader.advance(11 * TERM)
    rig.proxy.drop_connections()  # ends the waiting campaign
    wait_for(successor, "the candidate to challenge the leader")
    assert failures(leader) == 0


def yields_its_shards(agent, variant, seconds_to_fail):
    with Group([agent.url], group=f"{variant}-{seconds_to_fail}", count=2) as group:
        failing, healthy = group.worker(variant), group.worker("go")
        group.balanced(failing.join(), healthy.join())
        doomed = set()

        def healthy_has_all_shards():
            for tenure in list(failing.tenures.values()):
                if tenure.active and tenure not in doomed and time.monotonic() - tenure.began >= seconds_to_fail:
                    doomed.add(tenure)
                    failing.call("fail", tenure.shard)
            return (owners := group.balance([healthy])) and failing.call("failures")["count"] > 1 and owners

        owners = wait_for(healthy_has_all_shards, "the healthy member to take over", 60)
        time.sleep(2 * group.options["term"] / 1000)  # covers the pause and several renewals
        assert "preempted" not in [tenure.reason for tenure in owners.values()]
        healthy.leave()
        group.balanced(failing)  # it still takes vacant shards


@pytest.fixture(scope="module")
def results(request, tmp_path_factory):
    """The scenarios mostly wait, so the selected ones run side by side."""
    cases = [(item.callspec.params["variant"], item.callspec.params["seconds_to_fail"])
             for item in request.session.items if item.originalname == "test_a_member_whose_work_keeps_failing_yields_its_shards"]
    for variant in {"go", *(variant for variant, _ in cases)}:
        command(variant)  # compiles
    agent = Agent(tmp_path_factory.mktemp("agent"), DRIVER="memory").start()
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        futures = {case: pool.submit(yields_its_shards, agent, *case) for case in cases}
    agent.stop()
    return futures


@pytest.mark.thorough
@pytest.mark.xdist_group("failing-members")
@pytest.mark.parametrize("variant, seconds_to_fail", [*((variant, 3.5) for variant in VARIANTS), ("python", 0)])
def test_a_member_whose_work_keeps_failing_yields_its_shards(results, variant, seconds_to_fail):
    results[variant, seconds_to_fail].result()


@pytest.mark.parametrize("candidate", ['Election("job")', 'Shards("job", 1)'])
def test_python_restarts_work_with_fresh_thread_local_state(bare_rig, candidate):
    program = python_program(bare_rig, f"""
        local, seen = threading.local(), queue.Queue()

        def work(*_):
            seen.put(vars(local).copy())
            local.connection = "broken"
            raise ConnectionError

        with {candidate} as candidate:
            candidate.supervise(work)
            assert [seen.get(), seen.get()] == [{{}}, {{}}]
    """)
    assert program.ended() == 0, program.output


@pytest.mark.thorough
def test_python_work_with_a_connection_per_thread_survives_database_restarts(bare_rig):
    """Django and SQLAlchemy's scoped_session keep their connections this way."""
    with Postgres() as database:
        database.start()
        program = python_program(bare_rig, """
            import os, psycopg2
            local = threading.local()

            def work(lease):
                while not lease.wait(0.05):
                    if not hasattr(local, "connection"):
                        local.connection = psycopg2.connect(os.environ["DATABASE"])
                        print("connected", flush=True)
                    local.connection.cursor().execute("SELECT 1")

            Election("job", term=6).supervise(work)
            threading.Event().wait()
        """, DATABASE=database.url())
        for restarts in range(3):
            program.wait_for(lambda: program.log.count("connected") > restarts, "the work to connect")
            if restarts < 2:
                database.shut_down()
                database.start()
