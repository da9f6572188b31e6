"""The steps of a test run, each a command in a process group of its own: none waits for ever, and none leaves its programs to the next."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Mapping, Sequence

ROOT = pathlib.Path(__file__).resolve().parent.parent
SILENCE_S = 1800  # more than any test has (tests/conftest.py), which tells better where it hangs

running: set[int] = set()  # process groups
interrupted = threading.Event()


def members(group: int) -> str:
    """Its living processes, and what each waits for."""
    if not shutil.which("ps"):
        return ""
    table = subprocess.run(["ps", "-eww", "--forest", "-o", "pgid=,stat=,pid=,etime=,wchan:20=,args="], capture_output=True, text=True).stdout
    rows = (line.split(None, 1) for line in table.splitlines())
    return "".join(f"    {row[:200]}\n" for its, row in rows if int(its) == group and not row.startswith("Z"))


def tell(group: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, number)


def run(command: Sequence[str], env: Mapping[str, str] | None = None, silence_s: float = SILENCE_S) -> subprocess.CompletedProcess[str]:
    """Its exit code and all that it said; if it has failed, before that what was left of it."""
    if interrupted.is_set():  # another thread is still working through its steps
        raise SystemExit(1)
    with tempfile.TemporaryFile("a+", errors="replace") as output:  # a pipe would end only with the last who inherited it
        process = subprocess.Popen(command, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0)
        running.add(process.pid)
        try:
            said, since = 0, time.monotonic()
            while process.returncode is None and time.monotonic() - since < silence_s:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(silence_s / 30)
                if (size := os.fstat(output.fileno()).st_size) > said:
                    said, since = size, time.monotonic()
            why = f"silent for {silence_s:g} s" if process.returncode is None else "left behind"
            left = members(process.pid) if process.returncode != 0 else ""
        finally:
            tell(process.pid, signal.SIGKILL)
            running.discard(process.pid)
        code = process.wait()
        output.seek(0)
        return subprocess.CompletedProcess(command, code, (f"{why}, and killed:\n{left}" if left else "") + output.read())


def interrupt(number: int, _frame: object) -> None:
    """The handler of what ends this program: no terminal and no supervisor knows the groups of its steps."""
    interrupted.set()
    for group in list(running):
        tell(group, signal.SIGINT)  # pytest tells where it was, and ends its servers
        tell(group, signal.SIGCONT)
    raise SystemExit(128 + number)


def handle_signals() -> None:
    """Background jobs and nohup ignore signals that the tests send. Steps would inherit that, but they do not inherit a handler."""
    signal.signal(signal.SIGINT, interrupt)
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, (lambda *_: None) if signal.getsignal(number) == signal.SIG_IGN else interrupt)
