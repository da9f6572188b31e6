"""Adds a release's data to tests/stored_data, as CONTRIBUTING.md describes. An existing file is never recorded again.

    EA_TEST_RECORD=VERSION python3 -m pytest tests/integration/record_stored_data.py

It runs the previous release, or the programs in the directory EA_TEST_PREVIOUS, which must be inside their source tree.
EA_TEST_RECORD_WITHOUT lists the entries of FEATURES that such programs lack.
"""
import datetime
import json
import os
import subprocess
import sys

import pytest

from harness.previous import released
from harness.procedures import LONG_TERMS, TERM_MS
from harness.program import wait_for
from harness.redis_setup import is_in_quorum, servers  # noqa: F401
from harness.rest_calls import campaign, extend, leader_of, resign
from harness.stored_data import AT_NOON, DAILY, DIRECTORY, IN_BERLIN, STORES, Kubernetes

# A date in the past shows immediately if a test depends on the current date.
NOON = datetime.datetime(2026, 6, 1, 12, tzinfo=datetime.timezone.utc).timestamp()
JOB_FIELDS = ("election state schedule due_at last_success last_attempt last_failure history runner next_at requested_at paused_until "
              "retry_at").split()
SERVICE = """
import json, sys
from election_agent import Jobs
def run(lease, scheduled_at):
    if result == "failed":
        raise ValueError
endpoint, name, schedule, result, options = sys.argv[1:]
jobs = Jobs(endpoints=endpoint)
jobs.add(name, schedule, run, **json.loads(options))
jobs.supervise()
sys.stdin.read()
jobs.close()
"""


class Recorder:
    """Each method in FEATURES stores something. `responses` has the fields that every later release must return for a path."""

    def __init__(self, clock, agent, store):
        self.clock, self.agent, self.store = clock, agent, store
        self.env = {**os.environ, **clock.environment(), "TZ": "UTC", "ELECTCTL_HOST": agent.url}
        self.responses, self.jobs, self.leases = {}, [], {}

    def expect(self, path, *fields):
        response = self.agent.json("GET", path)[1]
        assert all(response.get(field) for field in fields), response
        self.responses.setdefault(path, {}).update({field: response[field] for field in fields})

    def electctl(self, *arguments, status=0):
        result = self.clock.call(subprocess.run, [released("electctl"), *arguments], env=self.env, timeout=120)
        assert result.returncode == status

    def lead(self, election, leader, **more):
        token = self.clock.wait_for(lambda: campaign(self.agent, election, leader, TERM_MS, **more)[1].get("token"), "the lease")
        self.leases[election] = {"leader": leader, "token": token}
        self.responses[f"/election/{election}"] = dict(self.leases[election])

    def expect_job(self, name):
        self.expect(f"/elections/default/{name}/checkpoint", "value")
        self.jobs.append(name)

    def lease(self):
        """Several names, so that each shard has some."""
        for election in "job", "mail", "index", "billing", "search":
            self.lead(election, "a")

    def renewal(self):
        assert extend(self.agent, "mail", term=TERM_MS, **self.leases["mail"])[0] == 200

    def options(self):
        self.expect("/elections/default/job", "term", "elected_at")
        self.lead("delayed", "a", lock_delay=5000, min_tenure=6000, fail_back_delay=7000)
        self.expect("/elections/default/delayed", "lock_delay", "min_tenure", "fail_back_delay")

    def operator_options(self):
        assert self.agent.json("PUT", "/elections/default/vacant/options", {"lock_delay": 8000})[0] == 200
        self.expect("/elections/default/vacant", "lock_delay")

    def metadata(self):
        self.lead("described", "a", metadata='10.0.0.5:9000 "é"')
        self.expect("/election/described", "metadata")

    def checkpoint(self):
        path = "/elections/default/job/checkpoint"
        assert self.agent.json("PUT", path, {**self.leases["job"], "value": 'offset=42\t"é"'})[0] == 200
        self.expect(path, "value")

    def deleted_checkpoint(self):
        path = "/elections/default/mail/checkpoint"
        assert self.agent.json("PUT", path, {**self.leases["mail"], "value": "old"})[0] == 200
        assert self.agent.json("DELETE", path, self.leases["mail"])[0] == 200
        self.expect(path, "code")

    def ordered_checkpoint(self):
        path = "/elections/default/index/checkpoint"
        for sequence, value in (1800000000000002, "later"), (1800000000000001, "overtaken"):
            assert self.agent.json("PUT", path, {**self.leases["index"], "value": value, "sequence": sequence})[0] == 200
        self.expect(path, "value")

    def kept_options(self):
        self.expect("/checkpoints?prefix=vacant&complete=true", "checkpoints")

    def periodic_job(self):
        self.electctl("run", DAILY, "backup", "--", "true")
        self.expect_job("backup")

    def scheduled_job(self):
        self.electctl("run", AT_NOON, "report", "--", "true")
        self.expect_job("report")

    def zoned_job(self):
        """The attempt has a local time that differs from its period."""
        schedule = IN_BERLIN.partition("=")[2]
        missed = {"job": {"schedule": schedule, "due_at": "2026-06-01T13:00:00Z", "runner": "service"}}
        self.electctl("checkpoints", "set", "invoices", json.dumps(missed))
        self.run_service("invoices", schedule, "succeeded")
        assert '"local_time":"2026-06-01T14:00:00.000Z"' in self.responses["/elections/default/invoices/checkpoint"]["value"]

    def job_with_deadline(self):
        missed = {"job": {"schedule": "0 2 * * *", "due_at": "2026-06-01T14:00:00Z", "runner": "service"}}
        self.electctl("checkpoints", "set", "statements", json.dumps(missed))
        self.run_service("statements", "0 2 * * *", "succeeded", overdue_after=3600)
        assert '"overdue_at":"2026-06-02T03:00:00.000Z"' in self.responses["/elections/default/statements/checkpoint"]["value"]

    def failed_job(self):
        self.electctl("run", AT_NOON, "export", "--", "false", status=1)
        self.expect_job("export")

    def paused_job(self):
        self.electctl("run", DAILY, "import", "--", "false", status=1)
        self.electctl("jobs", "pause", "import", "--for=30d")
        self.expect_job("import")

    def run_service(self, job, schedule, result, **options):
        source = next(parent for parent in released("electctl").parents if (parent / "meson.build").exists()) / "clients/python/src"
        with subprocess.Popen([sys.executable, "-B", "-c", SERVICE, self.agent.url, job, schedule, result, json.dumps(options)],
                              env={**self.env, "PYTHONPATH": source}, stdin=subprocess.PIPE) as service:
            wait_for(lambda: f'"{result}"' in self.agent.json("GET", f"/elections/default/{job}/checkpoint")[1].get("value", ""), "the result")
            service.communicate(timeout=60)
        self.expect_job(job)

    def library_job(self):
        self.run_service("sweep", "@every 10s", "failed")

    def requested_job(self):
        """The request stays in the record, because no replica is running."""
        self.electctl("jobs", "run", "sweep", status=1)
        self.expect("/elections/default/sweep/checkpoint", "value")
        assert "requested_at" in self.responses["/elections/default/sweep/checkpoint"]["value"]

    def shard_group(self):
        member = {"member": "m", "shards": 4, "term": TERM_MS}
        slot = self.clock.call(self.agent.json, "POST", "/groups/default/orders", member)[1]
        self.leases[slot["slot"]] = {"leader": "m", "token": slot["token"]}
        self.expect(f"/election/{slot['slot']}", "leader", "token", "metadata")

    def handover(self):
        """A term that its holder has not used, as in a pause for maintenance."""
        assert campaign(self.agent, "moved", "a", 15000)[1]["elected"]
        token = self.agent.json("PUT", "/election/moved", {"leader": "maintenance", "term": TERM_MS})[1]["token"]
        self.leases["moved"] = {"leader": "maintenance", "token": token}
        self.expect("/election/moved", "leader", "token")

    def step_down(self):
        for name in "a", "electctl/step-down":
            assert campaign(self.agent, "stepped", name, TERM_MS)[1]["elected"] and resign(self.agent, "stepped", name)[0] == 200
        self.lead("stepped", "b")

    def paused_lease(self):
        """The pause is killed, so that its lease stays."""
        assert campaign(self.agent, "migrated", "a", 15000)[1]["elected"] and resign(self.agent, "migrated", "a")[0] == 200
        self.electctl("pause", "migrated", f"--term={TERM_MS}ms", "--", "sh", "-c", "kill -KILL $PPID", status=-9)
        self.expect("/election/migrated", "leader", "token")

    def disputed_lease(self):
        """The lease ends between the shutdowns of the first server and of the others."""
        nodes = self.store.servers
        self.clock.wait_for(lambda: all(is_in_quorum(self.agent, node) for node in nodes), "all nodes")
        assert campaign(self.agent, "disputed", "a", TERM_MS)[1]["elected"]
        wait_for(lambda: all(node.call("GET", "ela/tenure/default/disputed") for node in nodes), "the lease on every node")
        for node in nodes:
            node.options = ("--save", "3600 1")
            node.call("CONFIG", "SET", "save", "3600 1")
        nodes[0].shut_down()
        assert resign(self.agent, "disputed", "a")[0] == 200
        for node in nodes[1:]:
            node.shut_down()
        for node in nodes:
            node.start()
        self.clock.wait_for(lambda: self.clock.call(leader_of, self.agent, "disputed") == "election-agent:disputed", "the dispute")
        self.clock.wait_for(lambda: all(is_in_quorum(self.agent, node) for node in nodes), "all nodes")
        self.expect("/election/disputed", "leader", "token")

    def store_id(self):
        self.clock.wait_for(lambda: self.agent.json("GET", "/status")[1].get("store_id"), "the store ID")
        self.expect("/status", "store_id")

    def standby(self):
        assert self.clock.call(self.agent.json, "PUT", "/status", {"state": "standby"})[0] == 200


FEATURES = ("lease renewal options operator_options kept_options metadata checkpoint deleted_checkpoint ordered_checkpoint "
            "periodic_job scheduled_job zoned_job job_with_deadline failed_job paused_job library_job requested_job shard_group "
            "handover step_down disputed_lease paused_lease store_id standby").split()


@pytest.fixture(autouse=True)
def at_noon(clock):
    clock.step_wall(NOON - clock.time())


def write(name, clock, data, **members):
    """Each key, row or object gets one line."""
    lines = [f"{json.dumps(key)}: {json.dumps(value)}," for key, value in {"time": clock.time(), **members}.items()]
    with open(DIRECTORY / f"{name}-{os.environ['EA_TEST_RECORD']}.json", "x") as file:
        print("{", *lines, '"data": [', ",\n".join(map(json.dumps, data)), "]}", sep="\n", file=file)


@pytest.mark.parametrize("name", STORES)
def test_store(request, agents, clock, name):
    store = STORES[name](request)
    agent = agents(**store.settings, **LONG_TERMS)
    agent.program = released("election-agent")
    recorder = Recorder(clock, agent.start(clock=clock), store)
    omitted = os.environ.get("EA_TEST_RECORD_WITHOUT", "").split() + ["disputed_lease"] * (name != "quorum")
    features = [feature for feature in FEATURES if feature not in omitted]
    jobs = []
    for feature in features:
        if feature == "standby":
            jobs = [{field: job[field] for field in JOB_FIELDS if job.get(field)} for job in agent.json("GET", "/jobs")[1].get("jobs", [])]
        getattr(recorder, feature)()
    agent.stop()
    write(name, clock, store.save(), features=features, leases=recorder.leases, jobs=jobs, responses=recorder.responses)


@pytest.mark.parametrize("strategy", ["owner", "renew"])
def test_sidecar(request, clock, strategy):
    store = Kubernetes(request)
    wait_for(store.start_sidecar(request, "first", strategy=strategy, program=released("elector")).leads, "the Lease")
    write(strategy, clock, store.save())


def test_resumed_pause(request, agents, clock):
    """A long pause by a handover has ended, on a Redis server whose leaders use a short term."""
    store = STORES["redis"](request)
    agent = agents(**store.settings, **LONG_TERMS)
    agent.program = released("election-agent")
    recorder = Recorder(clock, agent.start(clock=clock), store)
    assert campaign(agent, "job", "a", 15000)[1]["elected"]
    recorder.electctl("elect", "handover", "job", "maintenance", f"{TERM_MS}ms", "--drain=0")
    recorder.electctl("elect", "resign", "job", "maintenance")
    clock.advance(2)
    agent.stop()
    write("resumed", clock, store.save())


def test_events(agents, redis, clock):
    """The messages that Redis publishes for a lease in database 1."""
    agent = agents(DRIVER="redis", REDIS_URLS=f"{redis.url}/1")
    agent.program = released("election-agent")
    agent.start(clock=clock)
    subscriber = redis.client()
    subscriber.call("SUBSCRIBE", "ela/events")
    assert campaign(agent, "job", "a", 15000)[1]["elected"]
    redis.call("PUBLISH", "ela/events", "end")
    write("events", clock, list(iter(lambda: subscriber.receive()[2], "end")))
    subscriber.close()
