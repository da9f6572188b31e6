"""Measures many leaders while one of three agents is silent. It needs an idle machine, so pytest runs it only by name.

    python3 -m pytest -s tests/clients/measure_leaders.py -k java

EA_TEST_LEADERS (1000) leaders are divided among EA_TEST_PROCESSES (10) processes. They use default settings, with which a leader makes
about 14 attempts to renew before its work is canceled. HAProxy in TCP mode, without health checks, picks an agent at random for each
connection. The agents share one Redis server.

Result on two cores, with one agent frozen for 20 s: none of the four libraries loses a lease.
"""
import contextlib
import os
import pathlib
import re
import shutil
import socket
import time

from harness.ports import free_port
from harness.program import wait_for
from scenario import ask

HAPROXY = """
global
    nbthread 1
    maxconn 4000
    stats socket {stats}
listen agents
    mode tcp
    bind 127.0.0.1:{port}
    balance random(1)
    timeout connect 1m
    timeout client 1m
    timeout server 1m
"""


class Balancer:
    """HAProxy, which picks a random agent for each connection. It has no health checks."""

    def __init__(self, rig, agents):
        port, self.stats_port, config = free_port(), free_port(), rig.directory / "haproxy.cfg"
        self.url = f"http://127.0.0.1:{port}"
        servers = "".join(f"    server agent-{index} 127.0.0.1:{agent.http_port} weight 256\n" for index, agent in enumerate(agents))
        config.write_text(HAPROXY.format(port=port, stats=f"ipv4@127.0.0.1:{self.stats_port}") + servers)
        rig.spawn(shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin") or "haproxy", "-db", "-f", config)
        wait_for(lambda: self.accepted() is not None, "HAProxy to start")

    def accepted(self):
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", self.stats_port), 30) as stats:
            stats.sendall(b"show stat typed\n")
            return int(re.search(r"^F\S+\.stot\S+:(\d+)$", stats.makefile().read(), re.MULTILINE)[1])


def cpu_seconds(process):
    fields = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def test_many_leaders_with_one_of_three_agents_silent(rig, language):
    count, agents = int(os.environ.get("EA_TEST_LEADERS", 1000)), rig.cluster(3)
    balancer = Balancer(rig, agents)
    # Leaders in one process share connections, which makes their faults depend on each other.
    share = count // int(os.environ.get("EA_TEST_PROCESSES", 10))
    processes = []
    for number in range(count // share):
        processes.append(process := rig.candidate(balancer, election=f"job-{number}", mode="none", term=None, fake_clock=None))
        ask(process, f"many {share}", "census")
        wait_for(lambda: ask(process, "census")["leading"] == share, "every election to lead")
    for phase, seconds in (("healthy", 10), ("one agent silent", 20)):  # a lease that is not renewed ends within 12.5 s
        connections, cpu = balancer.accepted(), sum(map(cpu_seconds, processes))
        time.sleep(seconds)
        lost = sum(process.output.count("stepping down") for process in processes)
        print(f"\nRESULT: {language}, {phase} for {seconds} s: {lost} of {count} leases lost, {balancer.accepted() - connections} new connections, "
              f"{(sum(map(cpu_seconds, processes)) - cpu) / seconds:.2f} cores")
        agents[0].pause()
    census = [ask(process, "census") for process in processes]
    assert lost == 0 and sum(one["leading"] for one in census) == sum(one["calls"] for one in census) == count
    assert balancer.accepted() > connections, "no client was using the silent agent; repeat the measurement"
