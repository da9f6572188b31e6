"""A clock that a test can advance, shared with the programs that it starts.

The time runs at its normal rate, so retries and other short timers need no help. advance() adds to it. The programs are the shipped
ones, with tests/conformance/server_clock.c preloaded.

In a test that uses the `clock` fixture, every Agent, Redis server, Sentinel, PostgreSQL server and PgBouncer that starts is on the
clock. Other C programs need `env={**env, **clock.environment()}`. The test process itself stays on real time.
"""
import array
import contextlib
import ctypes
import mmap
import os
import pathlib
import shutil
import tempfile
import threading
import time

from harness.program import BUILD, PATIENCE

LIBRARY = BUILD / "tests/conformance/server_clock.so"
# Shorter than the agent's timeouts and its stall detection, so a request that is in flight during one step does not fail.
STEP_S = 0.4
# Programs under constant load are never idle. They get this much real time for each step.
BUSY_S = 1

current = None


def environment():
    """The variables that put a program on the running test's clock, if it has one."""
    return current.environment() if current else {}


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
        self.threads = {}

    def close(self):
        self.forget_threads()
        self.new_pids.close()
        os.close(self.wake)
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
        return time.time() + self.shared.wall_us / 1e6

    def watch(self, pid):
        """Each step also waits for this process, such as a fake server, which is not on the clock."""
        self.pids.add(pid)

    def advance(self, seconds, each=None, step=STEP_S):
        """Lets the time pass as if the test had slept: in steps, each followed by the work that became due and by `each()`."""
        self.find_threads()
        self.settle()
        left_us = round(seconds * 1e6)
        while left_us > 0:
            us = min(left_us, round(step * 1e6))
            left_us -= us
            self.add(us, us)
            if each:
                each()
                self.settle()

    def jump(self, seconds):
        """One step. Above a second, programs see a stall, as after a suspend, and timeouts expire before any retry."""
        self.advance(seconds, step=seconds)

    def step_wall(self, seconds):
        """Changes only the time of day, in either direction, as NTP or an administrator can."""
        self.add(0, round(seconds * 1e6))

    def wait_for(self, condition, what, seconds=60, step=STEP_S):
        """Advances until the condition holds, and returns its value. After `seconds`, only real time passes until the test fails."""
        end = self.monotonic() + seconds
        while self.monotonic() < end:
            if value := condition():
                return value
            self.advance(step, step=step)
        while self.monotonic() < end + 2 * PATIENCE:
            if value := condition():
                return value
            time.sleep(0.05)
        raise AssertionError(f"advanced the clock by {seconds} s for: {what}")

    def add(self, mono_us, wall_us):
        self.shared.wall_us += wall_us
        self.shared.mono_us += mono_us
        os.write(self.wake, b".")
        os.read(self.wake, 1)
        self.settle()

    def settle(self):
        """Waits until all threads sleep. A message on loopback wakes its receiver before the sender can sleep, so none is in flight then.
        One pass can miss a message to a thread that it has already checked."""
        end = time.monotonic() + BUSY_S
        pause = 0.0001
        while not (self.is_idle() and self.is_idle()) and time.monotonic() < end:
            time.sleep(pause)
            pause = min(pause * 1.5, 0.005)

    def is_idle(self):
        if new := self.new_pids.read():
            self.pids.update(array.array("i", new))
            self.find_threads()
        for thread, stat in list(self.threads.items()):
            try:
                text = os.pread(stat, 64, 0)
            except ProcessLookupError:
                os.close(self.threads.pop(thread))
                continue
            if text[text.rindex(b")") + 2] in b"RD":
                return False
        return True

    def find_threads(self):
        for pid in list(self.pids):
            try:
                threads = os.listdir(f"/proc/{pid}/task")
            except (FileNotFoundError, ProcessLookupError):
                self.pids.remove(pid)
                continue
            for thread in set(map(int, threads)) - self.threads.keys() - {threading.get_native_id()}:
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
