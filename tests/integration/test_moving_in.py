"""Beside another election agent on the same Redis servers, as during a rolling update (docs/operations/migration.md); and what a deployment has, it
keeps. EA_TEST_CHANGES=5000 lets leaders change for longer."""
import http.client
import json
import os
import random
import threading
import time

import pytest
from harness.agent import wait_for
from harness.older_agent import OlderAgent
from test_redis import campaign, extend, leader_of, make_cluster, on, is_in_quorum, says, servers  # noqa: F401

CHANGES = int(os.environ.get("EA_TEST_CHANGES", 150))
TERM = 2000


class NewAgent:
    """Ours, with the same calls; one connection, as a client has it. It names the token of its tenure where it knows one."""

    def __init__(self, agent, tokens):
        self.connection = http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=20)
        self.tokens = tokens

    def close(self):
        self.connection.close()

    def ask(self, method, election, body):
        self.connection.request(method, f"/election/{election}", json.dumps(body))
        answer = self.connection.getresponse()
        return answer.status, json.loads(answer.read() or "{}")

    def take(self, election, candidate, term):
        sent = time.monotonic()
        status, answer = self.ask("POST", election, {"candidate": candidate, "term": term})
        self.tokens[election] = answer.get("token")
        return sent + answer["expires_in"] / 1000 if status == 200 and answer["elected"] else None

    def extend(self, election, candidate, term):
        sent = time.monotonic()
        token = {"token": self.tokens[election]} if election in self.tokens else {}
        status, answer = self.ask("PATCH", election, {"leader": candidate, "term": term, **token})
        self.tokens[election] = answer.get("token")
        if status != 200:
            self.why = (status, answer, token)
        return sent + answer["expires_in"] / 1000 if status == 200 else None

    def give(self, election, candidate):
        return self.ask("DELETE", election, {"leader": candidate})[0] == 200


class Judge:
    """Who leads by its own counting: nobody else may."""

    def __init__(self):
        self.lock = threading.Lock()
        self.leaders = {}
        self.changes = 0
        self.kinds = {}
        self.wrong = []

    def led(self, election, candidate, until):
        with self.lock:
            other, still = self.leaders.get(election, (candidate, 0))
            if other != candidate and time.monotonic() < still:
                self.wrong.append(f"two leaders of {election}: {candidate} and {other}")
            self.changes += other != candidate
            self.kinds[candidate] = self.kinds.get(candidate, 0) + 1
            self.leaders[election] = (candidate, until)

    def gave_up(self, election):
        with self.lock:
            self.leaders[election] = (self.leaders[election][0], 0)

    def over(self):
        return self.changes >= CHANGES or self.wrong


def stand(judge, candidate, doors, tokens, elections):
    """Elected, extended here or there, resigned here or there: as clients behind one address of old and new agents."""
    chance = random.Random(candidate)
    while not judge.over():
        tokens.clear()
        election = chance.choice(elections)
        until = chance.choice(doors).take(election, candidate, TERM)
        if until is None:
            time.sleep(chance.uniform(0.001, 0.02))
            continue
        judge.led(election, candidate, until)
        for _ in range(chance.randrange(3)):
            door, valid = chance.choice(doors), until
            until = getattr(door, "extend", door.take)(election, candidate, TERM)
            if until is None and time.monotonic() > valid:  # too late, on a busy machine
                break
            if until is None:  # nobody contests what is still valid
                judge.wrong.append(f"{election}: {candidate} could not extend at {type(door).__name__}, which said {getattr(door, 'why', None)}")
                return
            judge.led(election, candidate, until)
        judge.gave_up(election)
        chance.choice(doors).give(election, candidate)


def compete(groups, agents, elections):
    judge = Judge()
    threads = []
    open_doors = []

    def enter(candidate, old, new):
        tokens = {}
        doors = [OlderAgent(groups) for _ in range(old)] + [NewAgent(agent, tokens) for agent in new]
        open_doors.extend(doors)
        threads.append(threading.Thread(target=stand, args=(judge, candidate, doors, tokens, elections)))

    enter("old", 1, [])
    enter("new", 0, agents)
    enter("both", 1, agents)
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for door in open_doors:
        door.close()
    assert judge.wrong == []
    assert set(judge.kinds) == {"old", "new", "both"}, judge.kinds


def urls_of(groups):
    return [nodes[0].url + "".join(f"{'&' if i else '?'}addr=127.0.0.1:{node.port}" for i, node in enumerate(nodes[1:])) for nodes in groups]


@pytest.mark.parametrize("mode", ["single", "sharding"])
@pytest.mark.thorough
@pytest.mark.sanitized
def test_old_and_new_agents_never_make_two_leaders(agents, servers, mode):  # noqa: F811
    each = 1 if mode == "single" else 2
    groups = [servers(each) for _ in range(3)]
    older = OlderAgent(groups)
    assert older.take("before", "old", 60000)
    pair = [agents(name, **on(urls_of(groups), REDIS_MODE=mode)).start() for name in ("one", "two")]
    assert not campaign(pair[0], "before", "new")[1]["elected"]
    elections = ["job"] if mode == "single" else [f"job-{i}" for i in range(4)]
    compete(groups, pair, elections)


@pytest.mark.thorough
def test_redis_clusters_are_shared_too(agents, servers, clock):  # noqa: F811
    """Other agents write no hash tags: a client of the cluster finds the lease where its whole key says."""
    clusters = [make_cluster(servers) for _ in range(3)]
    for i in range(6):
        for nodes in clusters:
            key = f"ela/lease/default/old-{i}"
            slot = nodes[0].call("CLUSTER", "KEYSLOT", key)
            nodes[min(slot // (16384 // 3), 2)].call("SET", key, "old", "PX", 60000)
    pair = [agents(name, **on([nodes[0].url for nodes in clusters], REDIS_MODE="cluster")).start() for name in ("one", "two")]
    for i in range(6):
        assert campaign(pair[i % 2], f"old-{i}", "new")[1]["leader"] == "old"
        status, extended = extend(pair[1 - i % 2], f"old-{i}", "old")
        assert status == 200 and extended["token"] != "0", extended
        assert campaign(pair[i % 2], f"new-{i}", "new")[1]["elected"]
        key = f"ela/lease/default/new-{i}"
        slot = clusters[0][0].call("CLUSTER", "KEYSLOT", key)
        held = [nodes[min(slot // (16384 // 3), 2)].call("GET", key) for nodes in clusters]
        assert held.count("new") >= 2, held
    status, names = pair[0].json("GET", "/elections/default")
    assert status == 200 and len(names["leaders"]) == 12, names


# What the first version has written, sharding over two servers a group: the elections of each.
FIRST_VERSION = {"1 of 2": ["job-2", "job-3", "job-7"], "2 of 2": ["job-0", "job-1", "job-4", "job-5", "job-6"]}


def write_first_version(server, place, elections):
    info = dict(line.split(":", 1) for line in server.call("INFO").splitlines() if ":" in line)
    client = server.client()
    client.call("SET", "ela/info/shards", place)
    client.call("HSET", "ela/info/node", "marker", f"{info['run_id']} {info['master_replid']} 0 0", "ceiling", 1700000060000000, "max_term", 60000)
    at = int(time.time() * 1000) + 60000
    for i, election in enumerate(elections):
        token = 1700000000000000 + i
        client.call("SET", f"ela/{election}", "leader", "PXAT", at)
        client.call("SET", f"ela/tenure/default/{election}", f"{token} {token - 9}.249f791b967ae5b1 leader", "PXAT", at)
        client.call("SET", f"ela/fence/default/{election}", token, "PX", 604800000)
    client.call("SET", "ela/lease/default/other", "foreign", "PX", 60000)
    client.close()


@pytest.mark.parametrize("mode", ["single", "sharding"])
def test_a_deployment_keeps_its_keys_and_shards(agents, servers, mode):  # noqa: F811
    """Also beside another agent's leases, which it never respected."""
    places = FIRST_VERSION if mode == "sharding" else {"1 of 1": ["job-0", "job-1"]}
    groups = [servers(len(places)) for _ in range(3)]
    for nodes in groups:
        for server, (place, elections) in zip(nodes, places.items()):
            write_first_version(server, place, elections)
    agent = agents(**on(urls_of(groups), REDIS_MODE=mode)).start()
    for election in sum(places.values(), []):
        assert campaign(agent, election, "stranger")[1]["leader"] == "leader"
        status, extended = extend(agent, election, "leader")
        assert (status, extended["token"][:10]) == (200, "1700000000"), extended
    for nodes in groups:
        assert [node.call("GET", "ela/info/shards") for node in nodes] == list(places)
        assert not any(node.call("KEYS", "ela/lease/default/job*") for node in nodes)


@pytest.mark.repetition
def test_agents_that_start_together_beside_another_agree_and_keep_the_layout(agents, servers, clock):  # noqa: F811
    """Though the other agent is gone one day, and each server loses its memory once."""
    nodes = servers(3)
    older = OlderAgent([[node] for node in nodes])
    assert older.take("job", "old", 30000)
    crowd = [agents(f"agent-{i}", **on(nodes)).spawn() for i in range(4)]
    for agent in crowd:
        wait_for(agent.ready, "the agent to be ready")
        assert leader_of(agent, "job") == "old"
    assert older.give("job", "old")
    older.close()
    for i, node in enumerate(nodes):
        node.kill()
        clock.wait_for(lambda node=node: not any(is_in_quorum(agent, node) for agent in crowd), "the loss to be noticed")
        node.start()
        clock.wait_for(lambda node=node: all(is_in_quorum(agent, node) for agent in crowd), "the empty server to count again")
        late = agents(f"late-{i}", **on(nodes)).start()
        clock.wait_for(lambda node=node: is_in_quorum(late, node), "the new agent to count it, too")
        assert campaign(late, f"job-{i}", "new", 30000)[1]["elected"]
        clock.wait_for(lambda node=node, i=i: node.call("EXISTS", f"ela/fence/default/job-{i}"), "the last server")
        assert [node.call("EXISTS", f"ela/job-{i}") for node in nodes] == [0, 0, 0]
    assert [node.call("HGET", "ela/info/node", "layout") for node in nodes] == ["kind"] * 3
    flat = agents("flat", **on(nodes, REDIS_KEY_LAYOUT="flat")).spawn()
    clock.wait_for(lambda: says(flat, "the server uses kind"), "the refusal")
    assert not flat.ready()
