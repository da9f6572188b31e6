"""A member of a shard group that a test drives step by step over HTTP, and the scenario that every store must pass."""
import concurrent.futures
import json
import urllib.parse

from harness.agent import wait_for

TERM_MS = 60000
LONG_WAIT_MS = TERM_MS // 3


def quote(name):
    return urllib.parse.quote(name, safe="")


class Member:
    def __init__(self, agent, name, shards=8, group="orders", kind="default", term=TERM_MS, headers=None):
        self.agent, self.name, self.shards, self.group, self.kind, self.term = agent, name, shards, group, kind, term
        self.headers = headers
        self.last = {"slot": "", "token": "0", "version": "0"}
        self.assigned = []
        self.held = set()

    def request(self, verb, path, body):
        status, _, text = self.agent.http(verb, path, body, self.headers, timeout=30)
        return status, json.loads(text)

    @property
    def path(self):
        return f"/groups/{quote(self.kind)}/{quote(self.group)}"

    def body(self, **fields):
        return {"member": self.name, "shards": self.shards, "term": self.term, **self.last, **fields}

    def call(self, **fields):
        """One Assign call: (status, response)."""
        status, response = self.request("POST", self.path, self.body(**fields))
        if status == 200:
            self.assigned = response["assigned"]
            self.last = {key: response[key] for key in self.last}
        return status, response

    def assign(self, **fields):
        status, response = self.call(**fields)
        assert status == 200, response
        return self.assigned

    def error(self, **fields):
        status, response = self.call(**fields)
        return status, response.get("code")

    def start_waiting(self):
        """Starts a call that waits for a change, and returns its future once the agent has received it."""
        before = waiting_calls(self.agent, self.headers)
        pool = concurrent.futures.ThreadPoolExecutor(1)
        future = pool.submit(self.call, wait=self.term // 3)
        pool.shutdown(wait=False)
        wait_for(lambda: future.done() or waiting_calls(self.agent, self.headers) > before, "the call to arrive")
        return future

    def election(self, shard):
        return f"/election/{quote(self.kind)}/{quote(self.group)}.{shard}-of-{self.shards}"

    def take(self, shards=None):
        """Campaigns under a suffixed name, as the libraries do. A shard that is already held is renewed."""
        for shard in self.assigned if shards is None else shards:
            status, response = self.request("POST", self.election(shard), {"candidate": self.name + ".x1", "term": self.term})
            assert status == 200 and response["elected"], response
            self.held.add(shard)

    def release(self, shards):
        for shard in sorted(shards):
            assert self.request("DELETE", self.election(shard), {"leader": self.name + ".x1"})[0] == 200
            self.held.remove(shard)

    def resign_slot(self):
        path = f"/election/{quote(self.kind)}/{quote(self.last['slot'])}"
        assert self.request("DELETE", path, {"leader": self.name, "token": self.last["token"]})[0] == 200

    def leave(self):
        self.resign_slot()
        self.release(self.held)


def waiting_calls(agent, headers=None):
    lines = agent.http("GET", "/metrics", headers=headers)[2].splitlines()
    return sum(int(line.split()[-1]) for line in lines if line.startswith("election_agent_requests_in_flight") and '"assign"' in line)


def slots(agent, kind="default"):
    leaders = agent.json("GET", f"/elections/{kind}?page_size=1000")[1]["leaders"]
    return {row["election"]: row["name"] for row in leaders if ".member-" in row["election"]}


def settle(members):
    """Waits until the members' assignments are a balanced partition, carries it out, and returns the number of shards that were taken."""
    def agreed():
        assignments = [member.assign() for member in members]
        sizes = [len(assignment) for assignment in assignments]
        return sorted(sum(assignments, [])) == list(range(members[0].shards)) and max(sizes) - min(sizes) <= 1

    wait_for(agreed, "the agents to agree")
    new = [set(member.assigned) - member.held for member in members]
    for member in members:
        member.release(member.held - set(member.assigned))
    for member, shards in zip(members, new):
        member.take(shards)
    # On some stores, an agent lists the grants of another with a delay.
    for agent in {member.agent for member in members}:
        wait_for(lambda: owners(agent, members[0]) == {shard: member.name for member in members for shard in member.held}, "the list")
    return sum(map(len, new))


def owners(agent, member):
    rows = agent.json("GET", f"/elections/{member.kind}?page_size=1000")[1]["leaders"]
    suffix = f"-of-{member.shards}"
    return {int(row["election"].removesuffix(suffix).rpartition(".")[2]): row["name"].rpartition(".")[0]
            for row in rows if row["election"].endswith(suffix)}


def join_leave_and_change_the_count(here, there):
    ann, bob, cleo = (Member(agent, name, term=5 * TERM_MS) for agent, name in [(here, "ann"), (there, "bob"), (here, "cleo")])
    assert settle([ann]) == 8

    waiting = ann.start_waiting()
    wait_for(lambda: bob.assign() == [4, 5, 6, 7], "the second member's share")
    assert waiting.result()[1]["assigned"] == [0, 1, 2, 3]
    assert settle([ann, bob]) == 4
    assert settle([ann, bob, cleo]) == 2
    assert [member.last["slot"] for member in (ann, bob, cleo)] == [f"orders.member-{i}" for i in range(3)]

    # Another agent renews the slot and computes the same version.
    last, bob.agent = bob.last, here
    bob.assign()
    assert bob.last == last
    bob.agent = there

    waiting = bob.start_waiting()
    ann.leave()
    assert len(waiting.result()[1]["assigned"]) == 4
    assert settle([bob, cleo]) == 3

    new = Member(there, "dan", shards=3)
    assert new.error() == (409, "HELD")
    bob.leave()
    cleo.leave()
    wait_for(lambda: new.call()[0] == 200, "the new count")
    assert (new.assigned, new.last["slot"]) == ([0, 1, 2], "orders.member-0")
