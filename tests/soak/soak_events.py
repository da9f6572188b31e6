"""The upgrade and the routine events, each with the effect that the manual allows.

Replica 1 and agent 1 run from their upgrade to the end, so that a leak can accumulate.
"""
import contextlib
import dataclasses
import os
import random
import signal
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from soak_checks import ALERT_WINDOW_S
from soak_deployments import COMMAND, Deployment, Release
from soak_history import TERM_S, Event, record

SHORT_S, LONG_S = 5, 30  # Every lease survives a short freeze, and none survives a long one.
LIVENESS_S = TERM_S + 2
SHARD_OFFER_S = 2 * TERM_S / 3
FIRST_QUIET_S = 30


def send(pids: list[int], number: int) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):  # PostgreSQL's sessions can end at any time.
            os.kill(pid, number)


class Operator:
    poll_s = 0

    def __init__(self, deployment: Deployment, seed: int) -> None:
        self.deployment, self.electctl = deployment, deployment.electctl
        self.random = random.Random(f"{seed}/{deployment.directory.name}")
        self.began = time.monotonic()

    def run(self, new: Release, seconds: float) -> None:
        self.sleep(TERM_S)
        self.stay_quiet(FIRST_QUIET_S)
        self.upgrade(self.deployment.release, new)
        quiet_s = max(FIRST_QUIET_S, min(seconds / 5, ALERT_WINDOW_S + FIRST_QUIET_S))
        remaining = []
        while time.monotonic() < self.began + seconds - quiet_s:
            remaining = remaining or self.random.sample(self.routine(), len(self.routine()))
            remaining.pop()()
        self.stay_quiet(quiet_s)

    def routine(self) -> list[Callable[[], None]]:
        freezes = [partial(freeze, seconds) for freeze in (self.freeze_replica, self.freeze_store) for seconds in (SHORT_S, LONG_S)]
        return [*freezes, self.restart_replicas, self.kill_replica, self.step_down, self.pause_job, self.pause_all, self.reload_agents]

    def sleep(self, seconds: float) -> None:
        if self.deployment.stopping.wait(seconds):
            raise InterruptedError("the soak test was interrupted")

    @contextlib.contextmanager
    def event(self, title: str, settle_s: float = 20, **effects: Any) -> Iterator[Event]:
        """Most events begin during a run of the job `tick`. Each ends with the manual's checks."""
        self.sleep((11 - time.time()) % 10 if self.random.random() < 0.6 else self.random.uniform(0, 5))
        event = Event(title, time.monotonic(), **effects)
        print("%3d:%02d  %-10s %s\n" % (*divmod(event.begin - self.began, 60), self.deployment.directory.name, title), end="", flush=True)
        yield event
        self.sleep(settle_s)
        for words in "doctor", "jobs", "elect leader scheduler", "elect shards orders":
            self.electctl(*words.split())
        event.end = time.monotonic()
        record(self.deployment.directory, "event", event=dataclasses.asdict(event))
        for name, process in self.deployment.processes.items():
            assert process.running(), f"{name} exited with status {process.process.returncode}"

    def stay_quiet(self, seconds: float) -> None:
        with self.event("quiet", settle_s=0):
            self.sleep(seconds)

    def freeze(self, pids: list[int], seconds: float) -> None:
        send(pids, signal.SIGSTOP)
        try:
            self.sleep(seconds)
        finally:
            send(pids[::-1], signal.SIGCONT)

    def move_leader(self, n: int = 0) -> int:
        """Makes replica 2 or 3 the leader, and returns its number."""
        n = n or self.random.choice((2, 3))
        with self.event(f"hand over to replica {n}", settle_s=3):
            if not self.electctl("elect", "leader", "scheduler").startswith(f"replica{n}."):
                self.electctl("elect", "handover", "scheduler", f"replica{n}", f"{TERM_S}s", "--drain", "10s")
        return n

    def deploy(self, title: str, release: Release, start: Callable[..., None], *arguments: int) -> None:
        with self.event(title):
            self.deployment.release = release
            start(*arguments)

    def upgrade_clients(self, new: Release) -> None:
        for n in 1, 2, 3:
            self.deploy(f"upgrade replica {n}", new, self.deployment.start_replica, n)
        self.deployment.start_watch()

    def restart_replicas(self) -> None:
        self.move_leader()
        with self.event("restart replicas 2 and 3"):
            for n in 2, 3:
                self.deployment.start_replica(n)
                self.sleep(3)

    def kill_replica(self) -> None:
        n = self.move_leader()
        with self.event("kill the leader", settle_s=25, vacancy_s=TERM_S + self.poll_s, interrupts_jobs=True):
            self.deployment.stop(f"replica{n}", signal.SIGKILL)
            self.sleep(TERM_S)
            self.deployment.start_replica(n)

    def freeze_replica(self, seconds: float) -> None:
        host = f"replica{self.move_leader()}"
        effects = {"vacancy_s": TERM_S + self.poll_s, "interrupts_jobs": True, "frozen_host": host} if seconds == LONG_S else {}
        with self.event(f"freeze the leader for {seconds} s", settle_s=25, **effects):
            self.freeze([self.deployment.pids()[host]], seconds)

    def freeze_store(self, seconds: float) -> None:
        effects = {"settle_s": 40, "vacancy_s": seconds + LIVENESS_S, "interrupts_jobs": True} if seconds == LONG_S else {}
        with self.event(f"freeze the store for {seconds} s", **effects):
            self.freeze(self.deployment.store_pids(), seconds)

    def step_down(self) -> None:
        with self.event("step down the leader", settle_s=5):
            self.electctl("elect", "step-down", "scheduler")
        with self.event("step down a shard", vacancy_s=SHARD_OFFER_S):
            self.electctl("elect", "step-down", f"orders.{self.random.randrange(8)}-of-8")

    def pause_job(self) -> None:
        job = self.random.choice(("tick", "report"))
        with self.event(f"pause and resume {job}", settle_s=10, paused_jobs=(job,)):
            self.electctl("jobs", "pause", job, "--for", "2h")
            self.sleep(25)
            self.electctl("jobs", "resume", job)

    def pause_all(self) -> None:
        with self.event("migrate under a pause", paused_jobs=("tick",)) as event:
            self.electctl("pause", "scheduler", "--all", "--", *COMMAND, "migration", 3, 0)
            event.vacancy_s = min(time.monotonic() - event.begin, 2 * TERM_S)  # A pause that hangs must fail the check.

    def reload_agents(self) -> None:
        with self.event("send SIGHUP to the agents"):
            send([pid for name, pid in self.deployment.pids().items() if name in self.reloadable], signal.SIGHUP)


class PostgresOperator(Operator):
    poll_s = 1
    reloadable = "monitor", "agent2", "agent3"

    def upgrade(self, old: Release, new: Release) -> None:
        self.upgrade_clients(new)
        self.deploy("upgrade the monitor", new, self.deployment.start_monitor)
        self.deploy("roll back replica 2", old, self.deployment.start_replica, 2)
        self.move_leader(2)
        self.deploy("upgrade replica 2", new, self.deployment.start_replica, 2)

    def routine(self) -> list[Callable[[], None]]:
        return [*super().routine(), self.restart_store, self.crash_store, self.close_connections, self.kill_agent]

    def restart_store(self) -> None:
        with self.event("restart PostgreSQL"):
            self.deployment.database.shut_down()
            self.deployment.database.start()

    def crash_store(self) -> None:
        with self.event("crash PostgreSQL", settle_s=40, interrupts_jobs=True) as event:
            self.deployment.database.shut_down(signal.SIGQUIT)
            self.deployment.database.start()
            event.vacancy_s = time.monotonic() - event.begin + TERM_S + LIVENESS_S  # The hold-off lasts one term.

    def close_connections(self) -> None:
        with self.event("close the store's connections"):
            self.deployment.database.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")

    def kill_agent(self) -> None:
        n = self.move_leader()
        with self.event("kill the leader's agent"):
            os.kill(self.deployment.pids()[f"agent{n}"], signal.SIGKILL)


class RedisOperator(Operator):
    reloadable = "agent1", "agent2"

    def upgrade(self, old: Release, new: Release) -> None:
        for verb, release, n in ("upgrade", new, 1), ("upgrade", new, 2), ("roll back", old, 2), ("upgrade", new, 2):
            self.deploy(f"{verb} agent {n}", release, self.deployment.start_agent, n)
        self.upgrade_clients(new)

    def routine(self) -> list[Callable[[], None]]:
        return [*super().routine(), self.restart_store, self.kill_server, self.freeze_server, self.close_connections, self.freeze_agent,
                partial(self.restart_agent, "restart", signal.SIGTERM), partial(self.restart_agent, "kill", signal.SIGKILL)]

    def restart_store(self) -> None:
        with self.event("restart the Redis servers in turn", settle_s=5):
            for server in self.deployment.servers:
                server.shut_down()
                server.start()
                self.electctl("doctor", "--wait", "2m")
                self.sleep(TERM_S)

    def kill_server(self) -> None:
        server = self.random.choice(self.deployment.servers)
        with self.event("kill a Redis server"):
            server.kill()
            server.start()
            self.electctl("doctor", "--wait", "2m")

    def freeze_server(self) -> None:
        with self.event(f"freeze a Redis server for {LONG_S} s"):
            self.freeze([self.random.choice(self.deployment.store_pids())], LONG_S)

    def close_connections(self) -> None:
        with self.event("close the store's connections"):
            for server in self.deployment.servers:
                for kind in "normal", "pubsub":
                    server.call("CLIENT", "KILL", "TYPE", kind)

    def restart_agent(self, verb: str, number: int) -> None:
        self.move_leader()
        with self.event(f"{verb} agent 2"):
            self.deployment.stop("agent2", number)
            self.deployment.start_agent(2)

    def freeze_agent(self) -> None:
        self.move_leader()
        with self.event(f"freeze agent 2 for {LONG_S} s"):
            self.freeze([self.deployment.pids()["agent2"]], LONG_S)
