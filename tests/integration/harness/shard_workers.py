"""Members of a shard group in every language, and the history of their work.

A worker (tests/clients/shard_workers) reads commands on stdin and prints events as JSON lines, each with its CLOCK_MONOTONIC time as `at`.
Every command ends with the event `reply`, which has `error` (config, auth or other) and `message` if the command failed.

    start KEY=VALUE...      create Shards and call run or supervise (`mode`). Durations are in milliseconds
    close                   close them
    supervise               call supervise() on them again, without work
    state                   held(), and status() as running, leading, contact and last_error
    failures                status().consecutive_failures as count
    threads                 the library's threads; goroutines in Go, timers and sockets in TypeScript
    owner SHARD             name, token and metadata, or nothing
    fail|return SHARD       make the work of the shard fail or return, once
    hang|release SHARD      make the work ignore its cancellation, or react to it again
    block, unblock          stop and continue the event loop (asyncio only)

The work prints `working` {shard, token, valid, remaining} every `tick`, and `stopped` {shard, token, reason} at its end. on_stop prints
`on_stop` {shard}, and the end of run prints `finished`.
"""
import collections
import json
import queue
import subprocess
import threading
import time

from harness import history, sdk
from harness.program import PATIENCE, Program, wait_for

SOURCES = {"go": "worker.go", "python": "worker.py", "asyncio": "worker.py", "typescript": "worker.mjs", "java": "ShardWorker.java"}
VARIANTS = list(SOURCES)


def command(variant):
    source = sdk.ROOT / "tests/clients/shard_workers" / SOURCES[variant]
    return (*sdk.program("python", source), "asyncio") if variant == "asyncio" else sdk.program(variant, source)


class Tenure:
    """One call of the work. `until` is the last known deadline of its lease."""

    def __init__(self, worker, event):
        self.worker, self.name, self.count = worker, worker.name, worker.count
        self.shard, self.token, self.began = event["shard"], event["token"], event["at"]
        self.stopped = self.reason = None
        self.update(event)

    def update(self, event):
        self.valid = event["valid"]
        if event["remaining"] > 0:
            self.reported, self.until = event["at"], event["at"] + event["remaining"]

    @property
    def active(self):
        return self.valid and self.stopped is None and self.worker.running() and time.monotonic() < self.until


class Worker(Program):
    """A process that can join a group again after it has left, because starting a JVM is expensive."""

    def __init__(self, group, variant, program, env):
        super().__init__()
        self.group, self.variant, self.name, self.count = group, variant, variant, None
        self.tenures, self.events, self.replies = {}, [], queue.Queue()
        # Linux shares CPU time between sessions first, so a starting JVM does not starve the other members. A worker exits when stdin ends.
        self.run(*program, stdin=subprocess.PIPE, stderr=subprocess.PIPE, env=sdk.environment(**env), start_new_session=True)
        self.error_reader = threading.Thread(target=lambda: self.log.extend(line.rstrip("\n") for line in self.process.stderr), daemon=True)
        self.error_reader.start()
        self.require_running()

    def final_output(self):
        if not self.running():
            self.error_reader.join(PATIENCE)
        return self.output

    def hear(self, line):
        if not line.endswith("}"):  # cut off by kill -9
            return
        event = json.loads(line)
        tenure = self.tenures.get(key := (self.count, event.get("shard"), event.get("token")))
        if event["event"] == "reply":
            self.replies.put({key: value for key, value in event.items() if key not in ("event", "at")})
        elif event["event"] not in ("working", "stopped"):
            self.events.append(event)
        elif tenure and event["event"] == "stopped":
            tenure.reason, tenure.stopped = event["reason"], event["at"]
        elif tenure:
            tenure.update(event)
        elif event.get("valid") and event["remaining"] > 0:  # a starved process can enter the work after its lease has ended
            self.tenures[key] = Tenure(self, event)

    def send(self, *words):
        self.write_line(" ".join(map(str, words)))

    def reply(self):
        self.wait_for(self.replies.qsize, f"{self.name} to reply", 15)
        return self.replies.get()

    def call(self, *words):
        self.send(*words)
        return self.reply()

    def start_command(self, name=None, **options):
        options = {**self.group.options, **options}
        self.name, self.count = name or f"{self.variant}-{self.pid}", options["count"]
        options = {"name": self.name, "metadata": f"{self.name}:80", **options}
        return ["start", *(f"{key}={value}" for key, value in options.items() if value is not None)]

    def join(self, name=None, **options):
        assert self.call(*self.start_command(name, **options)) == {}
        return self

    def leave(self):
        assert self.call("close") == {}

    def event(self, name):
        """Waits for the next event of this type."""
        event = self.wait_for(lambda: next((one for one in self.events if one["event"] == name), None), f"{name} from {self.name}")
        self.events.remove(event)
        return event

    def holds(self, shard):
        return any(tenure.shard == shard and tenure.active for tenure in list(self.tenures.values()))

    def logs(self, text):
        self.wait_for(lambda: text in self.output, f"{self.name} to log {text!r}")


class Group:
    """Starts workers with common options, and checks their history."""

    def __init__(self, endpoints, env=None, **options):
        self.options = {"group": "orders", "count": 6, "term": 3000, "fail_back_delay": 0, "tick": 200, "mode": "supervise",
                        "endpoints": ",".join(endpoints), **options}
        self.env, self.workers, self.revoked = env or {}, [], {}

    def worker(self, variant, program=None, **env):
        self.workers.append(Worker(self, variant, program or command(variant), {**self.env, **env}))
        return self.workers[-1]

    def tenures(self):
        return [tenure for worker in list(self.workers) for tenure in list(worker.tenures.values())]

    def owners(self):
        """Maps each shard that is being worked on to its tenure."""
        return {tenure.shard: tenure for tenure in self.tenures() if tenure.active}

    def loads(self):
        return collections.Counter(tenure.name for tenure in self.owners().values())

    def balance(self, workers):
        """Returns owners() if the workers share all shards evenly, and otherwise None."""
        owners = self.owners()
        loads = [sum(tenure.worker is worker for tenure in owners.values()) for worker in workers]
        return owners if sum(loads) == len(owners) == workers[0].count and max(loads) - min(loads) <= 1 else None

    def balanced(self, *workers):
        try:
            return wait_for(lambda: self.balance(workers), "a balanced group", max(15, self.options["term"] / 1000))
        except AssertionError as error:
            raise AssertionError(f"{error}: expected {[worker.name for worker in workers]}, got {dict(self.loads())}") from None

    def revoke(self, agent, tenure):
        """Ends a lease as an operator can. Its owner learns of that only at its next renewal, so the history ends the tenure here."""
        path = f"/election/default/{self.options['group']}.{tenure.shard}-of-{tenure.count}"
        self.revoked[tenure.shard, tenure.token] = time.monotonic()
        agent.json("DELETE", path, {"leader": agent.json("GET", path)[1].get("leader", "none"), "token": tenure.token})

    def operations(self):
        """The history, in the format of harness.history. A tenure holds its lease from its first report until its deadline or its end."""
        for tenure in self.tenures():
            common = {"election": (tenure.shard, tenure.count), "candidate": f"{tenure.name} ({tenure.worker.pid})", "status": "ok"}
            revoked = self.revoked.get((tenure.shard, tenure.token))
            for at in (tenure.began, min(tenure.reported, revoked or tenure.reported)):
                yield {**common, "op": "extend", "token": tenure.token, "sent": at, "received": at, "until": tenure.until, "expires_in": 0}
            for at in filter(None, (tenure.stopped, revoked)):
                yield {**common, "op": "resign", "arg_token": tenure.token, "sent": at, "received": at}

    def violations(self):
        elections = collections.defaultdict(list)
        for operation in self.operations():
            elections[operation["election"]].append(operation)
        return [f"shard {shard} of {count}: {violation}" for (shard, count), operations in elections.items()
                for rule in (history.one_leader, history.tokens) for violation in rule(operations)]

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for worker in self.workers:
            worker.kill()
            if kind:
                print(f"--- {worker.name}", *worker.log[-30:], sep="\n")
        if not kind:
            assert self.violations() == []
            crashes = ("Exception in thread", "never retrieved", "MaxListenersExceeded")
            assert not [worker.output for worker in self.workers if any(text in worker.output for text in crashes)]
