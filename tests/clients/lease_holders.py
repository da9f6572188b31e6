"""Replicas that hold a lease in each way that their client offers, for test_lease_endings.py.

Each holder has an election of its own, and work that never finishes. It prints `MICROSECONDS EVENT HOLDER`:

    start       the work has started. A library's work then writes a checkpoint every second, unless it is a job
    over        the work has caught its cancellation
    saved       it has then written a last checkpoint
    stopped     it has stopped, which it does once a file with the holder's name exists. Under `supervise`, on_stop waits for the file
    returned    `run` has ended

The programs in holders/ take their options from the environment. The command `close` closes everything, cancels the job, and prints
`closed all`. `cancel` cancels `run` in the runtime's own way, or all tasks in asyncio.
"""
import dataclasses
import os
import pathlib
import re
import signal
import subprocess
import time

from harness import sdk
from harness.program import BUILD, Program
from job_programs import FILES

LIBRARIES = (*sdk.LANGUAGES, "asyncio")
C_CLIENTS = ("c", "c_direct")  # libelection and `electctl run`, through agents or on the store
COMMAND = """
report() { echo "$(date +%s%6N) $1 $ELECTION_NAME"; }
trap 'trap "" TERM INT; report over; until [ -e $ELECTION_NAME ]; do sleep 0.1; done; report stopped; exit 0' TERM INT
report start
read line
"""


def holders_of(client: str) -> tuple[str, ...]:
    return ("libelection", "command", "job") if client in C_CLIENTS else ("run", "supervise", "if_leader", "shard", "job")


def election_of(holder: str) -> str:
    return "shard.0-of-1" if holder == "shard" else holder


@dataclasses.dataclass(frozen=True)
class Options:
    name: str
    endpoints: str
    schedule: str
    term_ms: int
    priority: int = 2
    exact_name: bool = False
    failing_logger: bool = False


class Replica:
    """One process of a library, or one process for each holder in C."""

    def __init__(self, client: str, directory: pathlib.Path, options: Options) -> None:
        self.client, self.directory, self.options = client, directory, options
        self.programs: dict[str, Program] = {}
        self.is_ending = self.is_closing = False
        self.killed: tuple[str, ...] = ()  # the holders whose work has ended with its process
        if client in C_CLIENTS:
            self.start_c_clients()
        else:
            self.start_library()

    def spawn(self, key: str, *command: object, **variables: object) -> None:
        program = self.programs[key] = Program()
        program.name = f"{key} of replica {self.options.name}"
        program.run(*command, cwd=self.directory, env=sdk.environment(**variables), stdin=subprocess.PIPE, start_new_session=True)

    def start_library(self) -> None:
        options, language = self.options, "python" if self.client == "asyncio" else self.client
        source = pathlib.Path(__file__).parent / "holders" / FILES[language].format("Holders" if language == "java" else "holders")
        self.spawn("library", *sdk.program(language, source), self.client, ELECTION_ENDPOINTS=options.endpoints, NAME=options.name,
                   SCHEDULE=options.schedule, TERM_MS=options.term_ms, PRIORITY=options.priority, EXACT_NAME=options.exact_name or "",
                   FAILING_LOGGER=options.failing_logger or "")

    def start_c_clients(self) -> None:
        options, is_direct = self.options, self.client == "c_direct"
        prefix = ["sh", "-c", 'exec "$@" 2>/dev/full', "sh"] if options.failing_logger else []
        self.spawn("libelection", *prefix, BUILD / "tests/unit/client/election_rig", options.endpoints, "libelection", options.name,
                   f"store={options.endpoints}" if is_direct else "by=agent", f"ttl={options.term_ms}", f"drift={options.term_ms // 4}",
                   f"priority={options.priority}", "close=600000", "start_gate=libelection", "stderr=1",
                   *["prefix=ela", "layout=2"] * is_direct)  # the agent's keys
        # The command is killed after a third of its term, so that term is longer.
        run = [*prefix, BUILD / "electctl", "run", "--store" if is_direct else "--host", options.endpoints, "--restart", "--verbose",
               f"--term={3 * options.term_ms}ms", f"--kill-after={options.term_ms}ms"]
        self.spawn("command", *run, f"--priority={options.priority}", "command", "--", "sh", "-c", COMMAND)
        self.spawn("job", *run, "--schedule", options.schedule, "job", "--", "sh", "-c", COMMAND, TZ="UTC")

    def times(self, event: str, holder: str) -> list[int]:
        """Times are comparable only within one holder. libelection prints a fencing token in place of the holder."""
        output = (self.programs.get(holder) or self.programs["library"]).output
        return [int(at) for at in re.findall(rf"^(\d+) {event} (?:{holder}$|\d)", output, re.M)]

    def signal(self, number: int) -> None:
        """Includes the supervisor of electctl, which is its child."""
        for program in self.programs.values():
            for pid in program.pid, *pathlib.Path(f"/proc/{program.pid}/task/{program.pid}/children").read_text().split():
                os.kill(int(pid), number)

    def kill(self) -> None:
        """The supervisor of electctl survives, and stops the command."""
        self.killed = ("libelection",) if self.client in C_CLIENTS else holders_of(self.client)
        for program in self.programs.values():
            program.signal(signal.SIGKILL)

    def cancel(self) -> None:
        self.is_ending = True
        if self.client in C_CLIENTS:
            self.programs["command"].signal(signal.SIGINT)
            self.programs["job"].signal(signal.SIGINT)
        else:
            self.programs["library"].write_line("cancel")

    def close(self) -> None:
        if not self.is_closing:
            self.is_ending = self.is_closing = True
            for key, program in self.programs.items():
                if key in ("command", "job"):
                    program.signal(signal.SIGTERM)
                else:
                    program.write_line("close" if key == "library" else "close\nquit")

    def has_closed(self) -> bool:
        if self.client in C_CLIENTS:
            return not any(program.reader.is_alive() for program in self.programs.values())
        return bool(self.times("closed", "all") and self.times("returned", "run"))


def daily_since_a_minute() -> str:
    return time.strftime("%M %H * * *", time.gmtime(time.time() - 60))
