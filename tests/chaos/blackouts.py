#!/usr/bin/env python3
"""Cuts leaders off from their store and from DNS, beginning with a renewal. README.md describes the test."""
import argparse
import asyncio
import concurrent.futures
import contextlib
import os
import pathlib
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "clients"), str(TESTS / "integration")]

from c_clients import faulty_host_environment  # noqa: E402
from harness.postgres import Postgres  # noqa: E402
from harness.program import BUILD, Program  # noqa: E402
from harness.redis import Server  # noqa: E402
from relay import Relay  # noqa: E402

TERM_S = 15
ELECTION = "blackout"
LEADER = f"""
import election_agent
def work(lease):
    print("work started", flush=True)
    lease.wait()
    print("work stopped", flush=True)
election_agent.Election("{ELECTION}", term={TERM_S}).run(work)
"""


class Network(Relay):
    """The leader's route to the store, and its name server. A blackout holds all data, and loses DNS queries."""

    def __init__(self, port: int, directory: pathlib.Path) -> None:
        self.directory = directory
        self.next_blackout_s = self.dark_until = 0.0
        self.set_name("0 127.0.0.1")
        super().__init__(port)

    def set_name(self, text: str) -> None:
        (self.directory / "name").write_text(text)
        (self.directory / "name").rename(self.directory / "store.test")

    async def copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, backend: int) -> None:
        is_request = writer.get_extra_info("peername")[1] == self.ports[backend]
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(65536):
                if self.next_blackout_s and is_request and ELECTION.encode() in data:
                    self.set_name("5000 127.0.0.1")  # the resolver repeats a lost query after 5 s
                    self.loop.call_later(self.next_blackout_s, self.set_name, "0 127.0.0.1")
                    self.dark_until, self.next_blackout_s = time.monotonic() + self.next_blackout_s, 0
                await asyncio.sleep(self.dark_until - time.monotonic())
                writer.write(data)


def survives(url: str, port: int, number: int, seconds: float) -> bool:
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(Network(port, pathlib.Path(directory))) as network:
        leader = Program()
        leader.run(BUILD / "election-agent", "exec", "--store", url.replace(f"127.0.0.1:{port}", f"store.test:{network.port}"),
                   f"--key-prefix=p{number}", "--", sys.executable, "-Bc", LEADER, cwd=directory,
                   env={**os.environ, **faulty_host_environment(), "PYTHONPATH": str(TESTS.parent / "clients/python/src")})
        try:
            leader.wait_for(lambda: "work started" in leader.output, "the work", 90)
            for _ in range(2):
                network.next_blackout_s = seconds
                leader.wait_for(lambda: not network.next_blackout_s, "a renewal", TERM_S)
                time.sleep(TERM_S)  # the lease has now ended unless it was renewed
                if "work stopped" in leader.output or not leader.running():
                    print(f"FAILED: a leader on {url.split(':')[0]} stopped\n{leader.output}", flush=True)
                    return False
            return True
        finally:
            leader.kill()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--leaders", type=int, default=5, help="leaders on each store, with two blackouts each")
    parser.add_argument("--seconds", type=float, default=5, help="the duration of a blackout")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        postgres = Postgres().start()
        stack.callback(postgres.stop)
        redis = Server(pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())) / "redis").start()
        stack.callback(redis.kill)
        with concurrent.futures.ThreadPoolExecutor(2 * options.leaders) as pool:
            leaders = [pool.submit(survives, url, port, number, options.seconds)
                       for number in range(options.leaders) for url, port in [(postgres.url(), postgres.port), (redis.url, redis.port)]]
    passed = sum(leader.result() for leader in leaders)
    print(f"{passed} of {len(leaders)} leaders survived two blackouts")
    return int(passed < len(leaders))


if __name__ == "__main__":
    sys.exit(main())
