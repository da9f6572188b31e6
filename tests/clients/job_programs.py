"""The programs that test Jobs and the watchdog. A language is tested once its files exist, under the names in FILES.

Both programs read one command per line on stdin. Durations are in milliseconds.

jobs/rules has one command, `times SECONDS SCHEDULE`. It prints the scheduled times at or before, and after, that Unix time, or
`error MESSAGE`. Its words are separated by tabs.

Rules.java declares the library's package, and rules.mjs imports modules from ./node_modules/election-agent-client/dist. Go's program is
GO_RULES instead, a test file of the library, whose TestMain reads the commands if its only argument is `rules`.

jobs/replica uses the public API. Its KEY=VALUE arguments are name, term, exact_name=1, max_runs, error_messages=1, grace (for `lead`),
after_run=fail, after_run=hang (until `open`) and skew, which is added to the library's wall clock. Endpoints and credentials come from the
environment. It logs the library's messages above the debug level, with their fields, as lines that do not start with "{", and registers an
exit handler that fails if the watchdog has to end the process. Its words are separated by spaces, and it prints events as JSON lines,
beginning with `ready`. SIGTERM closes the jobs and the election, and it then exits.

    add JOB ACTION ATTEMPTS TIMEOUT SCHEDULE    0 selects a default: added, or error {message}. Each call prints started {job, at, token,
                                                last_success, attempt, action}, with times in seconds or null. `attempt` can be missing if
                                                the function has no lease. If ACTION returns while the lease is valid, it then prints
                                                completed {job, at}. after_run first prints after_run
    put JOB ACTION ATTEMPTS TIMEOUT SCHEDULE    like `add`
    overdue DURATION                            the overdue_after of later calls of `add` and `put`, or 0 for the default
    remove JOB                                  removed
    trigger JOB TIMEOUT                         in the background: triggered {error, message}. `error` is null, "config", "auth",
                                                "unavailable" or "other". A TIMEOUT of 0 selects the default
    try ACTION TIMEOUT                          call try_run on the election "work" in the background. The work prints trying {token}, and
                                                performs ACTION. Then tried {ran, error, message}, as for `trigger`; `ran` matters only
                                                without an error. After a TIMEOUT other than 0, the caller cancels the call in the
                                                language's usual way, which Python's threads do not have
    close_election                              close the election in the background: election_closed
    supervise                                   supervising
    status                                      status {running, store_reached, jobs: {JOB: {next_time, last_error}}}, with the time in
                                                seconds, and a message or null
    close [TIMEOUT]                             close the jobs in the background: closed
    lead                                        supervise the election "work". Each call prints leading {token}, and waits for steps
    step LIMIT ACTION                           the work prints stepping, and performs ACTION under a watchdog. If that returns, it prints
                                                stepped {valid}
    failures                                    failures {count}: the election's consecutive_failures
    constructed LIMIT ACTION                    like `step`, in the background and on a constructed lease
    skew OFFSET                                 change the option
    stall DURATION                              keep the whole process from running its code, as a long computation can, but without
                                                using the CPU. Only Node.js's other threads continue: resumed
    open                                        end the current and future actions `gate`, `deaf`, `unaware` and `fenced`
    end JOB ENDING                              end the job's current or next action `obeys` or `ignores`

A function named `perform` carries out the actions, and the tests look for it in the stacks. The actions are:

    return, fail, panic     `fail` fails with the message "out of paper". `panic` is the language's most abrupt failure that can be caught
    gate                    wait for `open` or the cancellation, and return normally
    deaf                    wait for `open` in short sleeps, and print canceled when the lease is no longer valid
    read                    read from a socket or FIFO that stays silent, ignoring the cancellation
    block_log               block the library's log handler, and then act like `read`. In Node.js, the handler throws instead
    checkpoint              write a checkpoint, and fail unless that is rejected
    close                   close the jobs, and return
    write                   write the checkpoint "mine" (only for `try`)
    leave                   remove the job "report", add the job "successor" with the action `return` and "@every 1s", and return

Two more actions are only for jobs. Both wait for `open` in short sleeps, and then print completed without checking the lease.

    unaware                 Go and Java add it as a function without a lease, and an interrupt fails it. The others read only last_success
    fenced                  read only the fencing token

The last two are also for jobs, and wait for `end`. With the ending `return`, they print completed. Otherwise they print stopped {job, at}.
`fail` then fails, and `defer` returns a generator, or fails in a language whose jobs cannot return one.

    obeys                   on a cancellation, print stopped and return normally
    ignores                 do not use the lease. Go adds it with Add, Java with addPlain, and asyncio as a coroutine that is not cancelable
"""
import itertools
import json
import pathlib
import subprocess
import time

from harness import sdk
from harness.agent import wait_for
from harness.program import Program
from scenario import go_tests, java_program

HERE = pathlib.Path(__file__).parent / "jobs"
FILES = {"python": "{}.py", "typescript": "{}.mjs", "go": "{}.go", "java": "{}.java"}
GO_RULES = sdk.ROOT / "clients/go/election/main_test.go"
LONG_TERM = 600000  # waiting for it to expire fails the test


def source(program, language):
    if (program, language) == ("rules", "go"):
        return GO_RULES
    return HERE / program / FILES[language].format(program.title() if language == "java" else program)


def languages(program):
    return [language for language in FILES if source(program, language).exists()]


def command(program, language):
    """`language` is a key of FILES, or "asyncio"."""
    if language == "asyncio":
        return [*command(program, "python"), "asyncio=1"]
    if source(program, language) == GO_RULES:
        return [go_tests(), "rules"]
    if language == "java":
        return java_program("Replica" if program == "replica" else "electionagent.client.Rules")
    return list(sdk.program(language, source(program, language)))


class Rules(Program):
    name = "the rules program"

    def __init__(self, language):
        super().__init__()
        self.run(*command("rules", language), stdin=subprocess.PIPE, env=sdk.environment(TZ="Asia/Tokyo"))  # the zone must not matter

    def ask(self, commands):
        """Returns the words of the response to each command."""
        self.log.clear()
        self.write_line("\n".join("\t".join(map(str, words)) for words in commands))
        self.wait_for(lambda: len(self.log) >= len(commands), "the responses", 60)
        return [line.split("\t") for line in self.log]


class Replica(sdk.Adapter):
    name = "the replica"

    def __init__(self, words, endpoints, **options):
        super(sdk.Adapter, self).__init__()
        self.reusable = False
        self.run(*words, *self.begin({"term": LONG_TERM, **options}), stdin=subprocess.PIPE, start_new_session=True,
                 env=sdk.environment(ELECTION_ENDPOINTS=endpoints))

    def expect(self, name):
        self.wait_for(lambda: self.all("ready"), "the program to start", 30)
        return super().expect(name)

    def ask(self, line, event=None):
        self.send(line)
        return self.expect(event or line)

    def add(self, job, schedule, action="return", attempts=0, timeout=0):
        self.ask(f"add {job} {action} {attempts} {timeout} {schedule}", "added")
        return self

    def put(self, job, schedule, action="return", attempts=0, timeout=0):
        self.ask(f"put {job} {action} {attempts} {timeout} {schedule}", "added")
        return self

    def remove(self, job="report"):
        self.ask(f"remove {job}", "removed")
        return self

    def trigger(self, job="report", timeout=0):
        return self.ask(f"trigger {job} {timeout}", "triggered")

    def try_run(self, action="return", timeout=0):
        """Returns whether the work ran, or else the kind of error."""
        tried = self.ask(f"try {action} {timeout}", "tried")
        return tried["error"] or tried["ran"]

    def supervise(self):
        self.ask("supervise", "supervising")
        return self

    def times(self, event, job="report"):
        return [one["at"] for one in self.all(event) if one["job"] == job]

    def hear(self, line):
        """Keeps the scheduled time in `at`, where an adapter's events have the time of their arrival."""
        self.log.append(line)
        if line.startswith("{") and '"event":' in line:  # a private agent logs JSON too
            self.events.append(json.loads(line))

    @property
    def messages(self):
        return [line for line in list(self.log) if not line.startswith("{")]


class Slot:
    """A schedule with one time, `at`, within a test. That time is `seconds` from now or slightly further, and the next follows in hours."""

    def __init__(self, seconds):
        times = itertools.count(int(time.time()) + seconds, 1 if seconds > 0 else -1)
        self.at, self.interval = next((at, n) for at in times for n in range(7200, 80000, 2) if at % n == 0)
        self.schedule = f"@every {self.interval}s"

    def record(self):
        """The record of a job that was registered before `at`. With it, a test does not depend on how fast a replica starts."""
        due_at = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(self.at + self.interval // 2))
        return json.dumps({"job": {"schedule": self.schedule, "due_at": due_at, "runner": "service"}})


def store_checkpoint(agent, job, text, candidate="test"):
    path = f"/election/default/{job}"
    wait_for(lambda: agent.json("POST", path, {"candidate": candidate, "term": 15000})[1].get("elected"), "the lease")
    assert agent.json("PUT", f"/elections/default/{job}/checkpoint", {"leader": candidate, "value": text})[0] == 200
    assert agent.json("DELETE", path, {"leader": candidate})[0] == 200


def checkpoint(agent, job="report"):
    return agent.json("GET", f"/elections/default/{job}/checkpoint")[1].get("value")


def last_attempt(agent, job="report"):
    """Returns the stored result, status, number and host."""
    attempt = json.loads(checkpoint(agent, job) or '{"job": {}}')["job"].get("attempt", {})
    return tuple(attempt.get(member) for member in ("result", "status", "number", "host"))


def start_replica(rig, language, name, endpoints=None, prefix=(), **options):
    """The rig ends the process, and prints its output."""
    rig.programs.append(Replica([*prefix, *command("replica", language)], endpoints or rig.agent.url, name=name, **options))
    return rig.programs[-1]
