"""Crashes and planned failovers with the Sentinel setup of the manual. EA_TEST_FAILOVERS sets the number of each."""
import contextlib
import os
import pathlib
import random
import re
import shlex
import types

import pytest

from harness.agent import Agent
from harness.rest_calls import says
from harness.contenders import Contenders
from harness.electctl import Electctl
from harness.redis import Server
from harness.replicated import FAST_SYNC, Sentinel, synchronize
from harness.run import Run

FAILOVERS = int(os.environ.get("EA_TEST_FAILOVERS", "1"))
PAGE = (pathlib.Path(__file__).resolve().parents[2] / "docs/stores/redis-hosted.md").read_text()
TERM_S = int(re.search(r"^electctl run .*--term (\d+)s", PAGE, re.M)[1])
TERM_MS = TERM_S * 1000


def recipe(file):
    """The lines that the manual gives for a configuration file."""
    return re.search(rf"```conf\n# {file}.*?\n(.*?)```", PAGE, re.S)[1].splitlines()


def deploy(clock, directory, start):
    """Starts the manual's three servers and three Sentinels on free ports. Returns them and the manual's URL."""
    options = [*FAST_SYNC, *(word for line in recipe("redis.conf") for word in shlex.split("--" + line))]
    nodes = [start(Server(directory / "redis-0", *options))]
    nodes += [start(Server(directory / f"redis-{i}", *options, "--replicaof", "127.0.0.1", str(nodes[0].port))) for i in (1, 2)]
    sentinels = [Sentinel(directory / f"sentinel-{i}", nodes[0]) for i in range(3)]
    for server in nodes + sentinels:
        server.password = "PASSWORD"
    clock.wait_for(lambda: nodes[0].call("INFO", "replication").count("state=online") == 2, "replication")
    synchronize(*nodes)
    url = re.search(r"^STORE='(.*)'", PAGE, re.M)[1]
    for host, sentinel in enumerate(sentinels, 1):
        settings = "\n".join([f"port {sentinel.port}", "bind 127.0.0.1", *recipe("sentinel.conf"), ""])
        (sentinel.directory / "sentinel.conf").write_text(settings.replace("10.0.0.1 6379", f"127.0.0.1 {nodes[0].port}"))
        start(sentinel)
        url = url.replace(f"10.0.0.{host}:26379", f"127.0.0.1:{sentinel.port}")
    return nodes, sentinels, url


def agreed_primary(sentinels, nodes):
    ports = {sentinel.primary_port() for sentinel in sentinels}
    return next((node for node in nodes if ports == {node.port}), None)


def wait_until_healthy(clock, sentinels, nodes):
    clock.wait_for(lambda: all(s.healthy("replicas") == s.healthy("sentinels") == 2 for s in sentinels), "healthy Sentinels", 120)
    primary = clock.wait_for(lambda: agreed_primary(sentinels, nodes), "a primary", 120)
    clock.wait_for(lambda: primary.call("INFO", "replication").count("state=online") == 2, "two replicas", 120)
    return primary


def fail_over(clock, sentinels, nodes, planned):
    """Returns the seconds until all Sentinels reported a new primary."""
    primary = wait_until_healthy(clock, sentinels, nodes)
    started = clock.monotonic()
    if planned:
        random.choice(sentinels).call("SENTINEL", "FAILOVER", "main")
    else:
        primary.kill()
    # Sentinel takes one step of a failover per timer tick, and relies on different tick times to avoid split votes.
    clock.wait_for(lambda: agreed_primary(sentinels, nodes) not in (None, primary), "a new primary", 120, step=0.05)
    took = clock.monotonic() - started
    if not planned:
        primary.options = nodes[0].options  # it returns as a primary, until the Sentinels reconfigure it
        primary.start()
    return took


@pytest.mark.parametrize("planned", [False, pytest.param(True, marks=pytest.mark.thorough)], ids=["crash", "planned"])
@pytest.mark.repetition
def test_leaders_survive_failovers_with_the_recommended_setup(tmp_path, clock, planned):
    with contextlib.ExitStack() as stack:
        def start(process):
            stack.callback(process.stop)
            return process.start()

        nodes, sentinels, url = deploy(clock, tmp_path, start)
        wait_until_healthy(clock, sentinels, nodes)
        agents = [start(Agent(tmp_path / f"agent-{i}", DRIVER="redis", REDIS_URLS=url, THREADS=i + 1)) for i in range(2)]
        code, report, _ = Electctl(*agents).run("doctor", "--store", url, "--wait", "10s", **clock.environment())
        assert code == 0 and f"if their term is at least {TERM_S} s" in report and "min-replicas" not in report, report
        clock.advance(12)  # the agents leave their startup phase
        job = Run(types.SimpleNamespace(url=url), term=f"{TERM_S}s", env=clock.environment())
        stack.callback(job.end)
        job.says("leads")
        contenders = stack.enter_context(Contenders(clock, agents, TERM_MS))
        slowest = 0
        for _ in range(FAILOVERS):
            slowest = max(slowest, fail_over(clock, sentinels, nodes, planned))
            contenders.wait_for_leaders()
            if slowest < TERM_S / 3:  # otherwise Sentinel had to repeat a failover, which no leader is guaranteed to outlast
                assert contenders.steady_tokens() == 1 and job.running(), job.output
        for agent in agents:
            assert says(agent, "warning", "hold-off in effect"), agent.output
