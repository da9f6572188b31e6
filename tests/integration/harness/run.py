"""`electctl run` as its users start it, and the processes below it."""
import contextlib
import os
import pathlib
import signal
import subprocess

from harness import clock
from harness.electctl import advance_until_exit
from harness.program import BUILD, SANITIZER, SLOW, Program, exits

ELECTCTL = BUILD / "electctl"
UNAVAILABLE, HELD, ABORTED, ATTEMPTS_USED, MISCONFIGURED, TIMED_OUT = 69, 73, 75, 76, 78, 124


def stat_of(pid):
    """(state, parent) of a process; None when it has ended."""
    try:
        fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except (OSError, IndexError):
        return None
    return None if fields[0] in "ZX" else (fields[0], int(fields[1]))


def children(pid):
    found = []
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for task in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                found += map(int, pathlib.Path(f"/proc/{pid}/task/{task}/children").read_text().split())
    return sorted(filter(is_alive, found))


def keeper_of(pid):
    """The process below electctl that has the command; None: there is none (any more)."""
    def name(child):
        try:
            return pathlib.Path(f"/proc/{child}/comm").read_text()
        except OSError:
            return ""
    return next((child for child in children(pid) if name(child) == "leader-keeper\n"), None)


def is_alive(pid):
    return stat_of(pid) is not None


def environment(server):
    """Where it elects: on a redis-server, or at an agent."""
    is_redis = server.url.startswith("redis:")
    return {**os.environ, **clock.environment(), **({"ELECTCTL_REDIS": server.url} if is_redis else {"ELECTCTL_HOST": server.url.partition("//")[2]})}


def address(server):
    return ("--store" if server.url.startswith("redis:") else "--host", server.url)


def run_once(server, *words, **options):
    """(exit code, both output streams)."""
    done = subprocess.run([ELECTCTL, "run", *map(str, words)], capture_output=True, text=True, timeout=30 * SLOW,
                          env=environment(server), **options)
    return done.returncode, done.stdout + done.stderr


class Run(Program):
    """A candidate with a command. `words` are electctl's options; the command is sh's."""

    name = "electctl run"

    def __init__(self, server, *words, command="echo leads; sleep 1000", election="job", term="3s", **options):
        super().__init__()
        env = {**environment(server), **options.pop("env", {})}
        self.run(ELECTCTL, "run", election, "--term", term, *words, "--", "sh", "-c", command, env=env, **options)

    def says(self, text, seconds=15):
        return self.wait_for(lambda: text in self.output, repr(text), seconds)

    def crash(self):
        """As when its host fails: neither process reacts to the death of the other, so the lease is left to expire."""
        keeper = self.keeper
        self.pause()
        os.kill(keeper, signal.SIGKILL)
        self.kill()

    def ended_within(self, seconds):
        """Advances the test's clock by at most that time, and returns the exit code."""
        advance_until_exit(self.process, seconds)
        return self.ended()

    @property
    def keeper(self):
        return self.wait_for(lambda: keeper_of(self.pid), "a keeper")

    @property
    def command(self):
        """The process id of the command."""
        return self.wait_for(lambda: children(self.keeper), "a command")[0]

    def end(self):
        """Of a test, whatever state it is in: nothing is left."""
        if self.running():
            self.go_on()
            self.signal(signal.SIGTERM)
            if not exits(self.process, 5):
                self.kill()  # its keeper ends the rest
        self.reader.join(20)
        assert not self.reader.is_alive(), f"something of it still runs:\n{self.output}"
        assert not SANITIZER.search(self.output), self.output
