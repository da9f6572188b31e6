"""A service whose tenants edit their schedules, under `exec` on PostgreSQL, while its replicas are killed."""
import collections
import contextlib
import dataclasses
import itertools
import math
import os
import random
import signal
import threading
import time

import pytest

import job_programs
from harness.agent import BUILD, wait_for
from harness.postgres import Postgres
from harness.program import SEED
from job_chaos_agents import PrivateAgent
from job_scenario import LANGUAGES

TENANTS, EDITS, KILL_INTERVAL = 300, 60, 8
TERM_S, RUN_S = 5, 1.5
# A later time replaces a run that is still owed, so a job's times leave room for a takeover.
MIN_GAP_S = 30
INTERVALS_S = range(MIN_GAP_S, 2 * MIN_GAP_S)


@dataclasses.dataclass
class Row:
    """One replica's copy of a schedule."""
    interval: int
    sent: float
    applied: float = math.inf
    replaced: float = math.inf  # when its successor was sent


class Tenants(job_programs.Replica):
    def __init__(self, language, name, url, table):
        self.rows, self.unconfirmed, self.lock = collections.defaultdict(list), collections.deque(), threading.Lock()
        self.began = self.killed = math.inf
        self.completions = []  # the job, its scheduled time and the time of the report
        self.agent = PrivateAgent(url, "")
        command = [BUILD / "election-agent", "exec", f"--store={url}", "--", "env", f"MARKER={self.agent.marker}", *job_programs.command("replica", language)]
        super().__init__(command, "unused", name=name, term=TERM_S * 1000)
        for job, interval in table.items():
            self.apply(job, interval)
        self.send("supervise")

    def send(self, command):
        with self.lock, contextlib.suppress(OSError):  # it may have been killed
            os.write(self.process.stdin.fileno(), f"{command}\n".encode())

    def apply(self, job, interval):
        row = Row(interval, time.time())
        for previous in self.rows[job][-1:]:
            previous.replaced = row.sent
        self.rows[job].append(row)
        self.unconfirmed.append(row)
        self.send(f"put {job} ignores 0 0 @every {interval}s")

    def hear(self, line):
        count = len(self.events)
        super().hear(line)
        for event in self.events[count:]:
            if event["event"] == "added":
                self.unconfirmed.popleft().applied = time.time()
            elif event["event"] == "supervising":
                self.began = time.time()
            elif event["event"] == "started":
                threading.Timer(RUN_S, self.send, [f"end {event['job']} return"]).start()
            elif event["event"] == "completed":
                self.completions.append((event["job"], int(event["at"]), time.time()))

    def had(self, job, at):
        return any(at % row.interval == 0 and row.applied < at < row.replaced for row in self.rows[job])

    def may_have_had(self, job, at):
        rows = self.rows[job]
        ends = [row.applied for row in rows[1:]] + [math.inf]
        return any(at % row.interval == 0 and row.sent < at < min(end, self.killed) for row, end in zip(rows, ends))

    def crash(self):
        """Kills its agent too, as the loss of a container does."""
        os.killpg(self.pid, signal.SIGKILL)
        self.killed = time.time()
        with contextlib.suppress(ProcessLookupError):
            self.agent.crash()


def choose_edit(rng, table, edited):
    """Prefers a job whose time is about now, because that is when an edit can lose a run."""
    now = int(time.time())
    jobs = [job for job in table if job not in edited]
    job = rng.choice([job for job in jobs if now % table[job] in (0, table[job] - 1)] or jobs)
    last = (now + 2) // table[job] * table[job]
    return job, rng.choice([n for n in range(MIN_GAP_S, 1000) if n != table[job] and (now // n + 1) * n >= last + MIN_GAP_S][:10])


@pytest.mark.timed
@pytest.mark.thorough
def test_every_time_that_all_living_replicas_had_runs_once(bare_rig):
    rng, replicas, languages = random.Random(SEED), bare_rig.programs, itertools.cycle([*LANGUAGES, "asyncio"])
    table, edited = {f"tenant-{n}": rng.choice(INTERVALS_S) for n in range(TENANTS)}, set()
    for language in LANGUAGES:
        job_programs.command("replica", language)  # builds it

    def living(at=None):
        return [one for one in replicas if (one.began < at < one.killed if at else one.killed == math.inf)]

    def launch():
        replicas.append(Tenants(next(languages), f"host-{len(replicas)}", database.url(), table))

    def missing():
        time.sleep(0.5)
        return owed - {(job, at) for one in replicas for job, at, _ in list(one.completions)}

    with Postgres() as database:
        database.start()
        for _ in range(3):
            launch()
        wait_for(lambda: all(one.began < math.inf for one in replicas), "the replicas", 60)
        began = int(time.time()) + 1
        for second in range(EDITS):
            time.sleep(max(0, began + second + rng.uniform(0, 0.3) - time.time()))
            job, table[job] = edit = choose_edit(rng, table, edited)
            edited.add(job)
            for replica in living():
                replica.apply(*edit)
            if second % KILL_INTERVAL == KILL_INTERVAL - 1:
                max(living(time.time()), key=lambda one: len(one.all("started")) - len(one.completions)).crash()
                launch()
        times = itertools.product(table, range(began, began + EDITS))
        owed = {(job, at) for job, at in times if living(at) and all(one.had(job, at) for one in living(at))}
        with contextlib.suppress(AssertionError):
            wait_for(lambda: not missing(), "the runs", 2 * MIN_GAP_S)
        assert not missing() and len(owed) > TENANTS
        for replica in living():
            replica.crash()

    runs = collections.defaultdict(list)
    for replica in replicas:
        for job, at, reported in replica.completions:
            runs[job, at].append((reported, replica.killed))
    assert [run for run in runs if not any(one.may_have_had(*run) for one in replicas)] == []
    # Only a process that is killed before it can store its success leaves a completed run to be repeated.
    assert [run for run, each in runs.items() if any(killed - reported > TERM_S for reported, killed in sorted(each)[:-1])] == []
    assert any(run.get("attempt", 1) > 1 for one in replicas for run in one.all("started")), "no kill has hit a run"
