"""Streams under faults: holders, waiters and observers beside ordinary candidates, and a judge over what all of them saw."""
import itertools
import random
import signal
import subprocess
import sys
import time

import pytest

import run
from harness.agent import SANITIZER, SLOW, Agent, wait_for
from harness.stalls import Watcher
from nodes import all_led, wait_for_samples
from weather import Weather, now
from harness.program import SEED

SECONDS = 8
TIMEOUT_S = 3.0
ELECTIONS = 4


def enough(outcome):
    elected = [sum(1 for o in outcome.operations if str(o["client"]).startswith(kind) and o["op"] == "campaign") for kind in ("Holder", "Waiter")]
    return min(elected) >= 2 and len(outcome.seen) > 12


def check(outcome):
    print(outcome.figures())
    assert not outcome.found, outcome.report()


def kill_and_pause(agent, outcome, seconds):
    chance = random.Random(outcome.seed)
    end = now() + seconds
    faults = itertools.chain(chance.sample(("kill", "stop"), 2), iter(lambda: chance.choice(("kill", "stop")), None))
    while now() < end or len(outcome.log) < 2:
        time.sleep(chance.uniform(0.5, 3))
        trouble = outcome.weather.trouble(next(faults), agent=0)
        outcome.log.append(f"{now():.3f} {trouble.words}")
        if trouble.words == "kill":
            agent.kill()
            agent.spawn()
            wait_for(agent.ready, "the agent to be ready again", 20)
        else:
            agent.process.send_signal(signal.SIGSTOP)
            time.sleep(chance.uniform(0.1, 3))
            agent.process.send_signal(signal.SIGCONT)
        trouble.over(2.0 * SLOW)


@pytest.mark.parametrize("seconds", [SECONDS, pytest.param(120, marks=pytest.mark.thorough)])
def test_one_agent_that_is_killed_and_paused_keeps_its_promises(tmp_path, seconds):
    """With a file of its own: what it has promised outlives it."""
    seed = SEED
    outcome = run.Outcome(seed)
    weather = outcome.weather = Weather()
    agent = Agent(tmp_path / "agent", DRIVER="embedded", THREADS=2, LEASE_MIN_TERM="300ms", LEASE_MAX_TERM="2s").start()
    history_file = tmp_path / "history.jsonl"
    clients = subprocess.Popen([sys.executable, run.HERE / "clients.py", "--out", history_file, "--seed", str(seed), "--timeout", str(TIMEOUT_S), "--clients",
                                "16", "--sessions", "24", "--elections", str(ELECTIONS), "--agents", f"{agent.grpc_port}:{agent.http_port}"], stdin=subprocess.PIPE)

    def look():
        weather.lag.sample_machine()
        weather.lag.sample("agent 0", agent.pid)
        weather.lag.sample("clients", clients.pid)

    watcher = Watcher(look)
    try:
        watcher.start()
        wait_for(history_file.exists, "the clients to begin", 20)
        wait_for(all_led(history_file, ELECTIONS, 0), "every election to be led", 20)
        outcome.began = now()
        kill_and_pause(agent, outcome, seconds)
        wait_for(all_led(history_file, ELECTIONS, now()), "every election to be led again", 20)
        outcome.ended = now()
        wait_for_samples(lambda: enough(run.outcome_so_far(history_file, weather)))
        clients.stdin.close()
        assert clients.wait(30 * SLOW) == 0, "the clients failed"
    finally:
        watcher.stop()
        if clients.poll() is None:
            clients.kill()
            clients.wait()
        agent.process.send_signal(signal.SIGCONT)
        agent.stop()
    outcome.words = agent.log[-30:]
    outcome.found += [line for line in agent.log if SANITIZER.search(line)]
    outcome.take(run.read_notes(history_file, weather), TIMEOUT_S)
    # After a restart, each stored lease runs for a full term. That is the embedded store's hold-off.
    outcome.check_liveness([f"e{i}" for i in range(ELECTIONS)], run.MAX_TERM_S, holdoff=run.MAX_TERM_S)
    check(outcome)


@pytest.mark.parametrize("seconds", [SECONDS, pytest.param(180, marks=pytest.mark.thorough)])
def test_two_agents_on_redis_that_are_killed_and_paused_keep_their_promises(seconds):
    seed = run.AgentPlan.seed_with({"stop_agent", "kill_agent"}, seconds, SEED)
    check(run.run_round(seed, seconds, plan=run.AgentPlan, enough=enough))
