"""The movable clock. Other tests conclude from an advance that nothing happened, so it must really reach the programs."""
import contextlib
import os
import select
import socket
import sys

import pytest

from harness.events import Events
from harness.postgres import Postgres
from harness.program import Program
from harness.redis import Server
from harness.slow_link import SlowLink
from test_redis import campaign


@pytest.mark.parametrize("store", ["embedded", "redis", pytest.param("postgres", marks=pytest.mark.thorough)])
def test_a_lease_expires_on_the_clock_without_a_request(agents, clock, tmp_path, store):
    with contextlib.ExitStack() as stack:
        settings = {}
        if store == "redis":
            server = Server(tmp_path / "redis").start()
            stack.callback(server.stop)
            settings = {"DRIVER": "redis", "REDIS_URLS": server.url}
        elif store == "postgres":
            settings = {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": stack.enter_context(Postgres()).start().url()}
        agent = agents(THREADS=2, **settings).start()
        observer = stack.enter_context(Events(agent, "/election/default/job/events"))
        observer.wait("vacant job")
        assert campaign(agent, "job", "a", 60000)[1]["elected"]
        before = len(agent.log)
        clock.advance(30)
        assert campaign(agent, "job", "b", 60000)[1]["expires_in"] <= 30000
        clock.advance(31)
        observer.wait("vacant job", "elected job a", "expired job a")
        assert [event for event in agent.events()[before:] if event["level"] != "info"] == []
        agent.stop()


SLEEPS = {
    "nanosleep": "libc.nanosleep((ctypes.c_long * 2)(0, 900_000_000), None)",
    "poll": "libc.poll(None, 0, 900)",
    "timerfd": "fd = libc.timerfd_create(time.CLOCK_BOOTTIME, 0); due = divmod(time.clock_gettime_ns(time.CLOCK_BOOTTIME) + 900_000_000, 10**9);"
               "libc.timerfd_settime(fd, 1, (ctypes.c_long * 4)(0, 0, *due), None); libc.poll((ctypes.c_int * 2)(fd, 1), 1, -1)",
}
WORKERS = {
    "thread": "t = threading.Thread(target=hashlib.pbkdf2_hmac, args=('sha256', b'', b'', 100000)); t.start(); t.join()",
    "child": "subprocess.run([sys.executable, '-Sc', 'sum(range(10**6))'], env={})",  # like any child before it has loaded the library
}


def start_script(clock, script):
    """Returns when the script has blocked. It prints "done" at its end."""
    program = Program().run(sys.executable, "-uSc", f"import ctypes, hashlib, subprocess, sys, threading, time; libc = ctypes.CDLL(None); print('begun')\n"
                            f"{script}\nprint('done')", env={**os.environ, **clock.environment()})
    program.wait_for(lambda: program.log, "the script to begin")
    return program


@pytest.mark.parametrize("sleep", SLEEPS)
def test_a_sleep_ends_when_the_clock_passes_its_deadline(clock, sleep):
    program = start_script(clock, SLEEPS[sleep])
    clock.advance(1.2)
    assert program.log == ["begun", "done"]


@pytest.mark.parametrize("worker", WORKERS)
def test_a_step_waits_for_threads_and_processes_that_start_during_it(clock, worker):
    program = start_script(clock, f"{SLEEPS['poll']}; {WORKERS[worker]}")
    clock.advance(20)
    assert program.log == ["begun", "done"]


def test_a_step_waits_for_a_program_that_is_still_starting(clock):
    program = Program().run(sys.executable, "-Sc", "sum(range(10**6)); print('done')")
    clock.advance(20)
    assert program.log == ["done"]


def test_the_delay_of_a_proxy_follows_the_clock(clock):
    with socket.create_server(("127.0.0.1", 0)) as server, SlowLink(server.getsockname()[1]) as link:
        link.round_trip_s = 7200
        server.settimeout(60)
        with socket.create_connection(("127.0.0.1", link.port), 60) as client, server.accept()[0] as peer:
            client.sendall(b"x")
            clock.wait_for(lambda: select.select([peer], [], [], 0)[0], "the data", 7200, step=600)
