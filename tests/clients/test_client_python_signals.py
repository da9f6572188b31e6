"""close_on() in the Python library. tests/frameworks runs every example with child processes on the newest Python."""
import re
import signal
import sys
import textwrap

import pytest

import python_programs
from harness import sdk

PRELUDE = """
import functools, os, signal, threading
from election_agent import Election, Jobs, Shards

def in_child(function):
    '''Returns the function's result in a forked child.'''
    if (pid := os.fork()) == 0:
        os._exit(bool(function()))
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 1

def blocked():
    return signal.pthread_sigmask(signal.SIG_BLOCK, [])
"""


def run(script):
    sdk.execute("timeout", "60", sys.executable, "-c", PRELUDE + textwrap.dedent(script), cwd="/", PYTHONPATH=sdk.library("python"),
                ELECTION_ENDPOINTS="local://")


def test_the_readme_program_uses_child_processes_and_resigns_on_sigterm(bare_rig):
    (bare_rig.directory / "app.py").write_text(python_programs.with_children(bare_rig.directory, python_programs.snippet("README.md")))
    program = bare_rig.spawn(sys.executable, "app.py", PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS=bare_rig.agent.url)
    program.wait_for(lambda: "children done" in program.output, "the child processes to finish", 60)
    program.signal(signal.SIGTERM)
    assert program.ended() == 0 and bare_rig.agent.json("GET", "/election/scheduler")[0] == 404


@pytest.mark.parametrize("name", ["SIGTERM", "SIGINT"])
def test_one_signal_closes_every_object_and_reaches_the_earlier_handler(name):
    run(f"""
        received = []
        signal.signal(signal.SIGTERM, lambda number, _: received.append(number))
        owners = [Election("job"), Shards("orders", 2), Jobs()]
        for owner in owners:
            owner.close_on(signal.SIGTERM, signal.SIGINT)
            owner.supervise()
        signal.raise_signal(signal.{name})
        while any(owner.status().running for owner in owners):
            threading.Event().wait(0.01)
        assert received == {[15] if name == "SIGTERM" else []}
    """)


def test_the_handler_does_not_wait_for_work_that_needs_the_interrupted_code():
    run("""
        lock, started = threading.Lock(), threading.Event()
        with Election("job", term=600) as election, lock:
            election.close_on(signal.SIGTERM)
            election.supervise(lambda lease: (started.set(), lock.acquire()))
            started.wait()
            signal.raise_signal(signal.SIGTERM)
            assert not election.is_leader()
    """)


def test_a_fork_resets_only_the_handlers_of_close_on_and_keeps_the_signal_mask():
    run("""
        Election("job").close_on(signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
        signal.signal(signal.SIGHUP, print)
        signal.pthread_sigmask(signal.SIG_SETMASK, [signal.SIGINT])
        expected = [signal.SIG_DFL, signal.default_int_handler, print]
        assert in_child(lambda: list(map(signal.getsignal, [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])) == expected)
        assert in_child(lambda: blocked() == {signal.SIGINT}) and blocked() == {signal.SIGINT}
    """)


def test_an_exception_in_the_fork_hook_leaves_no_signal_blocked():
    """pthread_sigmask() runs pending handlers after it has changed the mask, and they can raise."""
    run("""
        Election("job").close_on(signal.SIGTERM)
        set_mask = signal.pthread_sigmask

        def interrupted(how, numbers):
            previous = set_mask(how, numbers)
            if how == signal.SIG_BLOCK and numbers:
                raise KeyboardInterrupt
            return previous

        signal.pthread_sigmask = interrupted
        assert in_child(lambda: not blocked() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL) and not blocked()
    """)


def test_threads_fork_concurrently_and_no_program_inherits_a_blocked_signal():
    run("""
        import subprocess
        from concurrent.futures import ThreadPoolExecutor
        Election("job").close_on(signal.SIGTERM)

        def fork(_):
            return in_child(lambda: not blocked() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL) and not blocked()

        with ThreadPoolExecutor(4) as threads:
            assert all(threads.map(fork, range(12)))
        for hook in None, os.getpid:  # subprocess runs the fork hooks only with preexec_fn
            assert subprocess.run(["sh", "-c", "kill $$"], preexec_fn=hook).returncode == -signal.SIGTERM and not blocked()
    """)


def test_the_handler_of_an_event_loop_is_still_called():
    run("""
        import asyncio
        from election_agent import AsyncElection

        async def work(lease):
            signal.raise_signal(signal.SIGTERM)
            await asyncio.Event().wait()

        async def main():
            received, election = asyncio.Event(), AsyncElection("job")
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, received.set)
            election.close_on(signal.SIGTERM)
            await election.run(work)
            await received.wait()

        asyncio.run(main())
    """)


@pytest.mark.parametrize("example", ["python/elected.py", "python/hold.py", "elector/leader.py"])
@pytest.mark.repetition(quick="elected")
def test_an_example_without_the_library_can_terminate_its_forked_children(example):
    source = (sdk.ROOT / "examples" / example).read_text()
    handlers = re.search(r"^    signal.signal\(signal.SIGTERM.*?(?=^    try:)", source, re.M | re.S)[0]
    run(textwrap.dedent(handlers) + python_programs.CHILDREN.replace('"spawn", "forkserver"', "") + "use_all(); assert not blocked()")
