"""Planned and unplanned failovers under three Sentinels. EA_TEST_FAILOVERS sets their number (about 45 s each)."""
import contextlib
import os
import random
import threading
import time

import pytest

from harness import history
from harness.agent import Agent, wait_for
from harness.redis import Server
from harness.replicated import FAST_SYNC, Sentinel, sentinel_url, synchronize

FAILOVERS = int(os.environ.get("EA_TEST_FAILOVERS", "2"))
TERM_MS = 15000  # a former primary accepts writes for about 11 s after SENTINEL FAILOVER


class Candidate(threading.Thread):
    """Campaigns and renews through one agent. In the election "busy" it also resigns, so that failovers lose grants."""

    def __init__(self, agent, name, election, operations, done):
        super().__init__(name=name)
        self.agent, self.election, self.operations, self.done = agent, election, operations, done

    def call(self, op, method, **body):
        record = {"client": self.name, "candidate": self.name, "election": self.election, "op": op, "sent": time.monotonic(),
                  "arg_token": int(body.get("token", 0))}
        status, answer = self.agent.json(method, f"/election/{self.election}", body)
        record.update(received=time.monotonic(), status={200: "ok", 404: "not_found", 409: "held"}.get(status, "unavailable"),
                      elected=answer.get("elected", False), token=int(answer.get("token", 0)), expires_in=answer.get("expires_in", 0))
        self.operations.append(record)
        return record

    def run(self):
        token, until = "0", 0
        while not self.done.wait(random.uniform(0.1, 0.5)):
            if time.monotonic() >= until:
                record = self.call("campaign", "POST", candidate=self.name, term=TERM_MS, past=token)
            elif self.election == "busy" and random.random() < 0.5:
                until = 0
                record = self.call("resign", "DELETE", leader=self.name, token=token)
            else:
                record = self.call("extend", "PATCH", leader=self.name, term=TERM_MS, token=token)
            if history.grants(record):
                token, until = str(record["token"]), history.until(record)


def agreed_primary(sentinels, nodes):
    ports = {sentinel.primary_port() for sentinel in sentinels}
    return next((node for node in nodes if ports == {node.port}), None)


def fail_over(sentinels, nodes, planned):
    wait_for(lambda: all(s.healthy("replicas") == s.healthy("sentinels") == 2 for s in sentinels), "healthy Sentinels", 120)
    primary = wait_for(lambda: agreed_primary(sentinels, nodes), "a primary", 120)
    if planned:
        random.choice(sentinels).call("SENTINEL", "FAILOVER", "main")
    else:
        primary.kill()
    wait_for(lambda: agreed_primary(sentinels, nodes) not in (None, primary), "a new primary", 120)
    if not planned:
        primary.options = FAST_SYNC  # it returns as a primary, until the Sentinels reconfigure it
        primary.start()


@pytest.mark.thorough
def test_sentinel_failovers_never_produce_two_leaders(tmp_path):
    operations, done = [], threading.Event()

    def last_grant(election, op):
        return next((o for o in reversed(operations) if (o["election"], o["op"]) == (election, op) and history.grants(o)), {"sent": 0})

    with contextlib.ExitStack() as stack:
        def start(process):
            stack.callback(process.stop)
            return process.start()

        nodes = [start(Server(tmp_path / "redis-0", *FAST_SYNC))]
        nodes += [start(Server(tmp_path / f"redis-{i}", *FAST_SYNC, "--replicaof", "127.0.0.1", str(nodes[0].port))) for i in (1, 2)]
        synchronize(*nodes)
        sentinels = [start(Sentinel(tmp_path / f"sentinel-{i}", nodes[0])) for i in range(3)]
        agents = [start(Agent(tmp_path / f"agent-{i}", DRIVER="redis", REDIS_URLS=sentinel_url(*sentinels), THREADS=2)) for i in range(3)]
        candidates = [Candidate(agent, f"{election}-{i}", election, operations, done)
                      for i, agent in enumerate(agents) for election in ("steady", "busy")]
        for candidate in candidates:
            candidate.start()
            stack.callback(candidate.join)
        stack.callback(done.set)
        for i in range(FAILOVERS):
            started = time.monotonic()
            wait_for(lambda: last_grant("steady", "extend")["sent"] > started, "a steady leader", 60)
            token = last_grant("steady", "extend")["token"]
            fail_over(sentinels, nodes, planned=i % 2 == 0)
            promoted = time.monotonic()
            wait_for(lambda: last_grant("busy", "campaign")["sent"] > promoted + TERM_MS / 1000, "elections to resume", 150)
            kept = last_grant("steady", "extend")["token"] == token
            print(f"failover {i}: elections resumed after {time.monotonic() - promoted:.0f} s, leader kept: {kept}")
            assert kept or promoted - started > TERM_MS / 2000
        assert all(candidate.is_alive() for candidate in candidates)
    for election in "steady", "busy":
        own = [o for o in operations if o["election"] == election]
        assert history.one_leader(own) + history.tokens(own) == []
