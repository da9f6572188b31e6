"""Carries out a plan of the random test of Jobs: real replicas, each behind a proxy of its own, one agent and its store.

Under `exec`, each proxy leads to the replica's private agent instead, and the shared agent serves only the commands and the test.
"""
import collections
import contextlib
import itertools
import json
import math
import os
import random
import signal
import threading
import time

import fault_proxy
import job_chaos_checks as checks
import job_programs
from harness import stalls
from harness.agent import Agent
from harness.postgres import Postgres
from harness.program import BUILD, Program, exits
from harness.redis import Server
from job_chaos_agents import PrivateAgent, StoreLink
from job_chaos_checks import Absence, Fault, History, Process, Run, Write
from job_chaos_plan import TERM_S
from job_scenario import job_of, lease, stored, timestamp

SETTLE_S = 2.5  # a replica that returns has campaigned several times by then
RECOVERY_S = 60  # a term, the hold-off or a cancellation, the delay of a takeover and two retries, with a wide margin
KILL_AFTER_S = 2  # SIGTERM is followed by SIGKILL, as under a process manager
LONG_BACKOFF_ATTEMPT = 3  # the next attempt is 25 s away
MAX_LATENESS_S = 12 * 3600


def rare_time(start, step):
    """Returns the nearest time in one direction that is a multiple of an interval between 11 hours and a year, and that interval."""
    return next((at, at // n) for at in itertools.count(start, step) for n in range(at // (365 * 86400) + 1, at // 40000) if at % n == 0)


class Link(fault_proxy.FaultProxy):
    """Records the writes of one client, and can be cut."""

    def __init__(self, agent, client, on_write):
        super().__init__(agent)
        self.client, self.on_write = client, on_write
        self.restore()

    def restore(self):
        self.default = self.forward

    def cut(self, fault):
        self.default = fault
        if fault is fault_proxy.disconnect:
            self.drop_connections()

    def forward(self, exchange):
        if exchange.command != "PUT":
            return fault_proxy.forward(exchange)
        sent, (status, body) = time.time(), exchange.fetch(abort_on_close=False)
        if value := json.loads(exchange.body).get("value"):  # otherwise it is a handover
            self.on_write(Write(sent, self.client, job_of(exchange), json.loads(value)["job"], status == 200))
        elif status == 200:
            self.on_write(Write(sent, self.client, job_of(exchange), {}, True, cancels=True))
        exchange.respond(status, body)


class Replica(job_programs.Replica):
    """Reports each line of its output to the round."""

    def __init__(self, owner, host):
        self.owner, self.state, self.lock = owner, Process(host), threading.Lock()
        self.current = {}  # the run in progress, by job
        self.absences, self.unconfirmed = {}, collections.deque()  # by job, and until the event `removed`
        link, store = owner.links[host], owner.store_links.get(host)
        self.agent = store and PrivateAgent(store.url, link.url)
        command = [*(self.agent.prefix if self.agent else []), *owner.commands[host]]
        super().__init__(command, link.url, name=host, term=TERM_S * 1000, max_runs=owner.plan.max_runs)
        if self.agent:
            self.agent.http_port = self.wait_for(lambda: self.all("private"), "the private agent", 30)[0]["port"]
            link.agent = self.agent

    def hear(self, line):
        count = len(self.events)
        super().hear(line)
        if len(self.events) > count:
            self.owner.on_event(self, self.events[-1])
        else:
            self.owner.note(f"{self.state.host} logs: {line}")

    def send(self, command):
        with self.lock, contextlib.suppress(OSError):  # it may have been killed
            os.write(self.process.stdin.fileno(), f"{command}\n".encode())

    def end(self, run, ending):
        if run.ended == math.inf and not run.hangs:
            self.send(f"end {run.job} {ending}")


class Round:
    """`command(variant)` returns the command of a replica."""

    def __init__(self, plan, directory, command=lambda variant: job_programs.command("replica", variant)):
        self.plan, self.directory = plan, directory
        self.commands = {host: command(variant) for host, variant in plan.replicas.items()}
        self.jobs = {job.name: job for job in plan.jobs}
        self.history, self.notes, self.found = History(setup=plan.setup), [], []
        self.replicas, self.links, self.starts = {}, {}, collections.Counter()
        self.table_lock = threading.RLock()  # for `intervals`, which is the application's table of schedules
        self.store_links = {}  # under `exec`, by host
        self.cleanup = contextlib.ExitStack()
        self.zero = time.time()

    def run(self):
        """Returns the violations."""
        with self.cleanup:
            self.set_up()
            with contextlib.ExitStack() as threads:
                for steps in self.plan.commands, self.plan.changes:
                    thread = threading.Thread(target=self.perform, args=[steps])
                    thread.start()
                    threads.callback(thread.join)
                self.perform(self.plan.faults)
            self.await_recovery()
            self.found += [f"{host} has exited" for host, replica in self.replicas.items() if not replica.running()]
            for replica in self.replicas.values():  # all at once, because a private agent outlives its replica by a second
                replica.state.ended = time.time()
                replica.signal(signal.SIGKILL)
        for link in self.links.values():
            self.found += fault_proxy.violations(link.requests) if link.client != "electctl" else []
        self.found += checks.violations(self.history, self.stalled)
        return self.found

    def report(self):
        lines = [f"{at - self.zero:7.2f} {text}" for at, text in sorted(self.notes)]
        return "\n".join([str(self.plan), f"history since {self.zero}:", *lines, *(f"seed {self.plan.seed}: {one}" for one in self.found)])

    def note(self, text):
        self.notes.append((time.time(), text))

    def stalled(self, begin, end):
        offset = stalls.now() - time.time()
        return self.stalls.between(begin + offset, end + offset)

    def renewing_processes(self) -> dict[str, int]:
        """The processes whose delay can end a lease."""
        replicas = dict(self.replicas)
        if self.plan.setup == "shared":
            return {"test": os.getpid(), "agent": self.agent.pid, **{host: one.pid for host, one in replicas.items()}}
        # The waits of the proxies' many threads would add up to an excuse in most rounds. A late sample still shows a delay of the test.
        return {"agent": self.agent.pid, **{host: pid for host, one in replicas.items() if (pid := one.agent.pid())}}

    def set_up(self):
        self.database = self.cleanup.enter_context(Postgres()).start() if self.plan.store == "postgres" else None
        server, url = self.database, self.database and self.database.url()
        if self.plan.store == "redis":
            server = Server(self.directory / "redis")
            self.cleanup.callback(server.stop)
            url = server.start().url
        self.agent = Agent(self.directory, **{"DRIVER": None, "STORE": url} if url else {"DRIVER": "memory"})
        self.cleanup.callback(self.agent.stop)
        self.agent.start()
        for client in *self.plan.replicas, "electctl":
            self.links[client] = Link(self.agent, client, self.on_write)
            self.cleanup.callback(self.links[client].kill)
        for host in self.plan.replicas:
            if self.plan.setup == "exec":
                self.store_links[host] = StoreLink(server, url)
                self.cleanup.callback(self.store_links[host].stop)
            self.launch(host)
        for replica in self.replicas.values():
            replica.expect("ready")
        self.stalls = stalls.Stalls(self.renewing_processes)
        self.stalls.start()
        self.cleanup.callback(self.stalls.stop)

        self.zero, _ = rare_time(math.ceil(time.time() + 0.5), 1)
        self.intervals = {job.name: job.interval or rare_time(self.zero + job.once_at, -1)[1] for job in self.plan.jobs}
        for job in self.plan.jobs:
            if not job.interval:  # its time is then owed, however late a replica starts
                due_at = timestamp(self.zero + job.once_at + MAX_LATENESS_S)
                record = {"schedule": f"@every {self.intervals[job.name]}s", "due_at": due_at, "runner": "service"}
                job_programs.store_checkpoint(self.agent, job.name, json.dumps({"job": record}))
        for replica in self.replicas.values():
            self.supervise(replica)

    def launch(self, host):
        self.replicas[host] = replica = Replica(self, host)
        self.cleanup.callback(replica.kill)
        return replica

    def supervise(self, replica):
        for job in self.plan.jobs:
            self.apply(replica, job)
        replica.send("supervise")

    def apply(self, replica, job):
        """The replica reads the job's row."""
        with self.table_lock:
            if interval := self.intervals[job.name]:
                replica.absences.pop(job.name, Absence(None, "")).ended = time.time()
                replica.send(f"put {job.name} {job.action} 0 0 @every {interval}s")
            elif job.name not in replica.absences:
                replica.absences[job.name] = absence = Absence(replica.state, job.name)
                replica.unconfirmed.append(absence)
                self.history.absences.append(absence)
                replica.send(f"remove {job.name}")

    def on_event(self, replica, event):
        if event["event"] == "removed":
            replica.unconfirmed.popleft().began = time.time()
        elif event["event"] == "triggered":
            self.note(f"trigger on {replica.state.host}: {event.get('message') or 'stored'}")
        elif event["event"] == "error":
            self.found.append(f"{replica.state.host} rejects a job: {event['message']}")
        elif event["event"] == "started":
            job = self.jobs[event["job"]]
            if job.name in replica.current:
                self.found.append(f"overlaps itself in one process: {replica.current[job.name]}")
            behavior = self.plan.behavior(job, self.starts[job.name])
            self.starts[job.name] += 1
            run = replica.current[job.name] = Run(replica.state, job.name, int(event["at"]), job.action == "obeys", time.time(), hangs=behavior.ending == "hang")
            self.history.runs.append(run)
            self.note(f"started {run}: {behavior}")
            timer = threading.Timer(behavior.seconds, replica.end, [run, behavior.ending])
            timer.daemon = True
            timer.start()
        elif event["event"] in ("completed", "stopped"):
            run = replica.current.pop(event["job"])
            run.ended, run.completed = time.time(), event["event"] == "completed"
            self.note(f"{event['event']} {run}")

    def on_write(self, write):
        if write.cancels:
            self.history.cancellations.append(write)
            return self.note(f"electctl cancels {write.job}")
        self.history.writes.append(write)
        attempt = " ".join(str(write.attempt.get(member, "-")) for member in ("result", "period", "number", "host"))
        self.note(f"{write.writer} {'stores' if write.accepted else 'fails to store'} {write.job}: {attempt}, paused until {write.fields.get('paused_until')}")

    def perform(self, steps):
        for step in steps:
            time.sleep(max(0, self.zero + step.at - time.time()))
            getattr(self, step.name)(step, random.Random(step.seed))

    def await_recovery(self):
        """Each job must run again, or be retired if it is removed, unless hung functions block it."""
        def has_recovered(job):
            attempt, holder = stored(self.agent, job.name).get("attempt", {}), (lease(self.agent, job.name) or {}).get("leader", "")
            processes = [replica.state for replica in self.replicas.values()]
            if not self.intervals[job.name]:  # any one replica can have listed the job again
                is_blocked = any(checks.may_be_blocked(self.history, job.name, {}, "", [one], self.plan.max_runs) for one in processes)
                return is_blocked or stored(self.agent, job.name).get("forgotten", not stored(self.agent, job.name))
            if job.interval and any(run.job == job.name and run.started > since for run in list(self.history.runs)):
                return True
            if not job.interval and (attempt.get("result") == "succeeded" or attempt.get("number", 0) >= LONG_BACKOFF_ATTEMPT):
                return True
            return checks.may_be_blocked(self.history, job.name, attempt, holder.partition(".")[0], processes, self.plan.max_runs)

        def is_working():
            return any(not self.jobs[run.job].interval and not run.hangs for one in self.replicas.values() for run in list(one.current.values()))

        self.note("faults have ended")
        time.sleep(SETTLE_S)
        since, waiting = time.time(), self.plan.jobs
        while (waiting := [job for job in waiting if not has_recovered(job)]) or is_working():
            if time.time() > since + RECOVERY_S + min(self.stalled(since, time.time()), 2 * RECOVERY_S):
                self.found += [f"is neither run again nor retired: {job.name}, whose lease is {lease(self.agent, job.name)}" for job in waiting]
                return
            time.sleep(0.25)

    # Faults. Each returns when it has ended.

    def target(self, rng):
        """Prefers a replica that is running the job of the episode, and then one that is running any job."""
        def weight(replica):
            return 1 + sum(2 if self.jobs[job].interval else 8 for job in list(replica.current))

        replicas = list(self.replicas.values())
        return rng.choices(replicas, list(map(weight, replicas)))[0]

    @contextlib.contextmanager
    def fault(self, step, replica=None, detail=""):
        fault = Fault(step.name, replica and replica.state, time.time())
        self.history.faults.append(fault)
        self.note(f"FAULT {step.name} {replica.state.host if replica else ''} {detail}")
        yield
        fault.ended = time.time()
        self.note(f"END of {step.name}")

    def break_connections(self, replica, rng):
        """A function can hang forever on a connection that has died during the fault."""
        for run in list(replica.current.values()):
            if rng.random() < 0.4:
                run.hangs = True
                self.note(f"hangs: {run}")

    def partition(self, step, rng):
        replica, manner = self.target(rng), rng.choice([fault_proxy.hang, fault_proxy.disconnect])
        link = (self.store_links or self.links)[replica.state.host]
        with self.fault(step, replica, manner.__name__):
            link.cut(manner)
            self.break_connections(replica, rng)
            time.sleep(step.seconds)
            link.restore()

    def freeze(self, step, rng):
        replica = self.target(rng)
        with self.fault(step, replica):
            replica.pause()
            self.break_connections(replica, rng)
            self.wait_and_crash_agent(step, replica, rng)
            replica.go_on()

    def stall(self, step, rng) -> None:
        replica = self.target(rng)
        with self.fault(step, replica):
            replica.send(f"stall {round(step.seconds * 1000)}")
            self.break_connections(replica, rng)
            self.wait_and_crash_agent(step, replica, rng)
            replica.expect("resumed")

    def wait_and_crash_agent(self, step, replica: Replica, rng: random.Random) -> None:
        """Sometimes a private agent is killed while its replica cannot run. The next agent must keep the replica's jobs."""
        before = rng.uniform(0, step.seconds)
        time.sleep(before)
        if replica.agent and rng.random() < 0.25:
            self.note(f"the agent of {replica.state.host} crashes")
            replica.agent.crash()
        time.sleep(step.seconds - before)

    def outage(self, step, rng):
        with self.fault(step):
            if self.database:
                self.database.shut_down(rng.choice([signal.SIGINT, signal.SIGQUIT]))  # a restart, or a crash
                time.sleep(step.seconds)
                self.database.start()
                self.agent.wait_for(lambda: self.agent.json("GET", "/election/default/probe")[0] == 404, "the agent to reconnect")
                return
            manner = rng.choice([fault_proxy.unavailable, fault_proxy.disconnect])
            links = (self.links | self.store_links).values()
            for link in links:
                link.cut(manner)
            time.sleep(step.seconds)
            for link in links:
                link.restore()

    def kill(self, step, rng):
        self.restart(step, self.target(rng), signal.SIGKILL)

    def terminate(self, step, rng):
        self.restart(step, self.target(rng), signal.SIGTERM)

    def restart(self, step, replica, number):
        with self.fault(step, replica):
            replica.signal(number)
            has_exited = exits(replica.process, KILL_AFTER_S)
            replica.state.ended = time.time()
            replica.kill()
            replica.state.could_store = has_exited and number == signal.SIGTERM and "cannot record the result" not in replica.output
            time.sleep(step.seconds)
            self.supervise(self.launch(replica.state.host))

    # Changes. Each replica applies them with a delay of its own.

    def change(self, step, rng, job, interval):
        self.note(f"CHANGE of {job.name} to {interval and f'@every {interval}s'}")
        with self.table_lock:
            self.intervals[job.name] = interval
        for host in rng.sample(sorted(self.replicas), len(self.replicas)):
            self.apply(self.replicas[host], job)
            time.sleep(rng.uniform(0, step.seconds))

    def edit(self, step, rng):
        """A rare job whose time has come must still run. A removed job returns."""
        job = rng.choice([job for job in self.plan.jobs if job.interval or job.once_at < step.at])
        self.change(step, rng, job, rng.randint(1, 3) if job.interval else rare_time(self.zero + 86400 + rng.randrange(3600), 1)[1])

    def removal(self, step, rng):
        job = rng.choice([job for job in self.plan.jobs if job.interval])
        self.change(step, rng, job, None)
        if rng.random() < 0.5:
            self.change(step, rng, job, job.interval)

    def trigger(self, step, rng):
        job, host = self.job_for(rng), rng.choice(sorted(self.replicas))
        self.note(f"TRIGGER of {job} on {host}")
        self.replicas[host].send(f"trigger {job} 3000")

    # Commands. Each runs beside the faults, and may fail because of them.

    def electctl(self, *words):
        self.note(f"COMMAND {' '.join(words)}")
        program = Program().run(BUILD / "electctl", f"--host={self.links['electctl'].url}", *words)
        self.note(f"electctl exits with {program.ended(60)}: {program.log}")
        self.history.outputs.append(program.output)

    def job_for(self, rng):
        """Prefers a job that is running."""
        running = [job for replica in list(self.replicas.values()) for job in list(replica.current)]
        return rng.choice(sorted(running) if running and rng.random() < 0.7 else sorted(self.jobs))

    def pause(self, step, rng):
        self.electctl("jobs", "pause", self.job_for(rng), f"--for={step.seconds}s", "--wait=3s")

    def cancel(self, step, rng, *which):
        self.electctl("jobs", "pause", *(which or [self.job_for(rng)]), f"--for={step.seconds}s", "--cancel", "--wait=3s")

    def cancel_all(self, step, rng):
        self.cancel(step, rng, "--all")

    def resume(self, step, rng):
        self.electctl("jobs", "resume", "--all", "--wait=3s")

    def retry(self, step, rng):
        """Two operators at once."""
        job = self.job_for(rng)
        other = threading.Thread(target=self.electctl, args=["jobs", "run", job, "--wait=3s"])
        other.start()
        self.electctl("jobs", "run", job, "--wait=3s")
        other.join()
