"""The history of a round of the random test of Jobs, and the guarantees that it must show. Times are Unix times in seconds."""
import dataclasses
import datetime
import itertools
import math
from collections.abc import Callable, Iterator

from job_chaos_plan import TERM_S

# A lease is renewed after a third of the term, so a shorter interruption cannot end it, even with a retry.
HARMLESS_S = TERM_S / 3
# The faults that can cost one replica its lease, by setup. Under `exec`, a partition separates its agent from the store.
ISOLATING = {"shared": ("partition", "freeze", "stall"), "exec": ("partition",)}
REPORT_DELAY_S = 0.25  # the events of two processes can arrive out of order by this much


@dataclasses.dataclass(eq=False)
class Process:
    host: str
    ended: float = math.inf
    could_store: bool = True  # false if it was killed, or has reported that the store was unavailable until its exit


@dataclasses.dataclass
class Run:
    process: Process
    job: str
    at: int
    obeys: bool
    started: float
    ended: float = math.inf
    completed: bool = False
    hangs: bool = False

    def __str__(self):
        return f"{self.job} for {self.at} on {self.process.host}"


@dataclasses.dataclass
class Fault:
    name: str
    process: Process | None
    began: float
    ended: float = math.inf


@dataclasses.dataclass
class Write:
    """A request to store a job's record. `fields` is the record's member `job`."""
    sent: float
    writer: str  # a host, or "electctl"
    job: str
    fields: dict
    accepted: bool
    cancels: bool = False  # the request was the handover of `pause --cancel` instead

    @property
    def attempt(self):
        return self.fields.get("attempt", {})


@dataclasses.dataclass
class Absence:
    """From the return of a process's `remove` until the test sends it the job again."""
    process: Process
    job: str
    began: float = math.inf
    ended: float = math.inf


@dataclasses.dataclass
class History:
    runs: list = dataclasses.field(default_factory=list)
    faults: list = dataclasses.field(default_factory=list)
    writes: list = dataclasses.field(default_factory=list)
    cancellations: list = dataclasses.field(default_factory=list)
    outputs: list = dataclasses.field(default_factory=list)  # of the commands
    setup: str = "shared"
    absences: list = dataclasses.field(default_factory=list)


def seconds(timestamp):
    return datetime.datetime.fromisoformat(timestamp).timestamp() if timestamp else 0


def is_attempt_of(run, attempt):
    return (attempt.get("host"), seconds(attempt.get("period"))) == (run.process.host, run.at)


def can_end_a_lease(fault):
    return fault.name == "outage" or fault.ended - fault.began > HARMLESS_S  # even a short crash is followed by a hold-off


def machine_delay(history: History, stalled: Callable[[float, float], float], begin: float, end: float) -> float:
    """An agent renews continually, so its delays add up only within a term."""
    if history.setup == "shared":
        return stalled(begin, end)
    return max(stalled(begin + n, min(begin + n + TERM_S, end)) for n in range(max(1, math.ceil(end - begin))))


def may_repeat(history, run, repeat, stalled):
    """Whether a documented limit allows `repeat` to start although `run` completes."""
    def has_fault(names, until):
        # A process can be frozen after it has stored its attempt, and before it reports the start.
        return any(fault.name in names and fault.process in (None, run.process) and can_end_a_lease(fault)
                   and fault.began < until and fault.ended > run.started - HARMLESS_S for fault in history.faults)

    if any(write.accepted and write.job == run.job and write.attempt.get("result") == "succeeded" and is_attempt_of(run, write.attempt)
           and write.sent < repeat.started - HARMLESS_S for write in history.writes):
        return False
    has_died = not run.process.could_store and run.process.ended < repeat.started
    was_canceled = any(one.job == run.job and run.started - HARMLESS_S < one.sent < run.ended for one in history.cancellations)
    isolating = ISOLATING[history.setup]
    could_notice = run.obeys and (was_canceled or has_fault((*isolating, "outage"), run.ended))
    return has_died or could_notice or has_fault(isolating, repeat.started) or machine_delay(history, stalled, run.started, repeat.started) > HARMLESS_S


def repeated_runs(history, stalled):
    """`stalled(begin, end)` returns for how long the machine has kept a process from running. Under `exec`, it omits the replicas."""
    for first, second in itertools.combinations([run for run in history.runs if run.completed], 2):
        if (first.job, first.at) == (second.job, second.at):
            if not may_repeat(history, first, second, stalled) and not may_repeat(history, second, first, lambda *_: 0):
                yield f"completed twice: {first}, and on {second.process.host}"


def stored_start(history: History, run: Run) -> float:
    """A stalled process reports its start long after it has stored the attempt."""
    return max((write.sent for write in history.writes if write.job == run.job and write.attempt.get("result") == "running"
                and is_attempt_of(run, write.attempt) and write.sent <= run.started), default=run.started)


def runs_beside_a_living_runner(history: History, stalled: Callable[[float, float], float]) -> Iterator[str]:
    """Under `exec`, a run keeps its job while its process is alive and its agent reaches the store. No job of a round has a timeout."""
    def may_lose_its_job(run: Run, begin: float, end: float) -> bool:
        is_partitioned = any(fault.name in ISOLATING["exec"] and fault.process is run.process and can_end_a_lease(fault)
                             and fault.began < end and fault.ended > begin - HARMLESS_S for fault in history.faults)
        is_canceled = any(one.job == run.job and begin - HARMLESS_S < one.sent < end for one in history.cancellations)
        return is_partitioned or is_canceled or machine_delay(history, stalled, begin, end) > HARMLESS_S

    if history.setup != "exec":
        return
    starts = sorted(((stored_start(history, run), run) for run in history.runs), key=lambda pair: pair[0])
    for (begin, first), (_, second) in itertools.combinations(starts, 2):
        overlap = min(first.ended, first.process.ended) - second.started
        if first.job == second.job and overlap > REPORT_DELAY_S and not may_lose_its_job(first, begin, second.started):
            yield f"started beside a living runner: {second}, during {first}"


def may_be_blocked(history, job, attempt, holder, processes, max_runs):
    """Whether hung functions explain that the job does not run. `holder` is the host that has its lease, and `processes` are the live ones."""
    def is_occupied(process):
        own = [run for run in hung if run.process is process]
        return len(own) >= (max_runs or math.inf) or any(run.job == job for run in own)  # a function never overlaps itself in one process

    hung = [run for run in history.runs if run.hangs and run.ended == run.process.ended == math.inf]
    is_current = attempt.get("result") == "running" and any(run.job == job and run.process.host == holder and is_attempt_of(run, attempt) for run in hung)
    return is_current or all(map(is_occupied, processes))


def runs_during_a_pause(history):
    """A later command replaces the pause."""
    accepted = [write for write in history.writes if write.accepted]
    commands = [write for write in history.writes if write.writer == "electctl"]
    for write in accepted:
        if write.writer != "electctl" and write.attempt.get("result") == "running":
            started = seconds(write.attempt["started_at"])
            last = max((one for one in commands if one.job == write.job and one.sent < started), key=lambda one: one.sent, default=None)
            if last and last.accepted and started < seconds(last.fields.get("paused_until")):
                yield f"started during a pause: {write.job} on {write.attempt['host']} at {write.attempt['started_at']}"


def runs_after_a_cancellation(history, stalled):
    """The next write to the record must be the pause, unless an outage or the machine has kept the command from it."""
    for one in history.cancellations:
        write = min((each for each in history.writes if each.job == one.job and each.accepted and each.sent > one.sent),
                    key=lambda each: each.sent, default=None)
        if write and write.writer != "electctl" and write.attempt.get("result") == "running" and stalled(one.sent, write.sent) <= HARMLESS_S:
            if not any(fault.name == "outage" and fault.began < write.sent and fault.ended > one.sent for fault in history.faults):
                yield f"started after a cancellation: {write.job} on {write.attempt['host']} at {write.attempt['started_at']}"


def runs_after_a_removal(history: History) -> Iterator[str]:
    for write, absence in itertools.product(history.writes, history.absences):
        is_own = (write.job, write.attempt.get("host")) == (absence.job, absence.process.host)
        if is_own and absence.began < seconds(write.attempt["started_at"]) < min(absence.ended, absence.process.ended):
            yield f"started after its removal: {write.job} on {absence.process.host} at {write.attempt['started_at']}"


def doubled_retries(history):
    for output in history.outputs:
        if "following the retry" in output and "starting an additional run" in output:
            yield f"a retry by hand has added a run: {output}"


def false_successes(history):
    for write in history.writes:
        if write.attempt.get("result") == "succeeded" and write.writer != "electctl":
            if not any(run.completed and run.job == write.job and is_attempt_of(run, write.attempt) for run in history.runs):
                yield f"succeeded without completing: {write.job} for {write.attempt['period']} on {write.attempt['host']}"


def violations(history, stalled):
    """The round itself checks that each job runs again, because it must wait for that."""
    return list(dict.fromkeys([*repeated_runs(history, stalled), *runs_beside_a_living_runner(history, stalled), *runs_during_a_pause(history),
                               *runs_after_a_cancellation(history, stalled), *runs_after_a_removal(history), *doubled_retries(history),
                               *false_successes(history)]))
