"""The history of a round of the random test of Jobs, and the guarantees that it must show. Times are Unix times in seconds."""
import dataclasses
import datetime
import itertools
import math

from job_chaos_plan import TERM_S

# A lease is renewed after a third of the term, so a shorter interruption cannot end it, even with a retry.
HARMLESS_S = TERM_S / 3
ISOLATING = ("partition", "freeze")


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
class History:
    runs: list = dataclasses.field(default_factory=list)
    faults: list = dataclasses.field(default_factory=list)
    writes: list = dataclasses.field(default_factory=list)
    cancellations: list = dataclasses.field(default_factory=list)
    outputs: list = dataclasses.field(default_factory=list)  # of the commands


def seconds(timestamp):
    return datetime.datetime.fromisoformat(timestamp).timestamp() if timestamp else 0


def is_attempt_of(run, attempt):
    return (attempt.get("host"), seconds(attempt.get("period"))) == (run.process.host, run.at)


def can_end_a_lease(fault):
    return fault.name == "outage" or fault.ended - fault.began > HARMLESS_S  # even a short crash is followed by a hold-off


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
    could_notice = run.obeys and (was_canceled or has_fault((*ISOLATING, "outage"), run.ended))
    return has_died or could_notice or has_fault(ISOLATING, repeat.started) or stalled(run.started, repeat.started) > HARMLESS_S


def repeated_runs(history, stalled):
    """`stalled(begin, end)` returns for how long the machine has kept a process from running, which is like a freeze."""
    for first, second in itertools.combinations([run for run in history.runs if run.completed], 2):
        if (first.job, first.at) == (second.job, second.at):
            if not may_repeat(history, first, second, stalled) and not may_repeat(history, second, first, lambda *_: 0):
                yield f"completed twice: {first}, and on {second.process.host}"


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
    return list(dict.fromkeys([*repeated_runs(history, stalled), *runs_during_a_pause(history), *runs_after_a_cancellation(history, stalled),
                               *doubled_retries(history), *false_successes(history)]))
