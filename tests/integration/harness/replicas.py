"""Replicas of a web service, each under `election-agent exec`.

The services in tests/clients/services listen on PORT, and respond with the leader's fencing token as their agent reports it, or 0. They
campaign for the election "scheduler" and join the group "tenants" of three shards, with a term of TERM_MS. For each lease, they print

    work NAME TOKEN PID NANOSECONDS

every 100 ms. NAME is "scheduler" or a shard's number. The time is CLOCK_MONOTONIC, read before the check that the lease is valid, so a
process that was descheduled before it printed does not look like a second leader.

The group's fail_back_delay is long, so a shard moves only when its owner stops. An agent that was killed in the middle of a grant could
otherwise leave that shard vacant for a term.
"""
import collections
import contextlib
import http.client
import os
import pathlib
import re
import signal
import time

from harness import sdk
from harness.agent import BUILD, free_port, wait_for
from harness.program import NotYet, Program

SOURCES = {"python": "service.py", "typescript": "service.mjs", "go": "service.go", "java": "Service.java"}
LEASES = ("scheduler", "0", "1", "2")
STARTUP_S = 30

Tick = collections.namedtuple("Tick", "at name token pid replica")


def service(language):
    return sdk.program(language, sdk.ROOT / "tests/clients/services" / SOURCES[language])


class Replica(Program):
    """`log` has the command's output, and `agent_log` has the output of its agent and supervisor."""

    name = "the replica"

    def __init__(self, log_file, prefix, command, **variables):
        super().__init__()
        self.log_file, self.port, self.ticks = log_file, free_port(), []
        self.started = time.monotonic()
        with open(log_file, "a") as errors:
            self.run(*prefix, "sh", "-c", 'exec "$@" 2>&1', "sh", *command, cwd=log_file.parent, stderr=errors, start_new_session=True,
                     env=sdk.environment(PORT=self.port, **variables))

    def hear(self, line):
        if match := re.search(r"work (\w+) (\d+) (\d+) (\d+)$", line):
            self.ticks.append(Tick(int(match[4]) / 1e9, match[1], int(match[2]), int(match[3]), self))
        else:
            super().hear(line)

    @property
    def agent_log(self):
        """Omits leader changes, and the stalls that a busy machine causes."""
        return "".join(line for line in self.log_file.read_text().splitlines(keepends=True) if not re.search("event loop stalled|leader changed", line))

    def get(self):
        """Returns the body of the service's response."""
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
                connection.request("GET", "/")
                return connection.getresponse().read().decode()
        except (OSError, http.client.HTTPException) as error:
            return NotYet(error)

    def serves(self):
        self.wait_for(self.get, "the service to respond", STARTUP_S)
        return self

    def helpers(self):
        """Returns the parent's ID by process ID for the supervisor and the agent. They are detached, but only they write to the log file."""
        found = {}
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/fd/2") == str(self.log_file) and int(pid) != self.pid:
                    found[int(pid)] = int(pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
        return found

    def agent_pid(self):
        helpers = self.helpers()
        return next((pid for pid, parent in helpers.items() if parent in helpers), None)

    def has_exited(self):
        status = self.ended(60)
        wait_for(lambda: not self.helpers(), "the agent and its supervisor to exit", STARTUP_S)
        return status

    def shut_down(self):
        """Signals every process, as systemd does with a control group."""
        for pid in self.helpers():
            os.kill(pid, signal.SIGTERM)
        self.signal(signal.SIGTERM)
        assert self.has_exited() in (0, 128 + signal.SIGTERM), self.output  # the JVM reports the signal


class Replicas(contextlib.AbstractContextManager):
    """With `store`, each replica has a private agent. Without it, the variables must name a shared one."""

    def __init__(self, directory, command, store=None, **variables):
        self.directory, self.command, self.variables = directory.resolve(), command, variables
        self.prefix = [BUILD / "election-agent", "exec", f"--store={store}", "--"] if store else []
        self.all = []

    def __exit__(self, error, *_):
        for replica in self.all:
            if replica.running() or replica.reader.is_alive():  # an orphan stays in its launcher's process group
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(replica.pid, signal.SIGKILL)
            while helpers := replica.helpers():
                for pid in helpers:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
            replica.ended()
            if error:
                print(f"replica {replica.pid}:\n{replica.output[-1500:]}its agent:\n{replica.agent_log[-1500:]}")

    @property
    def running(self):
        return [replica for replica in self.all if replica.running()]

    def add(self, term_s=15):
        log_file = self.directory / f"agent-{len(self.all)}.log"
        self.all.append(Replica(log_file, self.prefix, self.command, REPLICA=len(self.all), TERM_MS=term_s * 1000, **self.variables))
        return self.all[-1]

    def ticks(self, name, after=0):
        return sorted((tick for replica in self.all for tick in list(replica.ticks) if tick.name == name and tick.at > after), key=lambda tick: tick.at)

    def next_tick(self, name="scheduler", after=None):
        """Waits for work that is later than `after`, or than this call."""
        after = after or time.monotonic()
        return wait_for(lambda: self.ticks(name, after), f"a replica to work on {name!r}", STARTUP_S)[0]

    def all_work_runs(self):
        """Returns the scheduler's tick."""
        now = time.monotonic()
        return [self.next_tick(name, now) for name in LEASES][0]

    def overlaps(self):
        """Returns the pairs of consecutive ticks in which a former leader worked again, or two processes used one token."""
        return [(first, second) for ticks in map(self.ticks, LEASES) for first, second in zip(ticks, ticks[1:])
                if second.token < first.token or (second.token == first.token and second.pid != first.pid)]
