"""The measurements `scale` and `lock` of jobs.py, which drive each library's test service."""
import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from common import BUILD, ROOT, memory_mib
from harness.agent import Agent
from harness.postgres import Postgres

sys.path.insert(0, str(ROOT / "tests/clients"))
import job_programs  # noqa: E402

LIBRARIES = ("python", "asyncio", "go", "typescript", "java")
SIZES = (300, 3000)
EDITS = 100
LOCKS = 500
CHECK_INTERVAL_MINUTES = 5
TIMEOUT_S = 300

Row = tuple[str, str, str]  # what was measured, the result and the target


@dataclasses.dataclass
class Cost:
    """CPU time of the service, without its agent."""

    put_ms: float
    idle_ms: float
    due_ms: float
    due_s: float  # from the first start to the last completion
    memory_mib: float
    messages: int


def cpu_ms(pid: int) -> float:
    """Includes the threads that have ended."""
    user, system = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return 1000 * (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def cpu_ms_at_rest(pid: int) -> float:
    """Waits until the process uses almost no CPU time."""
    deadline, before = time.monotonic() + TIMEOUT_S, -100.0
    while (now := cpu_ms(pid)) > before + 20 and time.monotonic() < deadline:
        before = now
        time.sleep(2)
    return now


@contextlib.contextmanager
def service(library: str, endpoints: str, *prefix: object) -> Iterator[job_programs.Replica]:
    replica = job_programs.Replica([*prefix, *job_programs.command("replica", library)], endpoints, name="bench", term=15000)
    try:
        yield replica
    finally:
        replica.kill()


def measure(library: str, size: int, idle_s: int) -> Cost:
    def listed() -> int:
        time.sleep(1)
        command = [str(BUILD / "electctl"), "jobs", "-o", "json", "--store", url]
        return len(json.loads(subprocess.run(command, capture_output=True, timeout=60).stdout or "{}").get("jobs", []))

    def edit(number: int) -> None:
        replica.put("edited", f"@every {8000 + number}h")

    def has_events(name: str, count: int) -> bool:
        time.sleep(0.05)
        return len(replica.all(name)) >= count

    with Postgres() as database, service(library, "unused", BUILD / "election-agent", "exec", f"--store={(url := database.start().url())}", "--") as replica:
        slot, pid = job_programs.Slot(3600), replica.pid
        for number in range(size):
            replica.send(f"add job-{number} return 0 0 {slot.schedule}")
        replica.supervise()
        replica.consumed["added"] = size
        replica.wait_for(lambda: listed() == size, "the registrations", TIMEOUT_S)

        began = cpu_ms_at_rest(pid)
        for number in range(EDITS):
            edit(number)
            time.sleep(0.05)  # so that each edit is stored
        edited = cpu_ms_at_rest(pid)

        time.sleep(idle_s)
        waited = cpu_ms(pid)
        replica.send(f"skew {CHECK_INTERVAL_MINUTES * 60000 + 1000}")
        edit(0)  # wakes the timer
        checked = cpu_ms_at_rest(pid)

        replica.send(f"skew {(slot.at - int(time.time()) + 1) * 1000}")
        edit(1)
        replica.wait_for(lambda: has_events("started", 1), "the first run", TIMEOUT_S)
        first = time.monotonic()
        replica.wait_for(lambda: has_events("completed", size), "the runs", TIMEOUT_S)
        due_s = time.monotonic() - first
        idle_ms = (waited - edited) * 60 / idle_s + (checked - waited) / CHECK_INTERVAL_MINUTES
        return Cost((edited - began) / EDITS, idle_ms, cpu_ms_at_rest(pid) - checked, due_s, memory_mib(pid, peak=True), len(replica.messages))


def scale(options: argparse.Namespace) -> list[Row]:
    rows = []
    for library in options.libraries:
        costs = [measure(library, size, options.idle) for size in SIZES]
        for label, field, digits, target in (
            ("CPU for a `put` (ms)", "put_ms", 1, "20"),
            ("CPU for an idle minute (ms)", "idle_ms", 0, "linear"),
            ("CPU when all are due together (ms)", "due_ms", 0, "linear"),
            ("time for those runs (s)", "due_s", 1, "linear"),
            ("peak memory (MiB)", "memory_mib", 0, ""),
            ("log messages", "messages", 0, "0"),
        ):
            result = " and ".join(f"{getattr(cost, field):.{digits}f}" for cost in costs)
            rows.append((f"{library}, {SIZES[0]} and {SIZES[1]:,} jobs: {label}", result, target))
    return rows


def lock(options: argparse.Namespace) -> list[Row]:
    def requests() -> float:
        lines = agent.http("GET", "/metrics")[2].splitlines()
        counts = [line for line in lines if line.startswith("election_agent_request_duration_seconds_count") and "metrics" not in line]
        return sum(float(line.split()[-1]) for line in counts)

    rows = []
    with Postgres() as database, tempfile.TemporaryDirectory() as directory:
        agent = Agent(pathlib.Path(directory), DRIVER=None, STORE=database.start().url()).start()
        try:
            for library in options.libraries:
                with service(library, agent.url) as replica:
                    replica.try_run()
                    sent, began, times = requests(), cpu_ms(replica.pid), []
                    for _ in range(LOCKS):
                        start = time.monotonic()
                        if replica.try_run() is not True:
                            raise SystemExit(f"try_run has failed in {library}:\n{replica.output}")
                        times.append(1000 * (time.monotonic() - start))
                    cpu = (cpu_ms(replica.pid) - began) / LOCKS
                    rows.append((f"{library}, `try_run`: requests", f"{(requests() - sent) / LOCKS:.2f}", "2"))
                    rows.append((f"{library}, `try_run`: median time and CPU (ms)", f"{statistics.median(times):.1f} and {cpu:.1f}", ""))
        finally:
            agent.stop()
    return rows
