"""Crosses every holder of a lease with every way in which a lease ends. A test runs one ending for all holders of one client.

Replica a holds the leases, and b waits. Each cell checks that no successor starts before the holder has stopped, that unfinished work is never
a success, that the work resumes, and that `close` returns. A cell that cannot prevent an overlap quotes docs/guarantees.md.
"""
import collections
import contextlib
import dataclasses
import json
import math
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import pytest

from fault_proxy import Exchange, FaultProxy, forward, hang, replace, unavailable
from harness import sdk
from harness.postgres import Postgres
from harness.program import BUILD, NotYet, Program, wait_for
from harness.redis import Server
from job_programs import checkpoint, last_attempt
from job_scenario import job_of, lease, owed, revoke, sent
from lease_holders import C_CLIENTS, LIBRARIES, Options, Replica, daily_since_a_minute, election_of, holders_of
from rig_fixtures import Rig

TERM_MS = 9000
HANDOFF_S = 3  # a successor would have started by then, if the holder had resigned


class Scene:
    def __init__(self, rig: Rig, client: str, store: Any, url: str) -> None:
        self.rig, self.client, self.store, self.url = rig, client, store, url
        self.holders = holders_of(client)
        self.affected = self.holders  # whose leases the ending ends
        self.agent = rig.agent = rig.new_agent(DRIVER=None, STORE=url).start()
        self.proxy, self.other_proxy = rig.proxy, FaultProxy(self.agent)
        self.relay = rig.relay(store.port)
        self.schedule = daily_since_a_minute() if client in C_CLIENTS else owed(self.agent, "job").schedule
        self.replicas: list[Replica] = []
        self.commands: list[Program] = []
        # The holders that can take any time to stop. electctl has --kill-after, and libelection renews for one more term unless it closes.
        self.patient = () if client in C_CLIENTS else self.holders

    def add(self, name: str, endpoints: str, store: str, **options: Any) -> Replica:
        where = store if self.client == "c_direct" else endpoints
        replica = Replica(self.client, self.rig.directory, Options(name, where, self.schedule, TERM_MS, **options))
        self.replicas.append(replica)
        self.rig.programs += replica.programs.values()
        return replica

    def start(self, rival_priority: int = 2, **options: Any) -> None:
        """Replica a has two endpoints, because a client waits for each of them."""
        self.a = self.add("a", f"{self.proxy.url},{self.proxy.url}/", self.url.replace(f":{self.store.port}", f":{self.relay.port}"), **options)
        self.expect("start", self.holders)
        self.tokens = {holder: self.token(holder) for holder in self.holders}
        self.add("b", self.other_proxy.url, self.url, priority=rival_priority, exact_name=self.a.options.exact_name)
        self.each(self.holders, self.has_rival, "a campaign of replica b")

    def token(self, holder: str) -> str | None:
        return (lease(self.agent, election_of(holder)) or {}).get("token")

    def check_holds(self, holder: str) -> None:
        assert self.token(holder) == self.tokens[holder], f"the lease of {holder} has ended before its work"

    def has_rival(self, holder: str) -> bool:
        if self.client == "c_direct":
            return bool(self.replicas[1].programs[holder].log)
        return sent(self.other_proxy, "POST", holder) > 0

    def each(self, holders: Sequence[str], condition: Callable[[str], object], what: str) -> None:
        wait_for(lambda: not (late := [holder for holder in holders if not condition(holder)]) or NotYet(late), what, 25)

    def times(self, event: str, holder: str) -> list[int]:
        return sorted(at for replica in self.replicas for at in replica.times(event, holder))

    def expect(self, event: str, holders: Sequence[str], count: int = 1) -> None:
        self.each(holders, lambda holder: len(self.times(event, holder)) >= count, f"event {count} of the type {event}")

    def let_stop(self, but: Sequence[str] = ()) -> None:
        for holder in set(self.holders) - set(but):
            (self.rig.directory / holder).touch()

    def stop_slowly(self, for_two_terms: Sequence[str] = ()) -> None:
        """Lets each holder stop some time after its own cancellation."""
        since: dict[str, float] = {}

        def has_stopped(holder: str) -> bool:
            delay = HANDOFF_S + (2 * TERM_MS / 1000 if holder in for_two_terms else 0)
            if self.a.times("over", holder) and time.monotonic() > since.setdefault(holder, time.monotonic()) + delay:
                self.check_holds(holder)
                since[holder] = math.inf
                (self.rig.directory / holder).touch()
            return bool(self.a.times("stopped", holder))

        self.each(self.affected, has_stopped, "the work to stop")
        if self.client in LIBRARIES:
            assert all(self.a.times("saved", holder) for holder in self.affected if holder != "job"), "a last checkpoint has failed"

    def elect(self, verb: str, *arguments: str, host: str = "") -> list[Program]:
        return [self.rig.spawn(BUILD / "electctl", "elect", verb, election_of(holder), *arguments, "--host", host or self.agent.url)
                for holder in self.affected]

    def overlaps(self, holder: str) -> bool:
        starts, stops = self.times("start", holder), [0] * (holder in self.a.killed) + self.times("stopped", holder)
        return any(start < stop for start, stop in zip(starts[1:], [*stops, math.inf]))

    def has_succeeded(self) -> bool:
        return "finished_at" in json.loads(checkpoint(self.agent, "job") or "{}")

    def check(self, may_overlap: bool) -> None:
        self.let_stop()
        self.each(self.affected, lambda holder: len(self.times("start", holder)) > 1 or self.has_succeeded(), "the work to resume")
        assert [command.ended(60) for command in self.commands] == [0] * len(self.commands)
        alive = [replica for replica in self.replicas if not replica.killed]
        for replica in alive:
            assert replica.is_ending or "run" not in self.holders or not replica.times("returned", "run"), "run has ended with unfinished work"
            replica.close()
        wait_for(lambda: all(replica.has_closed() for replica in alive), "close to return")
        assert not self.has_succeeded(), "an unfinished run is stored as a success"
        assert may_overlap or not [holder for holder in self.holders if self.overlaps(holder)], "a successor started before the holder had stopped"


def close(scene: Scene, **options: Any) -> None:
    scene.start(**options)
    scene.a.close()
    scene.stop_slowly((*scene.patient, "libelection"))


def failing_logger(scene: Scene) -> None:
    close(scene, failing_logger=True)


def runtime_cancellation(scene: Scene) -> None:
    if scene.client != "asyncio":
        scene.affected = ("command", "job") if scene.client in C_CLIENTS else ("run",)
    scene.start()
    scene.a.cancel()
    scene.stop_slowly()


def preemption(scene: Scene) -> None:
    scene.affected = tuple(set(scene.holders) - {"shard", "job"})  # these have no priority option
    scene.start(rival_priority=1)
    scene.stop_slowly(scene.patient)


def step_down(scene: Scene, **options: Any) -> None:
    scene.start(**options)
    scene.commands = scene.elect("step-down", "--drain=5m")
    scene.stop_slowly()


def step_down_with_exact_name(scene: Scene) -> None:
    step_down(scene, exact_name=True)


def handover(scene: Scene) -> None:
    """The target is a pause, so a job can store its result only under the drained lease."""
    scene.start()
    commands = scene.elect("handover", "maintenance", "5m", "--drain=5m")
    scene.stop_slowly((*scene.patient, "libelection"))
    assert [command.ended(60) for command in commands] == [0] * len(commands)
    assert scene.client in C_CLIENTS or last_attempt(scene.agent, "job")[0] == "aborted"
    for holder in scene.holders:
        revoke(scene.agent, election_of(holder))


def drain_after_close(scene: Scene) -> None:
    scene.start()
    scene.a.close()
    scene.expect("over", scene.holders)
    scene.elect("step-down", "--drain=5m")
    scene.stop_slowly(scene.patient)


def abandoned_drain(scene: Scene) -> None:
    """A library's job outlasts the drain timeout, because it takes its lease back."""
    other = scene.rig.new_agent(DRIVER=None, STORE=scene.url).start()
    scene.start()
    scene.elect("handover", "maintenance", "1s", f"--drain={TERM_MS}ms", host=other.url)
    wait_for(lambda: scene.a.times("over", "job"), "the drain")
    other.kill()
    scene.affected = tuple(holder for holder in scene.holders if scene.a.times("over", holder))
    scene.let_stop(but=["job"])
    keeps_its_job(scene)


def early_rejection(scene: Scene) -> None:
    """Redis can reject a renewal although the lease continues."""
    pending = set(map(election_of, scene.holders))

    def reject_once(exchange: Exchange) -> None:
        if exchange.command == "PATCH" and job_of(exchange) in pending:
            pending.discard(job_of(exchange))
            exchange.respond(404, b'{"code":"NOT_FOUND"}')
        else:
            forward(exchange)

    scene.start()
    scene.let_stop(but=["job"])
    scene.proxy.default = reject_once
    keeps_its_job(scene)


def keeps_its_job(scene: Scene) -> None:
    """A new lease would mean a vacancy, in which the other replica could have started the run."""
    scene.expect("over", ["job"])
    time.sleep(HANDOFF_S + (TERM_MS / 1000 if "job" in scene.patient else 0))
    scene.check_holds("job")


def partition(scene: Scene) -> None:
    """The work is inside a checkpoint call when its grace period begins."""
    scene.start()
    scene.let_stop()
    scene.proxy.default = hang
    scene.relay.silent.add(0)
    scene.expect("start", scene.holders, 2)
    scene.proxy.default = forward
    scene.relay.silent.clear()


def empty_store(scene: Scene) -> None:
    """A library's job outlasts the outage, and the other replica wins its lease first."""
    if scene.patient:
        scene.schedule = "@every 2s"  # without a record, replica b runs only the times after its own start
    scene.start()
    scene.let_stop(but=["job"] if scene.patient else [])
    scene.store.kill()
    scene.expect("over", scene.holders)
    if scene.patient:
        scene.proxy.default = unavailable
    scene.store.start()
    if scene.patient:
        wait_for(lambda: sent(scene.other_proxy, "PATCH", "job"), "replica b to win the job's lease", 25)
        scene.proxy.default = forward
        time.sleep(2 * TERM_MS / 1000)
        assert "job cannot run" not in scene.replicas[1].programs["library"].output


def late_requests(scene: Scene, failing: str = "POST", **options: Any) -> None:
    """The first campaign of each holder fails. All earlier requests arrive again after their replacements have succeeded."""
    failed: set[str] = set()
    earlier, lock = collections.defaultdict(list), threading.Lock()

    def fail_once(exchange: Exchange) -> None:
        with lock:
            election = job_of(exchange)
            is_first = exchange.command == failing and election not in failed
            if is_first:
                failed.add(election)
            if election not in failed or is_first or exchange.command == "DELETE":
                earlier[election].append((exchange.command, exchange.path, json.loads(exchange.body or "{}")))
        (replace(502, "") if is_first or b"withdraw" in exchange.body else forward)(exchange)

    scene.proxy.default = fail_once
    scene.start(**options)
    scene.proxy.default = forward
    for election in map(election_of, scene.holders):
        for method, path, body in earlier[election]:
            if method != "GET":
                assert scene.agent.json(method, path, {**body, "wait": 1} if body.get("wait") else body)[0] in (200, 404, 409)
    scene.a.close()
    scene.stop_slowly()


def late_requests_with_exact_name(scene: Scene) -> None:
    late_requests(scene, exact_name=True)


def late_resignation(scene: Scene) -> None:
    """A client resigns a lease whose first renewal fails."""
    late_requests(scene, "PATCH", exact_name=True)


def crash(scene: Scene) -> None:
    scene.start()
    scene.a.kill()
    assert not any(scene.replicas[1].times("start", holder) for holder in scene.holders)


def freeze(scene: Scene) -> None:
    scene.start()
    scene.a.signal(signal.SIGSTOP)
    scene.expect("start", scene.holders, 2)
    scene.a.signal(signal.SIGCONT)


def forced_resignation(scene: Scene) -> None:
    scene.start()
    for holder in scene.holders:
        revoke(scene.agent, election_of(holder))
    scene.expect("over", scene.holders)


def drain_timeout(scene: Scene) -> None:
    scene.start()
    commands = scene.elect("step-down", "--drain=1s")
    assert 75 in [command.ended(60) for command in commands]


def overlong_stop(scene: Scene) -> None:
    """A closing libelection node would keep its lease, so that one only steps down."""
    scene.start()
    scene.a.programs["libelection"].write_line("down")
    scene.a.cancel()
    scene.expect("start", ["libelection"], 2)
    assert not scene.overlaps("command") and not scene.overlaps("job")


@dataclasses.dataclass(frozen=True)
class Ending:
    perform: Callable[[Scene], None]
    clients: Sequence[str] = (*LIBRARIES, *C_CLIENTS)
    store: str = "redis"
    limit: str = ""  # the words in Guarantees that allow an overlap


THROUGH_AGENTS = (*LIBRARIES, "c")
ENDINGS = [
    Ending(close),
    Ending(failing_logger),
    Ending(runtime_cancellation),
    Ending(preemption),
    Ending(step_down),
    Ending(step_down_with_exact_name, LIBRARIES, "postgres"),
    Ending(handover, store="postgres"),
    Ending(drain_after_close),
    Ending(abandoned_drain),
    Ending(early_rejection, THROUGH_AGENTS),
    Ending(partition),
    Ending(empty_store),
    Ending(late_requests, THROUGH_AGENTS),
    Ending(late_requests_with_exact_name, LIBRARIES),
    Ending(late_resignation, THROUGH_AGENTS),
    Ending(crash),
    Ending(freeze, limit="The leader is paused, or its write is delayed, past the lease deadline"),
    Ending(forced_resignation, limit="or a resignation on the leader's behalf"),
    Ending(drain_timeout, limit="outlasts the rest of its lease after a failed renewal, or the drain timeout of a handover"),
    Ending(overlong_stop, C_CLIENTS, limit="`on_start` takes longer to return than both `lease_ttl_ms` and any drain timeout"),
]
QUICK = {(step_down, "python"), (late_requests, "python"), (runtime_cancellation, "asyncio")}
CELLS = [pytest.param(ending, client, id=f"{ending.perform.__name__}-{client}", marks=[] if (ending.perform, client) in QUICK else pytest.mark.thorough)
         for ending in ENDINGS for client in ending.clients]


@pytest.fixture
def scene(bare_rig: Rig, ending: Ending, client: str) -> Iterator[Scene]:
    with contextlib.ExitStack() as stack:
        if ending.store == "postgres":
            database = stack.enter_context(Postgres()).start()
            scene = Scene(bare_rig, client, database, database.url())
        else:
            bare_rig.servers.append(server := Server(bare_rig.directory / "redis").start())
            scene = Scene(bare_rig, client, server, server.url)
        stack.callback(scene.other_proxy.kill)
        stack.callback(scene.let_stop)
        yield scene


@pytest.mark.timed
@pytest.mark.parametrize("ending, client", CELLS)
def test_the_work_stops_before_its_successor_starts(scene: Scene, ending: Ending) -> None:
    ending.perform(scene)
    scene.check(may_overlap=bool(ending.limit))


def test_guarantees_lists_each_ending_that_can_overlap() -> None:
    section = (sdk.ROOT / "docs/guarantees.md").read_text().split("\n## Split brain")[1].split("\n## ")[0]
    assert [ending.limit for ending in ENDINGS if ending.limit not in section] == []
