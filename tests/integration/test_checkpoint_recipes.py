"""The manual's recipes for checkpoints, run as written against an outbox relay with 16 shards."""
import collections
import pathlib
import re
import subprocess
import sys
from collections.abc import Callable

import pytest

from harness.pairs import postgres_for
from harness.previous import ROOT
from harness.procedures import quoted, section, steps
from harness.program import BUILD, SLOW, Program
from harness.redis import Server
from harness.redis_setup import servers  # noqa: F401
from test_exec import environment
from test_pause import Start, shows, start  # noqa: F401

pytestmark = [pytest.mark.timed, pytest.mark.thorough]

# The outbox is the messages from 1 to the number in the file "last". A shard's position is the last ID that it has seen.
RELAY = """
import os, signal, sys, time
from election_agent import Shards
count = int(sys.argv[1])
broker = os.open("published", os.O_WRONLY | os.O_APPEND)
def relay(shard, lease):
    position = int(lease.read_checkpoint() or 0)
    while not lease.wait(0.1):
        last = int(os.readlink("last"))
        for message in range(position + 1, last + 1):
            if message % count == shard:
                if os.path.exists(f"poison-{message}"):
                    lease.write_checkpoint(str(message - 1))
                    raise ValueError(message)
                os.write(broker, b"%d\\n" % message)
        if last > position:
            position = last
            lease.write_checkpoint(str(position))
shards = Shards("orders", count, term=9)
shards.close_on(signal.SIGTERM)
shards.supervise(relay)
print("started", flush=True)
while shards.status().running:
    time.sleep(0.1)
"""


class Site:
    def __init__(self, start: Start, directory: pathlib.Path) -> None:  # noqa: F811
        self.start = start
        self.directory = directory
        (directory / "published").touch()

    def shell(self, script: str, **env: str) -> str:
        env = environment(PATH=f"{BUILD}:/usr/bin:/bin", **env)
        done = subprocess.run(["bash", "-ec", script], cwd=self.directory, env=env, capture_output=True, text=True, timeout=120 * SLOW)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def produce(self, last: int) -> None:
        (self.directory / "next").symlink_to(str(last))
        (self.directory / "next").replace(self.directory / "last")

    def relay(self, count: int = 16, **store: str) -> Program:
        return shows(self.start("env", "-C", self.directory, BUILD / "election-agent", "exec", "--", sys.executable, "-Bc", RELAY, count,
                                PYTHONPATH=str(ROOT / "clients/python/src"), **store), "started")

    def published(self) -> collections.Counter[int]:
        return collections.Counter(map(int, (self.directory / "published").read_text().split()))

    def expect(self, relay: Program, messages: collections.Counter[int]) -> None:
        relay.wait_for(lambda: self.published() >= messages, "the messages", 90)
        assert self.published() == messages


def ids(first: int, last: int, step: int = 1) -> collections.Counter[int]:
    return collections.Counter(range(first, last + 1, step))


def recipes(heading: str) -> list[str]:
    return re.findall(r"```sh\n(.*?)```", section("guides/checkpoints.md", heading), re.S)


def test_a_relay_moves_from_the_embedded_store_to_redis_and_postgresql(
        request: pytest.FixtureRequest, start: Start, servers: Callable[..., list[Server]], tmp_path: pathlib.Path) -> None:  # noqa: F811
    procedure = steps("operations/upgrade.md", "Changing the store")
    export, _, export_privately = quoted(procedure[1])
    [load] = quoted(procedure[3])
    embedded = {"EA_STORE": "embedded", "EA_EMBEDDED_PATH": str(tmp_path / "db")}
    redis, postgres = ",".join(node.url for node in servers(3)), postgres_for(request).url()
    job = "election-agent exec -- electctl run --schedule=@yearly cleanup -- echo ran"
    site = Site(start, tmp_path)
    assert site.shell(job, **embedded) == "ran\n"

    def run_until(last: int, replicas: int, **store: str) -> None:
        site.produce(last - 500)
        relays = [site.relay(**store) for _ in range(replicas)]
        site.expect(relays[0], ids(1, last - 500))
        site.produce(last)
        site.expect(relays[0], ids(1, last))
        for relay in relays:
            relay.stop(60)
        assert site.shell(job, **store) == ""

    run_until(1000, 1, **embedded)
    site.shell(export_privately, **embedded)
    site.shell(load, NEW=redis)
    run_until(2000, 2, EA_STORE=redis)
    site.shell(export, OLD=redis)
    site.shell(load, NEW=postgres)
    run_until(3000, 2, EA_STORE=postgres)
    assert site.published() == ids(1, 3000)


def test_the_recipes_of_the_guide(request: pytest.FixtureRequest, start: Start, tmp_path: pathlib.Path) -> None:  # noqa: F811
    url = postgres_for(request).url()
    site = Site(start, tmp_path)
    [show], [rewind, skip], [back_up, restore], [seed, clean_up], [delete] = map(recipes, [
        "Checkpoints", "Rewind or skip a message", "Back up and restore", "Change the number of shards", "Delete"])

    def run(script: str) -> str:
        return site.shell(script, ELECTCTL_STORE=url)

    def wait_for_positions(position: int, count: int = 16) -> None:
        relay.wait_for(lambda: run(show).count(f" {position}\n") == count, f"position {position}", 60)

    (tmp_path / "poison-598").touch()
    site.produce(600)
    relay = site.relay(EA_STORE=url)
    site.expect(relay, expected := ids(1, 600) - ids(598, 598))
    wait_for_positions(597, 1)
    assert "previous    597" in run(skip)
    wait_for_positions(600)
    run(back_up)

    site.produce(700)
    site.expect(relay, expected := expected + ids(601, 700))
    assert "previous    700" in run(rewind)
    site.expect(relay, expected := expected + ids(611, 700, 16))
    run(restore)
    site.expect(relay, expected := expected + ids(601, 700))

    relay.stop(60)
    run(seed)
    relay = site.relay(32, EA_STORE=url)
    site.expect(relay, expected + ids(601, 700))
    run(clean_up)
    wait_for_positions(700, 32)
    relay.stop(60)
    assert run(delete).count("-of-32") == 32 and "orders" not in run("electctl checkpoints")
