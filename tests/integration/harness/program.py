"""A program that a test starts: its words are kept, it is ended by its pid, and must end well."""
import contextlib
import ctypes
import os
import pathlib
import re
import select
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

BUILD = pathlib.Path(os.environ.get("EA_TEST_BUILD", pathlib.Path(__file__).resolve().parents[3] / "build"))
VARIANT = os.environ.get("EA_TEST_VARIANT", "release")
# Sanitizers make everything slower; bounds that tests put on time are stretched by this.
SLOW = {"release": 1, "asan": 4, "tsan": 8, "coverage": 4}.get(VARIANT, 1)
PATIENCE = max(SLOW, 4)  # to wait costs nothing where it comes, and a machine may be busy
SEED = int(os.environ.get("EA_TEST_SEED", 1))  # tools/test.py draws one per run

SANITIZER = re.compile(r"(AddressSanitizer|LeakSanitizer|ThreadSanitizer|UndefinedBehaviorSanitizer|runtime error:|Assertion .* failed)")


monitored = {}  # by Popen object; see monitor()
logs = {}  # the process and its name, by the function that returns its output; see keep_log()
idle = set()  # processes that are kept for reuse by a later test; see set_idle()
fixture_of = {}  # by the keys of `logs`, the name of the shared fixture that started the program
EXITED_LOGS_MAX = 20
LOG_TAIL_LINES = 30


class NotYet:
    """A false result of a condition, with the reason that wait_for() shows if it times out."""

    def __init__(self, reason):
        self.reason = reason

    def __bool__(self):
        return False

    def __repr__(self):
        return str(self.reason)


def current_test():
    return os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]


def is_error(status):
    """Tests send SIGKILL in many ways, also to whole process groups."""
    return status not in (0, -signal.SIGKILL)


def is_crash(status):
    return -status in (signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV)


def keep_log(process: subprocess.Popen, name: str, output: Callable[[], str]) -> None:
    """Adds the end of `output()` to the report of each test that fails while the process runs, or in which it exits."""
    logs[output] = process, name
    idle.discard(process)
    forget_logs(keep=EXITED_LOGS_MAX)


def forget_logs(keep: int) -> None:
    """Releases the processes that have exited, and with them their pipes, except for the latest `keep`."""
    exited = [output for output, (process, _) in logs.copy().items() if process.returncode is not None]
    for output in exited[::-1][keep:]:
        logs.pop(output, None)


def set_idle(process: subprocess.Popen) -> None:
    """Omits the process from the reports of later tests, until one of them calls keep_log() or monitor() for it."""
    idle.add(process)


def forget_earlier_tests() -> None:
    for output, (process, _) in logs.copy().items():
        if process.poll() is not None or process in idle:
            logs.pop(output, None)
    idle.clear()
    for output in fixture_of.keys() - logs.keys():
        del fixture_of[output]


def log_tails(fixtures: list[str] | None = None) -> Iterator[tuple[str, str]]:
    """Yields a title and the last lines for each program. With `fixtures`, omits the programs of all other shared fixtures."""
    for output, (process, name) in logs.copy().items():
        if fixtures is not None and output in fixture_of and fixture_of[output] not in fixtures:
            continue
        state = "running" if process.poll() is None else f"exit status {process.returncode}"
        try:
            lines = output().splitlines()[-LOG_TAIL_LINES:]
        except (OSError, ValueError) as error:
            lines = [f"cannot read the log: {error}"]
        yield f"Log of {name} (pid {process.pid}, {state})", "\n".join(line[:1000] for line in lines)


def monitor(process, name, output, is_failure=is_error):
    """Once the process has failed, any wait of the current test fails with `output()`."""
    monitored[process] = current_test(), name, output, is_failure
    keep_log(process, name, output)


def allow_exit(process):
    monitored.pop(process, None)


def exit_error(what, process, name, output):
    return AssertionError(f"while waiting for: {what}\n{name} exited with status {process.returncode}:\n{output[-4000:]}")


def check_children(what):
    """Reports each failure once, so that the waits of the test's cleanup still work."""
    if threading.current_thread() is not threading.main_thread():
        return
    for process, (test, name, output, is_failure) in monitored.copy().items():
        if test != current_test():
            allow_exit(process)
        elif process.poll() is not None:
            allow_exit(process)
            if is_failure(process.returncode):
                raise exit_error(what, process, name, output())


def wait_for(condition, what, seconds=10):
    """Waits until the condition returns a true value, and returns that value. Fails early if a monitored process has failed."""
    end = time.monotonic() + seconds * PATIENCE
    pause = 0.002
    while True:
        value = condition()
        if value:
            return value
        check_children(what)
        if time.monotonic() > end:
            raise AssertionError(f"waited {seconds * PATIENCE} s for: {what}" + (f"\nlast result: {value}" if isinstance(value, NotYet) else ""))
        time.sleep(pause)
        pause = min(pause * 1.3, 0.03)  # most conditions hold soon, and polling the others costs CPU


def compiler():
    """The C compiler that `make` selects."""
    return subprocess.check_output([pathlib.Path(__file__).resolve().parents[3] / "tools/compiler.sh"], text=True, timeout=60).strip()


def stopwatch():
    """Returns a function that gives the milliseconds since this call. Subtract them from a lower bound on a lease's remaining time."""
    start = time.monotonic()
    return lambda: (time.monotonic() - start) * 1000


LIBC = ctypes.CDLL(None)
PIDFD_OPEN = 434  # conda-forge builds its Python without os.pidfd_open()


def exits(process, seconds):
    """Whether the process exits in time. Popen.wait() with a timeout would poll, and return up to 50 ms late."""
    if process.poll() is not None:
        return True
    handle = LIBC.syscall(PIDFD_OPEN, process.pid, 0)
    if handle < 0:  # another thread has reaped it, or the kernel is older than 5.3
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(seconds)
        return process.returncode is not None
    poller = select.poll()
    poller.register(handle, select.POLLIN)
    exited = bool(poller.poll(seconds * 1000))
    os.close(handle)
    if exited:
        process.wait()
    return exited


class Program:
    """log: its lines, as they come. A class of its own hears them by hear(), and names what it is called in messages."""

    name = "the program"

    def __init__(self):
        self.process = None
        self.log = []

    def run(self, *command, **options):
        """Starts it, and waits for nothing."""
        self.process = subprocess.Popen([str(word) for word in command], **{
            "stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "errors": "replace", **options})
        self.reader = threading.Thread(target=self.read, args=(self.process,), daemon=True)
        self.reader.start()
        monitor(self.process, self.name, self.final_output, is_crash)
        return self

    def read(self, process):
        for line in process.stdout:
            self.hear(line.rstrip("\n"))

    def hear(self, line):
        self.log.append(line)

    @property
    def output(self):
        return "".join(line + "\n" for line in list(self.log))

    @property
    def pid(self):
        return self.process.pid

    def running(self):
        return self.process is not None and self.process.poll() is None

    def final_output(self):
        """After an exit, waits for the last lines. The wait is limited, because a child process may hold the pipe open."""
        if not self.running():
            self.reader.join(PATIENCE)
        return self.output

    def require_running(self):
        """From now on, an error status fails the test's waits, as a crash always does. signal() and ended() undo this."""
        monitor(self.process, self.name, self.final_output)

    def wait_for(self, condition, what, seconds=10, wait=wait_for):
        """Waits for something that this program does. Fails with its output on a timeout, or as soon as it has exited."""
        def check():
            is_over = not self.reader.is_alive() and not self.running()  # read first, so that the condition sees the last line
            if value := condition():
                return value
            if is_over:
                allow_exit(self.process)
                raise exit_error(what, self.process, self.name, self.final_output())
            error = f"{value}\n" if isinstance(value, NotYet) else ""
            return NotYet(f"{error}output of {self.name}:\n{self.output[-4000:]}")

        return wait(check, what, seconds)

    def write_line(self, line):
        """For a program that was started with stdin=PIPE."""
        try:
            print(line, file=self.process.stdin, flush=True)
        except BrokenPipeError:
            self.wait_for(lambda: False, f"{self.name} to read {line!r}")

    def signal(self, number):
        if number not in (signal.SIGSTOP, signal.SIGCONT, signal.SIGHUP):
            allow_exit(self.process)
        self.process.send_signal(number)

    def pause(self):
        """As a scheduler or a suspended machine does; returns when every thread stands still."""
        self.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WNOWAIT)

    def go_on(self):
        self.signal(signal.SIGCONT)

    def kill(self):
        """kill -9, in the middle of whatever it does."""
        self.signal(signal.SIGKILL)
        return self.ended()

    def interrupt(self, number=None):
        """Ctrl-C, or what else asks it to end."""
        self.signal(number or signal.SIGINT)
        assert self.ended() == 0, self.output

    def ended(self, seconds=20):
        """Waits for its end; the code."""
        allow_exit(self.process)
        if not exits(self.process, seconds * SLOW):
            self.signal(signal.SIGABRT)
            self.process.wait()
            raise AssertionError(f"{self.name} did not end:\n" + "\n".join(self.log[-50:]))
        self.reader.join(10 * SLOW)
        assert not self.reader.is_alive(), f"{self.name} exited, but a child process still holds its output open"
        return self.process.wait()

    def stop(self, seconds=20):
        """SIGTERM; it must end by itself, cleanly."""
        if self.process is None:
            return
        if self.running():
            self.go_on()
            self.signal(signal.SIGTERM)
        self.ended(seconds)
        self.check()

    def check(self):
        assert not SANITIZER.search(self.output), self.output[-8000:]
        assert self.process.returncode in (0, -signal.SIGKILL), f"{self.name} ended with {self.process.returncode}:\n{self.output[-4000:]}"
