"""kill -9 in the middle of load, and a judge over everything that every client saw."""
import random
import time

import pytest

from harness import history
from harness.agent import SLOW, wait_for
from harness.crowd import Crowd


@pytest.mark.parametrize("threads, sync", [(3, "process"), pytest.param(1, "power", marks=pytest.mark.thorough)])
def test_kill_9_in_the_middle_of_load_loses_no_lease_and_makes_no_second_leader(agents, tmp_path, threads, sync):
    agent = agents(THREADS=threads, EMBEDDED_SYNC=sync).start()
    chance = random.Random(threads)
    with Crowd(agent, tmp_path, 3, term=1500, elections=6, candidates=8, pause_ms=10) as crowd:
        wait_for(crowd.began, "the crowd to begin", 60)
        for _ in range(3):
            # The moment of a kill is chance on purpose: the judge decides, whatever it hits.
            time.sleep(0.3 + chance.random() / 2)
            agent.kill()
            agent.start()
        # Every restart lengthens the leases, so most elections are won when it is calm again.
        wait_for(crowd.competed, "the crowd to compete", 60)
        operations = crowd.finish()
    assert any(o["received"] is None for o in operations), "no operation was hit by a kill"
    assert history.judge(operations, bound=float("inf")) == []


def test_a_lease_runs_for_its_full_term_from_the_restart(agents):
    agent = agents().start()
    status, won = agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})
    assert (status, won["elected"]) == (200, True)
    agent.kill()
    agent.start()
    status, lost = agent.json("POST", "/election/job", {"candidate": "b", "term": 60000})
    assert (status, lost["elected"], lost["leader"]) == (200, False, "a")
    assert lost["token"] == won["token"]
    assert lost["expires_in"] > 55000
    status, extended = agent.json("PATCH", "/election/job", {"leader": "a", "term": 60000})
    assert (status, extended["token"]) == (200, won["token"])


def test_tokens_grow_over_restarts(agents):
    agent = agents().start()
    tokens = []
    for round in range(4):
        status, won = agent.json("POST", "/election/job", {"candidate": f"c{round}", "term": 60000})
        assert won["elected"], won
        tokens.append(int(won["token"]))
        assert agent.json("DELETE", "/election/job", {"leader": f"c{round}", "token": won["token"]})[0] == 200
        agent.kill() if round % 2 else agent.stop()
        agent.start()
    assert tokens == sorted(set(tokens))
    assert tokens[-1] <= time.time() * 1e6, "ahead of the clock"


def test_a_second_agent_on_the_same_database_says_who_holds_it(agents, tmp_path):
    first = agents("first").start()
    second = agents("second", EMBEDDED_PATH=first.settings["EMBEDDED_PATH"]).spawn()
    assert second.process.wait(20 * SLOW) not in (0, None)
    second.reader.join()
    assert any(str(first.pid) in line for line in second.log), second.log
    assert first.ready()
    second.process = None


def test_a_damaged_database_is_named_and_never_overwritten(agents):
    agent = agents().start()
    agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})
    agent.stop()
    [file] = [f for f in (agent.directory / "db").rglob("*") if f.is_file() and f.stat().st_size > 4096]
    damaged = bytearray(file.read_bytes())
    for offset in range(0, len(damaged), 97):
        damaged[offset] ^= 0xFF
    file.write_bytes(damaged)
    agent.spawn()
    assert agent.process.wait(20 * SLOW) == 65
    agent.reader.join()
    assert any(file.name in line and "damaged" in line for line in agent.log), agent.log
    assert file.read_bytes() == bytes(damaged)
    agent.process = None


def test_an_agent_that_was_paused_for_longer_than_a_term_lets_the_lease_go(agents, clock):
    agent = agents().start()
    _, won = agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})
    assert won["elected"]
    agent.pause()
    clock.jump(61)
    agent.go_on()
    status, next_one = agent.json("POST", "/election/job", {"candidate": "b", "term": 1000})
    assert (status, next_one["elected"]) == (200, True)
    assert int(next_one["token"]) > int(won["token"])


def test_every_answer_of_a_burst_that_was_given_before_the_kill_is_kept(agents):
    """Grants over HTTP/1.1 keep-alive until the kill: each that was answered is still there after the restart."""
    import http.client
    import threading
    agent = agents().start()
    answered = {}

    def work(worker):
        connection = http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=5)
        i = 0
        try:
            while True:
                name = f"w{worker}-{i}"
                connection.request("POST", f"/election/{name}", '{"candidate":"x","term":600000}')
                answer = connection.getresponse()
                answer.read()
                if answer.status == 200:
                    answered[name] = True
                i += 1
        except (OSError, http.client.HTTPException):
            return

    threads = [threading.Thread(target=work, args=(n,)) for n in range(8)]
    for thread in threads:
        thread.start()
    wait_for(lambda: len(answered) > 300, "300 grants", 20)
    agent.kill()
    for thread in threads:
        thread.join()
    agent.start()
    missing = [name for name in answered if agent.json("GET", f"/election/{name}")[0] != 200]
    assert missing == []
