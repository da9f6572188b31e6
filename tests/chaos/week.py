"""An ordinary week on real servers: one fault after the other, each befalling a single server, which counts again before the next one.
All settings are the defaults. Who extends in time leads on (tests/sim/quorum/weeks.c plays the same on virtual time)."""
import random
import subprocess
import time

from harness import history
from harness.agent import SLOW, wait_for
from harness.redis import Server
from nodes import SETTLE_S, NodeFaults
from weather import AGENTS, NODES, Fault, now

SETTINGS: dict = {}
CLIENTS = ("--steady", "--clients", "15", "--timeout", "3.0")
MAX_TERM_S = 10.0  # of the steady clients
TIMEOUT_S = 3.0  # the default redis.operation_timeout
# What a server has lost is put back after an operation_timeout; an agent that did not begin with it waits 20 s for the one that did.
COUNTS_S = 40 * SLOW


class Faults(NodeFaults):
    """Besides those of every round: what befalls a server that runs on."""

    def cut_off(self, fault):
        """From all agents; what was under way arrives late, or never."""
        troubles = []
        for agent in range(AGENTS):
            troubles.append(self.weather.trouble(f"cut {agent, fault.where}", agent, fault.where))
            for way in (0, 1):
                self.stage.links.tell((agent, fault.where), "hold", way=way, on=True)

        def end():
            for agent in range(AGENTS):
                self.stage.links.tell((agent, fault.where), "reset", late=fault.more["late"])
                for way in (0, 1):
                    self.stage.links.tell((agent, fault.where), "hold", way=way, on=False)
                troubles[agent].over(SETTLE_S)
        return end

    def flush(self, fault):
        trouble = self.weather.trouble(f"flush {fault.where}", node=fault.where)
        self.nodes[fault.where].call("FLUSHALL")
        trouble.lifted = now()
        self.nodes.waiting[fault.where] = trouble
        return lambda: None

    def back_up(self, fault):
        """Nothing may come of it, and nothing is excused."""
        node = self.nodes[fault.where]
        node.call("BGSAVE")
        subprocess.run(["redis-cli", "-p", str(node.port), "--rdb", str(node.directory / "backup.rdb")], check=True, timeout=30,
                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        return lambda: None

    def replicate(self, fault):
        """It gets a replica, and loses it again. Nothing is excused here either."""
        node = self.nodes[fault.where]
        spare = Server(node.directory / "replica").start()
        spare.call("REPLICAOF", "127.0.0.1", str(node.port))
        wait_for(lambda: "master_link_status:up" in spare.call("INFO", "replication"), "the replica", 20)
        return spare.stop


KINDS = ("kill_node", "empty_node", "stop_node", "cut_off", "flush", "back_up", "replicate")


def plan(seed):
    """Faults without end: each kind once, in a new order each time."""
    chance = random.Random(f"week-{seed}")
    while True:
        for what in chance.sample(KINDS, len(KINDS)):
            length = chance.uniform(0.1, 1) if chance.random() < 0.5 else chance.uniform(1, 6)
            yield Fault(0, what, chance.randrange(NODES), length, late=chance.random() < 0.5)


def all_count(stage):
    """Every agent counts every server, and what runs through it stands on all of them."""
    if stage.nodes.waiting:
        return False
    for agent in stage.agents:
        page = agent.http("GET", "/metrics")[2]
        up = sum('election_agent_store_node_state{' in line and 'state="up"' in line and line.endswith(" 1") for line in page.splitlines())
        if up != NODES or agent.metric("election_agent_store_wait_seconds") or agent.metric("election_agent_under_replicated_leases"):
            return False
    return True


def go_through(stage, seconds, log, least=0):
    """One fault after the other, for so long, and until there were that many. How many there were."""
    faults = Faults(stage)
    end, number = now() + seconds, 0
    wait_for(lambda: all_count(stage), "all servers to count", COUNTS_S)
    for fault in plan(stage.seed):
        if now() > end and number >= least:
            return number
        log.append(f"{now():.3f} {fault}")
        heal = getattr(faults, fault.what)(fault)
        assert heal, f"{fault} could not happen"
        time.sleep(fault.length)
        heal()
        stage.check_alive()
        wait_for(lambda: all_count(stage), f"all servers to count after {fault}", COUNTS_S)
        number += 1
    return number


def lost(operations, weather):
    """Leaderships that ended, though their leader extended in time: steady clients campaign only when they don't lead."""
    found, last = [], {}
    for o in operations:
        if o["op"] == "campaign" and o["client"] in last:
            grant = last.pop(o["client"])
            kept_waiting = max(weather.slack(agent, grant["sent"], o["sent"], to_nodes=True) for agent in range(AGENTS))
            if kept_waiting < grant["term"] / 4000:
                found.append(f"{o['election']}: {o['candidate']} extended in time, and leads no more: token {grant['token']}, last extended "
                             f"{grant['sent']:.3f}, term {grant['term']} ms, campaigns again {o['sent']:.3f}")
        if history.grants(o):
            last[o["client"]] = o
    return found
