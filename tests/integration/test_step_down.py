"""`electctl elect step-down`: the work moves to another replica, and only after it has stopped."""
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.agent import BUILD, Agent, wait_for
from harness.electctl import Electctl
from harness.events import Events
from harness.holders import Holder, Obedient
from harness.pairs import LONG, elapse, eventually, now, on_redis, pair, postgres_for, quick_on_one_agent  # noqa: F401
from harness.previous import ROOT, released
from harness.program import Program
from harness.rest_calls import campaign, extend, leader_of, resign
from test_exec import environment
from test_exec_closing import JOB, RENEWAL, launch, lead  # noqa: F401

LEADER = "web-1.000000000000"
SIBLING = "web-1.111111111111"
OTHER = "web-2.222222222222"

# Starts three workers with the priority in its argument. Each prints when its work starts.
REPLICA = """
import os, sys
from election_agent import Election
def work(lease):
    os.write(1, b"+\\n")
    lease.wait()
elections = [Election("job", name=name, term=9, priority=int(sys.argv[1]), fail_back_delay=600) for name in "abc"]
for election in elections:
    election.supervise(work)
sys.stdin.read()
"""


def in_background(function, *arguments, **keywords):
    pool = ThreadPoolExecutor(1)
    future = pool.submit(function, *arguments, **keywords)
    pool.shutdown(wait=False)
    return future


def candidates(agent):
    return {row["name"] for row in agent.json("GET", "/elections/default/job")[1].get("candidates", [])}


def start_waiting(agent, name, **fields):
    future = in_background(campaign, agent, "job", name, LONG, wait=LONG, **fields)
    wait_for(lambda: name in candidates(agent), f"{name} to wait")
    return future


def begin_step_down(operator, agent, term=LONG, drain="20s"):
    """Elects LEADER, and renews until the step-down rejects that. Returns the token and the command's future."""
    token = campaign(agent, "job", LEADER, term)[1]["token"]
    command = in_background(Electctl(operator).run, "elect", "step-down", "job", "--drain", drain)
    wait_for(lambda: extend(agent, "job", LEADER, term, token=token)[0] == 409, "a rejected renewal")
    return token, command


def finish_step_down(agent, token, command):
    assert resign(agent, "job", LEADER, token=token)[0] == 200
    assert command.result() == (0, f"{LEADER} has stepped down\n", "")


def test_another_replica_overtakes_the_former_leader_and_its_siblings(pair):
    here, there = pair
    token, command = begin_step_down(there, here)
    losers = [start_waiting(here, SIBLING), start_waiting(there, "renamed", past=token)]
    other = start_waiting(there, OTHER, priority=5)  # without the pause, the worst priority loses
    finish_step_down(here, token, command)
    wait_for(lambda: any(future.done() for future in [other, *losers]), "a successor")
    assert leader_of(here, "job") == OTHER
    for name, future in [(OTHER, other), (SIBLING, losers[0]), ("renamed", losers[1])]:
        token = here.json("GET", "/election/job")[1]["token"]
        assert here.json("PUT", "/election/job", {"leader": name, "term": LONG, "token": token})[0] == 200
        eventually(future.done, "the end of the campaign")


@quick_on_one_agent
def test_the_only_replica_leads_again_after_a_pause(pair):
    here, there = pair
    token, command = begin_step_down(there, here)
    again = start_waiting(here, "web-1.333333333333", past=token)
    began = now()
    finish_step_down(here, token, command)
    eventually(again.done, "the next leadership")
    assert again.result()[1]["elected"] and now() - began >= 2


def test_a_leader_with_a_hold_stream_leaves_the_vacancy_to_another_replica(pair):
    here, there = pair
    leader = Obedient(here, LEADER)
    leader.wait("elected")
    other = start_waiting(there, OTHER, priority=5)
    assert Electctl(there).run("elect", "step-down", "job")[0] == 0
    wait_for(lambda: other.done() or leader.actions().count("elected") > 1, "a successor")
    assert leader_of(here, "job") == OTHER
    leader.end()


@pytest.mark.parametrize("pair, resigns", [("embedded", False), ("redis", True), pytest.param("redis", False, marks=pytest.mark.thorough)], indirect=["pair"])
def test_the_lease_lasts_for_a_drain_that_is_longer_than_the_term(pair, resigns):
    here, there = pair
    token, command = begin_step_down(there, here, term=15000, drain="40s")
    other = start_waiting(there, OTHER)
    elapse(20)
    assert leader_of(there, "job") == LEADER and not other.done() and not command.done()
    assert extend(here, "job", LEADER, 15000, token=token)[0] == 409
    assert here.json("GET", "/election/job")[1]["expires_in"] < 21000, "a second rejection restarted the drain"
    if resigns:
        finish_step_down(here, token, command)
    eventually(other.done, "the successor")
    assert other.result()[1]["elected"] and command.result()[0] == (0 if resigns else 75)
    assert ("its work may still be running" in command.result()[2]) != resigns


def test_a_lost_rejection_does_not_shorten_the_drain(pair):
    here, there = pair
    token, command = begin_step_down(there, here, term=30000, drain="40s")
    elapse(15)
    assert extend(here, "job", LEADER, 30000, token=token)[0] == 409
    elapse(30)
    assert leader_of(there, "job") == LEADER
    finish_step_down(here, token, command)


@pytest.mark.parametrize("store", ["redis", "postgres"])
def test_the_store_does_not_remember_a_drain_as_a_term(request: pytest.FixtureRequest, agents: Callable[..., Agent], store: str) -> None:
    server = request.getfixturevalue("redis") if store == "redis" else postgres_for(request)
    agent = agents(DRIVER=None, STORE=server.url if store == "redis" else server.url()).start()
    finish_step_down(agent, *begin_step_down(agent, agent, drain="10m"))
    if store == "redis":
        assert int(server.call("HGET", "ela/info/node", "max_term")) == LONG
    else:
        assert f'"longest":{LONG},' in server.sql("SELECT value FROM election.ela_records WHERE key = 'election/default/job'")


@pytest.mark.parametrize("pair", ["redis"], indirect=True)
def test_a_drain_outlasts_the_shutdown_of_the_leaders_agent(pair: tuple[Agent, Agent]) -> None:
    here, there = pair
    token, command = begin_step_down(there, here, term=15000, drain="50s")
    here.stop()
    elapse(20)
    finish_step_down(there, token, command)


@pytest.mark.thorough
def test_a_released_agent_waits_for_the_drain_too(agents, redis, clock):
    here = agents("new", **on_redis([redis.url])).start()
    there = agents("old", **on_redis([redis.url]))
    there.program = released("election-agent")
    there.start()
    token, command = begin_step_down(there, here, term=15000, drain="40s")
    sibling, other = start_waiting(here, SIBLING), start_waiting(there, OTHER, priority=5)
    elapse(20)
    assert leader_of(there, "job") == LEADER
    finish_step_down(here, token, command)
    assert other.result()[1]["elected"]
    assert resign(there, "job", OTHER)[0] == 200
    eventually(sibling.done, "the end of the campaign")


@pytest.mark.thorough
def test_step_downs_on_postgresql(request, agents, clock):
    url = postgres_for(request).url()

    def start(prefix):
        return [agents(f"{prefix}-{i}", DRIVER=None, EMBEDDED_PATH=None, STORE=url, KEY_PREFIX=prefix).start() for i in range(2)]

    test_another_replica_overtakes_the_former_leader_and_its_siblings(start("order"))
    test_the_lease_lasts_for_a_drain_that_is_longer_than_the_term(start("drain"), True)
    test_the_lease_lasts_for_a_drain_that_is_longer_than_the_term(start("expiry"), False)


def test_a_private_agent_pauses_candidates_of_any_name(launch, clock):
    launcher = launch(env=clock.environment())
    client = launcher.client()
    token = lead(client)
    command = in_background(Electctl().run, "elect", "step-down", "job", host=launcher.env["ELECTCTL_HOST"],
                            ELECTCTL_BEARER=launcher.env["ELECTCTL_BEARER"])
    wait_for(lambda: client.call("ExtendElectedTerm", **RENEWAL).code == "HELD", "a rejected renewal")
    began = now()
    assert client.call("Resign", **JOB, leader="alice", token=token).code == "OK" and command.result()[0] == 0
    eventually(lambda: client.call("Campaign", **JOB, candidate="bob", term=LONG).responses[0].get("elected"), "the next leadership")
    assert now() - began >= 2


@pytest.mark.thorough
@pytest.mark.timed
def test_the_work_moves_between_replicas_under_exec(request):
    """A private agent pauses all its workers, whatever their names. The other replicas use the same names."""
    url = postgres_for(request).url()
    log = []

    class Replica(Program):
        def hear(self, line):
            super().hear(line)
            if line == "+":
                log.append(self)

    def start(priority):
        replica = Replica().run(BUILD / "election-agent", "exec", f"--store={url}", "--", sys.executable, "-Bc", REPLICA, priority,
                                stdin=subprocess.PIPE, env=environment(PYTHONPATH=str(ROOT / "clients/python/src")))
        request.addfinalizer(replica.kill)
        return replica

    def elect(command, *words):
        return Electctl().run("elect", command, "job", "--store", url, *words)

    start(1).wait_for(lambda: log, "the first leader", 30)
    start(2)  # without the pause, the worse priority loses
    doomed = start(1)
    wait_for(lambda: elect("info", "-o", "json")[1].count('"priority"') >= 9, "all workers", 30)
    doomed.kill()  # its workers are still listed as candidates
    for done in range(1, 9):
        assert elect("step-down")[0] == 0
        wait_for(lambda: len(log) > done, "the successor")
        assert log[done] is not log[done - 1]


@pytest.mark.parametrize("protocol", ["grpc", "http"])
@pytest.mark.parametrize("command", [["step-down", "job"], ["handover", "job", OTHER, "30s"]], ids=["step-down", "handover"])
def test_a_hold_that_ignores_its_drain_fails_the_command(request, pair, protocol, command):
    here, there = pair
    if protocol == "grpc":
        leader = Holder(here, LEADER, 15000)
        leader.wait("elected")
    else:
        leader = Events(here, f"/election/default/job/hold?candidate={LEADER}&term=15000", "-X", "POST").wait(f"elected {LEADER}")
    other = start_waiting(there, OTHER)
    request.addfinalizer(leader.vanish if protocol == "grpc" else leader.close)
    status, _, err = Electctl(there).run("elect", *command, "--drain=2s", advance=40)
    assert status == 75 and "its work may still be running" in err
    assert eventually(other.done, "the successor") and other.result()[1]["elected"]
