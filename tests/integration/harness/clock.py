"""A clock that a test can advance, shared with the programs that it starts.

The time runs at its normal rate, so retries and other short timers need no help. advance() adds to it. The programs are the shipped
ones, with tests/conformance/server_clock.c preloaded.

In a test that uses the `clock` fixture, every Agent, Redis server, Sentinel, PostgreSQL server and PgBouncer that starts is on the
clock. Other C programs need `env={**env, **clock.environment()}`. All clients of a Redis server must be on its clock, or they take an
advance for a clock step and start a recovery.

The test process itself stays on real time. Its fake servers and proxies use this module's monotonic(), sleep() and wait_until(), because
an advance of many seconds can take less real time than their shortest delay. In a test without a clock, these use real time.
"""
import array
import concurrent.futures
import contextlib
import ctypes
import mmap
import os
import pathlib
import shutil
import tempfile
import threading
import time

from harness.program import BUILD, check_children, wait_for

LIBRARY = BUILD / "tests/conformance/server_clock.so"
# Shorter than the agent's timeouts and its stall detection, so a request that is in flight during one step does not fail.
STEP_S = 0.4
# Programs under constant load are never idle. They get this much real time for each step.
BUSY_S = 1
# Most threads of a Redis server have no part in a request, and checking them would double the cost of a step.
UNWATCHED = (b"bio_", b"jemalloc")

current = None


def environment():
    """The variables that put a program on the running test's clock, if it has one."""
    return current.environment() if current else {}


def advance_until(condition, what, seconds=60):
    """For helpers of tests with and without a clock."""
    return current.wait_for(condition, what, seconds) if current else wait_for(condition, what, seconds)


def monotonic():
    return current.monotonic() if current else time.clock_gettime(time.CLOCK_BOOTTIME)


def sleep(seconds):
    (current or time).sleep(seconds)


def wait_until(condition, end):
    """Waits on a locked threading.Condition until monotonic() reaches `end`. It can return earlier, so call it in a loop."""
    if current:
        current.wait_until(condition, end)
    else:
        condition.wait(end - monotonic())


def children_of(pid, thread):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"/proc/{pid}/task/{thread}/children", "rb", buffering=0) as file:
        return set(map(int, file.read().split()))
    return set()


class Shared(ctypes.Structure):
    """struct server_clock."""
    _fields_ = [("mono_us", ctypes.c_int64), ("wall_us", ctypes.c_int64), ("running", ctypes.c_int64)]


class Clock:
    def __init__(self):
        assert LIBRARY.exists(), f"{LIBRARY} is not built"
        # PostgreSQL runs as another user, who may have no access to the build directory or to pytest's.
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="election-clock-"))
        self.path = self.directory / "time"
        shutil.copy(LIBRARY, self.directory)
        self.path.write_bytes(bytes(Shared(running=1)))
        with open(self.path, "r+b") as file:
            self.shared = Shared.from_buffer(mmap.mmap(file.fileno(), 0))
        os.mkfifo(f"{self.path}.wake")
        self.wake = os.open(f"{self.path}.wake", os.O_RDWR)
        os.write(self.wake, b".")
        self.new_pids = open(f"{self.path}.pids", "w+b", buffering=0)
        for path in [self.directory, *self.directory.iterdir()]:
            path.chmod(0o666 if path.suffix == ".pids" else 0o755)
        self.pids = {os.getpid()}  # for proxies and fake servers that are threads of the test
        # Earlier tests have left these for reuse.
        self.older_children = set().union(*(children_of(os.getpid(), thread) for thread in os.listdir("/proc/self/task")))
        self.loadavg = os.open("/proc/loadavg", os.O_RDONLY)
        self.known_id = None  # find_threads() has seen every thread up to this ID
        self.threads = {}
        self.unwatched = set()
        self.waiting = []  # the conditions of the threads in wait_until()

    def close(self):
        self.forget_threads()
        self.new_pids.close()
        os.close(self.wake)
        os.close(self.loadavg)
        shutil.rmtree(self.directory)

    def environment(self):
        # ASan refuses by default to start behind a preloaded library. This one replaces no allocation function.
        return {"LD_PRELOAD": str(self.directory / LIBRARY.name), "ELECTION_TEST_SERVER_CLOCK": str(self.path),
                "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

    def monotonic(self):
        """The programs' CLOCK_BOOTTIME, in seconds."""
        return time.clock_gettime(time.CLOCK_BOOTTIME) + self.shared.mono_us / 1e6

    def time(self):
        """The programs' Unix time, in seconds."""
        return time.time() + (self.shared.mono_us + self.shared.wall_us) / 1e6

    def advance(self, seconds, each=None, step=STEP_S):
        """Lets the time pass as if the test had slept: in steps, each followed by the work that became due and by `each()`."""
        self.settle(1)
        left_us = round(seconds * 1e6)
        while left_us > 0:
            us = min(left_us, round(step * 1e6))
            left_us -= us
            self.add(us)
            if each:
                each()
                self.settle()

    def jump(self, seconds):
        """One step. Above a second, programs see a stall, as after a suspend, and timeouts expire before any retry."""
        self.advance(seconds, step=seconds)

    def step_wall(self, seconds):
        """Changes only the time of day, in either direction, as NTP or an administrator can."""
        self.shared.wall_us += round(seconds * 1e6)
        self.add(0)

    def wait_for(self, condition, what, seconds=60, step=STEP_S):
        """Advances until the condition holds, and returns its value. After `seconds`, only real time passes until the test fails."""
        for _ in range(round(seconds / step)):
            if value := condition():
                return value
            check_children(what)
            self.advance(step, step=step)
        return wait_for(condition, f"{what}, after advancing the clock by {seconds} s", 2)

    def background(self, function, *arguments, **keywords):
        """Calls a function that blocks, in a thread. Returns its future when it has blocked."""
        pool = concurrent.futures.ThreadPoolExecutor(1)
        future = pool.submit(function, *arguments, **keywords)
        pool.shutdown(wait=False)
        self.settle()
        return future

    def call(self, function, *arguments, **keywords):
        """Advances until a function that blocks has returned, and returns its result."""
        future = self.background(function, *arguments, **keywords)
        self.wait_for(future.done, f"{function.__name__}() to return", 300)
        return future.result()

    def sleep(self, seconds):
        """For the test's other threads: returns when this clock is `seconds` later."""
        end = self.monotonic() + seconds
        with (moved := threading.Condition()):
            while self.monotonic() < end:
                self.wait_until(moved, end)

    def wait_until(self, condition, end):
        self.waiting.append(condition)  # before reading the time, so that no step is missed
        condition.wait(end - self.monotonic())
        self.waiting.remove(condition)

    def add(self, us):
        self.shared.mono_us += us
        os.write(self.wake, b".")
        os.read(self.wake, 1)
        for condition in set(self.waiting.copy()):
            with condition:
                condition.notify_all()
        self.settle()

    def settle(self, passes=2):
        """Waits until all threads of the test and its descendants sleep. A message on loopback wakes its receiver before the sender can
        sleep, so none is in flight then. One pass can miss a message to a thread that it has already checked."""
        end = time.monotonic() + BUSY_S
        idle_passes = 0
        while idle_passes < passes and time.monotonic() < end:
            idle_passes += 1
            if idle_passes == passes:
                newest_id = os.pread(self.loadavg, 128, 0).split()[-1]
                if newest_id != self.known_id:  # searching every time would double the cost of a step
                    self.find_threads()
            for thread in self.threads.keys() - {threading.get_native_id()}:
                pause = 0.0002
                while self.is_busy(thread) and time.monotonic() < end:
                    idle_passes = 0
                    time.sleep(pause)
                    pause = min(pause * 2, 0.005)
        if idle_passes == passes:  # a busy thread may have been creating one that has an ID but is not listed yet
            self.known_id = newest_id

    def is_busy(self, thread):
        try:
            text = os.pread(self.threads[thread], 64, 0)
        except ProcessLookupError:
            os.close(self.threads.pop(thread))
            return False
        name, _, rest = text.partition(b"(")[2].rpartition(b") ")
        if name.startswith(UNWATCHED):
            os.close(self.threads.pop(thread))
            self.unwatched.add(thread)
            return False
        return rest[0] in b"RD"

    def find_threads(self):
        self.pids.update(array.array("i", self.new_pids.read()))  # includes orphans, which are no longer descendants
        pending = list(self.pids)
        while pending:
            pid = pending.pop()
            try:
                threads = set(map(int, os.listdir(f"/proc/{pid}/task"))) - self.unwatched
            except (FileNotFoundError, ProcessLookupError):
                self.pids.remove(pid)
                continue
            for thread in threads:
                children = children_of(pid, thread) - self.pids - self.older_children
                self.pids |= children
                pending += children
                if thread not in self.threads:
                    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                        self.threads[thread] = os.open(f"/proc/{pid}/task/{thread}/stat", os.O_RDONLY)

    def forget_threads(self):
        while self.threads:
            os.close(self.threads.popitem()[1])


@contextlib.contextmanager
def installed():
    """A new clock, which is the current one within the block."""
    global current
    current = Clock()
    try:
        yield current
    finally:
        current.close()
        current = None
