#!/usr/bin/env python3
"""Commands of `electctl run` that are driven from one candidate to the next, and never run twice at once.

    failovers.py [--failovers 1000] [--seed N]

Several elections on one redis-server, with three candidates each; the way of each to the server is a link of its own. Whoever leads has
its processes killed or stopped, its link cut, or hangs, until another candidate's command starts. Each command is a pipeline that ignores
SIGTERM and holds a lock as long as any of it lives: who finds it taken says so. The last line is `N passed, N failed, N skipped`, in
failovers.
"""
import argparse
import collections
import ctypes
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "integration"), str(HERE)]
from harness import history  # noqa: E402
from harness.program import BUILD, SANITIZER, SLOW, wait_for  # noqa: E402
from harness.redis import Server  # noqa: E402
from harness.run import children, keeper_of  # noqa: E402
from harness.stalls import Stalls, now  # noqa: E402
from run import Links  # noqa: E402

ELECTIONS = 12
CANDIDATES = 3
TERM_MS = 600 * SLOW
LINGER_S = 1  # the leader keeps its lease this long for processes that its command left behind
COMMAND = """exec 9>>lock; flock -n 9 || echo "$ELECTION_TOKEN: the one before still lives" >>wrong
trap '' TERM; echo "$ELECTION_TOKEN $ELECTION_CANDIDATE" >>starts; sleep 1000 | sleep 1000"""
PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH, WALL = 0x4206, 0x4207, 17, 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]


class Hang:
    """A process that stands still without anybody being told: what waits for a disk looks like that."""

    def __init__(self, pid):
        self.threads = []
        for thread in map(int, os.listdir(f"/proc/{pid}/task")):
            if LIBC.ptrace(PTRACE_SEIZE, thread, None, None) == 0 and LIBC.ptrace(PTRACE_INTERRUPT, thread, None, None) == 0:
                os.waitpid(thread, WALL)
                self.threads.append(thread)

    def end(self):
        for thread in self.threads:
            LIBC.ptrace(PTRACE_DETACH, thread, None, None)


class Candidate:
    def __init__(self, election, number, link, port):
        self.election, self.number, self.link = election, number, link
        term_ms = election.stage.term_ms
        self.command = [BUILD / "electctl", "run", election.name, "--restart", f"--term={term_ms}ms", f"--kill-after={term_ms // 6}ms",
                        f"--redis=redis://127.0.0.1:{port}", "--", "sh", "-c", COMMAND]
        self.lives = 0
        self.process = None

    def start(self):
        self.lives += 1
        name = f"--candidate=c{self.number}.{self.lives}"
        with open(self.election.directory / "log", "ab") as log:
            self.process = subprocess.Popen([*self.command[:3], name, *self.command[3:]], cwd=self.election.directory, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log)
        return self

    @property
    def keeper(self):
        return keeper_of(self.process.pid)


class Election(threading.Thread):
    """Its thread does the harm: only that may let go again what it has made hang."""

    def __init__(self, stage, number):
        super().__init__(daemon=True)
        self.stage, self.name = stage, f"e{number}"
        self.directory = stage.directory / self.name
        self.directory.mkdir()
        self.candidates = [Candidate(self, i, number * CANDIDATES + i, stage.links.ports[number * CANDIDATES + i][0]) for i in range(CANDIDATES)]
        self.failovers = collections.Counter()
        self.waits = []  # (leadership ended, next command started)
        self.failure = None

    def starts(self):
        try:
            return (self.directory / "starts").read_text().split("\n")[:-1]
        except FileNotFoundError:
            return []

    def wrong(self):
        try:
            return (self.directory / "wrong").read_text().split("\n")[:-1]
        except FileNotFoundError:
            return []

    # Each does its harm, and returns what ends it.

    def kill_front(self, leader):
        leader.process.kill()

    def kill_keeper(self, leader):
        os.kill(leader.keeper, signal.SIGKILL)

    def kill_both(self, leader):
        keeper = leader.keeper
        leader.process.kill()
        os.kill(keeper, signal.SIGKILL)

    def kill_command(self, leader):
        os.kill(children(leader.keeper)[0], signal.SIGKILL)

    def stop_command_and_kill_front(self, leader):
        os.killpg(children(leader.keeper)[0], signal.SIGSTOP)
        leader.process.kill()

    def cut(self, leader):
        self.stage.cut(leader.link, True)
        return lambda: self.stage.cut(leader.link, False)

    def stop_front_and_cut(self, leader):
        leader.process.send_signal(signal.SIGSTOP)
        mend = self.cut(leader)
        return lambda: (mend(), leader.process.send_signal(signal.SIGCONT))

    def hang_keeper(self, leader):
        return Hang(leader.keeper).end

    def hang_front_and_cut(self, leader):
        hang, mend = Hang(leader.process.pid), self.cut(leader)
        return lambda: (mend(), hang.end())

    FAULTS = (kill_front, kill_keeper, kill_both, kill_command, stop_command_and_kill_front, cut, stop_front_and_cut, hang_keeper, hang_front_and_cut)

    def fail_over(self):
        seen = len(self.starts())
        name = self.starts()[-1].split()[1]
        leader = self.candidates[int(name[1:].split(".")[0])]
        fault = self.stage.next_fault()
        began = now()
        try:
            mend = fault(self, leader)
        except (ProcessLookupError, IndexError, TypeError, FileNotFoundError):
            mend = None  # it has ended by itself meanwhile: the machine was too busy for its term
        wait_for(lambda: len(self.starts()) > seen, f"another command of {self.name} after {fault.__name__}", 30)
        self.waits.append((min(now(), began + (LINGER_S if fault is Election.kill_command else 0)), now()))
        self.failovers[fault.__name__] += 1
        if mend:
            mend()
        for candidate in self.candidates:
            if candidate.process.poll() is not None:
                candidate.start()

    def run(self):
        try:
            for candidate in self.candidates:
                candidate.start()
            wait_for(self.starts, f"a command of {self.name}", 30)
            while self.stage.wants_more() and not self.wrong():
                self.fail_over()
        except Exception as error:  # told by the main thread
            self.failure = error

    def stop(self):
        for candidate in self.candidates:
            if candidate.process is not None and candidate.process.poll() is None:
                candidate.process.send_signal(signal.SIGCONT)
                candidate.process.kill()  # the keeper ends the rest
                candidate.process.wait()


class Stage:
    def __init__(self, directory, failovers, seed, elections=ELECTIONS, term_ms=TERM_MS):
        self.directory, self.seed, self.left, self.term_ms = pathlib.Path(directory), seed, failovers, term_ms
        self.lock = threading.Lock()
        self.chance, self.faults = random.Random(seed), []
        self.server = Server(self.directory / "redis").start()
        self.links = Links([self.server.port], elections * CANDIDATES)
        self.elections = [Election(self, number) for number in range(elections)]
        self.stalls = Stalls(self.pids)

    def pids(self):
        candidates = {f"candidate {c.link}": c.process.pid for election in self.elections for c in election.candidates if c.process}
        return {"server": self.server.process.pid, "links": self.links.process.pid, **candidates}

    def wants_more(self):
        with self.lock:
            self.left -= 1
            return self.left >= 0

    def next_fault(self):
        """Each kind once, in a new order each time, so that a short run has all of them."""
        with self.lock:
            self.faults = self.faults or self.chance.sample(Election.FAULTS, len(Election.FAULTS))
            return self.faults.pop()

    def cut(self, link, on):
        with self.lock:
            for way in (0, 1):
                self.links.tell([link, 0], "hold", way=way, on=on)

    def play(self):
        """(failovers by their cause, their waits, what went wrong)."""
        try:
            self.stalls.start()
            for election in self.elections:
                election.start()
            for election in self.elections:
                election.join()
        finally:
            self.stalls.stop()
            for election in self.elections:
                election.stop()
            self.links.process.kill()  # it may have much to forward, which nobody waits for
            self.links.stop()
            self.server.stop()
        wrong = [f"{e.name}: {words}" for e in self.elections for words in e.wrong()] + [str(e.failure) for e in self.elections if e.failure]
        for election in self.elections:
            said = (election.directory / "log").read_text(errors="replace")
            wrong += [f"{election.name}: {said[-4000:]}"] if SANITIZER.search(said) else []
            for began, ended in election.waits:
                wrong += history.liveness({election.name: []}, began, ended, self.term_ms / 1000, stalled=self.stalls.between)
        waits = sorted(ended - began for election in self.elections for began, ended in election.waits)
        return sum((e.failovers for e in self.elections), collections.Counter()), waits, wrong


def play(failovers, seed, elections=ELECTIONS, term_ms=TERM_MS):
    with tempfile.TemporaryDirectory(prefix="failovers-") as directory:
        return Stage(directory, failovers, seed, elections, term_ms).play()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--failovers", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 20))
    options = parser.parse_args()
    began = time.monotonic()
    causes, waits, wrong = play(options.failovers, options.seed)
    print(f"seed {options.seed}: {len(waits)} failovers in {time.monotonic() - began:.0f} s, the next command after {waits[len(waits) // 2]:.2f} s "
          f"(p50), {waits[-1]:.2f} s (longest), terms of {TERM_MS / 1000} s: " + ", ".join(f"{n} {cause}" for cause, n in causes.most_common()))
    print("\n".join(wrong))
    print(f"{len(waits)} passed, {len(wrong)} failed, 0 skipped")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
