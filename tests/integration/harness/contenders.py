"""Competing clients on the movable clock, for tests that inject a fault and check that no two leaderships overlap."""
import concurrent.futures
import random

from harness import history
from harness.program import SEED


class Contenders:
    """Each agent has one candidate in each of two elections. The leader of "steady" only renews. The leader of "busy" soon resigns, so
    that a fault meets grants and resignations. The block starts when both have leaders, and the history is checked at its end."""

    ELECTIONS = ("steady", "busy")

    def __init__(self, clock, agents, term_ms):
        self.clock, self.agents, self.term_ms = clock, agents, term_ms
        self.operations = []
        self.done = False
        self.pool = concurrent.futures.ThreadPoolExecutor(len(agents) * len(self.ELECTIONS))

    def __enter__(self):
        self.candidates = [self.pool.submit(self.compete, agent, f"{election}-{i}", election)
                           for i, agent in enumerate(self.agents) for election in self.ELECTIONS]
        try:
            self.wait_for_leaders()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, error, *_):
        self.stop()
        for candidate in self.candidates:
            candidate.result()
        for election in self.ELECTIONS:
            own = [o for o in self.operations if o["election"] == election]
            assert history.one_leader(own) + history.tokens(own) == []

    def stop(self):
        self.done = True
        self.clock.wait_for(lambda: all(candidate.done() for candidate in self.candidates), "the candidates to stop")
        self.pool.shutdown()

    def wait_for_leaders(self):
        """Advances until "steady" has renewed and "busy" has elected two new leaders. The limit covers the longest hold-off and a term."""
        since, first = self.clock.monotonic(), len(self.operations)

        def tokens(election, op):
            return {o["token"] for o in self.operations[first:] if (o["election"], o["op"]) == (election, op) and o["sent"] > since and history.grants(o)}

        self.clock.wait_for(lambda: tokens("steady", "extend") and len(tokens("busy", "campaign")) >= 2, "leaders", 3 * self.term_ms / 1000 + 30)

    def steady_tokens(self):
        """How many leaderships the election "steady" has had."""
        return len({o["token"] for o in self.operations if o["election"] == "steady" and history.grants(o)})

    def call(self, agent, name, election, op, method, **body):
        record = {"candidate": name, "election": election, "op": op, "sent": self.clock.monotonic(), "arg_token": int(body.get("token", 0))}
        status, answer = agent.json(method, f"/election/{election}", body)
        record.update(received=self.clock.monotonic(), status={200: "ok", 404: "not_found", 409: "held"}.get(status, "unavailable"),
                      elected=answer.get("elected", False), token=int(answer.get("token", 0)), expires_in=answer.get("expires_in", 0))
        self.operations.append(record)
        return record

    def compete(self, agent, name, election):
        chance = random.Random(f"{SEED} {name}")
        token, until = "0", 0
        while not self.done:
            if self.clock.monotonic() >= until:
                record = self.call(agent, name, election, "campaign", "POST", candidate=name, term=self.term_ms, past=token)
            elif election == "busy" and chance.random() < 0.6:
                until = 0
                record = self.call(agent, name, election, "resign", "DELETE", leader=name, token=token)
            else:
                record = self.call(agent, name, election, "extend", "PATCH", leader=name, term=self.term_ms, token=token)
            if history.grants(record):
                token, until = str(record["token"]), history.until(record)
            self.clock.sleep(chance.uniform(0.2, 1.2) if election == "busy" else chance.uniform(1, 2))
