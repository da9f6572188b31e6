"""Shards under the history checker, on every store: processes are killed in the middle of a move, and paused."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import sys

import pytest

from harness.agent import Agent
from harness.ports import free_port
from harness.postgres import Postgres
from harness.program import wait_for
from harness.redis import Server
from harness.shard_workers import Group, command

sys.path.append(str(pathlib.Path(__file__).parents[1] / "kube"))

import apiserver  # noqa: E402
from kubeapi import KubeApi  # noqa: E402

pytestmark = [pytest.mark.thorough, pytest.mark.xdist_group("shard-faults")]


# Each store returns the settings of its agents, and a context manager that pauses it.

@contextlib.contextmanager
def paused(pids):
    def send(number):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    send(signal.SIGSTOP)
    try:
        yield
    finally:
        send(signal.SIGCONT)


def embedded(directory, stack):
    return {"DRIVER": "embedded"}, None


def redis(directory, stack):
    servers = [Server(directory / f"redis-{i}") for i in range(3)]
    for server in servers:
        stack.callback(server.stop)
        server.start()
    return {"DRIVER": "redis", "REDIS_URLS": ",".join(server.url for server in servers)}, lambda: paused([one.process.pid for one in servers])


def postgres(directory, stack):
    server = stack.enter_context(Postgres()).start()

    @contextlib.contextmanager
    def pause():
        with paused([server.pid]), paused(list(map(int, pathlib.Path(f"/proc/{server.pid}/task/{server.pid}/children").read_text().split()))):
            yield

    return {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": server.url()}, pause


def kubernetes(directory, stack):
    api = KubeApi(port=free_port())
    stack.callback(api.close)
    (directory / "kubeconfig").write_text(json.dumps(apiserver.kubeconfig(api, None, None)))

    @contextlib.contextmanager
    def pause():
        api.fault(resource="leases", hang=True)
        yield
        api.heal()

    return {"DRIVER": "kubernetes", "KUBE_IN_CLUSTER": "false", "KUBE_CONFIG": directory / "kubeconfig"}, pause


# The first language stays for the whole scenario, and the second is killed and replaced.
STORES = {embedded: ("java", "python"), redis: ("asyncio", "typescript"), postgres: ("typescript", "java"), kubernetes: ("python", "go")}


class Scenario:
    """Each step starts and ends with a balanced group of `steady` and `other`."""

    def __init__(self, store, directory, stack):
        settings, self.pause_store = store(directory, stack)
        self.agents = [Agent(directory / f"agent-{i}", THREADS=2, **settings) for i in range(2 if self.pause_store else 1)]
        for agent in self.agents:
            stack.callback(agent.stop)
            agent.start()
        self.group = stack.enter_context(Group([agent.url for agent in self.agents], count=4))
        self.variant = STORES[store][1]
        self.steady = self.group.worker(STORES[store][0]).join()
        self.other = self.group.worker(self.variant).join(endpoints=",".join(agent.url for agent in reversed(self.agents)))

    def begin_move(self, owner):
        """Waits until the owner's work has been preempted. The work does not return yet."""
        successor = self.other if owner is self.steady else self.steady
        successor.leave()
        self.group.balanced(owner)
        self.hang("hang", owner)
        successor.join()
        wait_for(lambda: any(not one.valid and not one.stopped for one in list(owner.tenures.values())), "a shard to be preempted")

    def hang(self, order, worker):
        for shard in range(4):
            worker.call(order, shard)

    def replace_other(self):
        self.other.kill()
        self.hang("release", self.steady)
        self.group.balanced(self.steady)
        self.other = self.group.worker(self.variant).join()

    def kill_the_owner(self):
        self.begin_move(self.other)
        self.replace_other()

    def kill_the_successor(self):
        self.begin_move(self.steady)
        self.replace_other()

    def kill_the_agent(self):
        self.begin_move(self.steady)
        self.agents[0].kill()
        self.hang("release", self.steady)
        if len(self.agents) > 1:
            self.group.balanced(self.steady, self.other)
        self.agents[0].start()

    def pause_a_worker(self):
        with paused([self.steady.pid]):
            self.group.balanced(self.other)

    def pause_an_agent(self):
        if len(self.agents) > 1:
            with paused([self.agents[1].pid]):
                self.other.leave()
                self.group.balanced(self.steady)
                self.group.balanced(self.steady, self.other.join())

    def pause_the_store(self):
        with self.pause_store() if self.pause_store else paused([self.agents[0].pid]):
            wait_for(lambda: not self.group.owners(), "all work to stop")
            for worker in (self.steady, self.other):
                wait_for(lambda: (state := worker.call("state"))["last_error"] and not state["held"], "the failure to be reported")


def run(store, directory):
    with contextlib.ExitStack() as stack:
        scenario = Scenario(store, directory, stack)
        scenario.group.balanced(scenario.steady, scenario.other)
        for step in (scenario.kill_the_owner, scenario.kill_the_successor, scenario.kill_the_agent, scenario.pause_a_worker,
                     scenario.pause_an_agent, scenario.pause_the_store):
            print(store.__name__, step.__name__)
            step()
            scenario.group.balanced(scenario.steady, scenario.other)
            assert scenario.group.violations() == []


@pytest.fixture(scope="module")
def results(request, tmp_path_factory):
    """The scenarios mostly wait for leases to expire, so those of the selected stores run side by side."""
    stores = [item.callspec.params["store"] for item in request.session.items if item.originalname == "test_shards_survive_faults"]
    for store in stores:
        for variant in STORES[store]:
            command(variant)  # compiles
    with concurrent.futures.ThreadPoolExecutor(len(stores)) as pool:
        return {store: pool.submit(run, store, tmp_path_factory.mktemp(store.__name__)) for store in stores}


@pytest.mark.parametrize("store", STORES)
def test_shards_survive_faults(results, store):
    results[store].result()


@pytest.mark.parametrize("second, valid", [({"at": 3, "token": 2}, True), ({"at": 1.5, "token": 2}, False), ({"at": 3, "token": 0.5}, False)])
def test_the_checker_detects_overlapping_and_stale_work(second, valid):
    group = Group([])
    for report in ({"at": 1, "token": 1}, second):
        worker = group.worker("none", ["echo", json.dumps({"event": "working", "shard": 0, "valid": True, "remaining": 1, **report})])
        worker.ended()
    assert (group.violations() == []) == valid
