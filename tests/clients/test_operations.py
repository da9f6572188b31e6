"""Every client in every routine operation, with the default term.

After each step, the leaders and shard owners still have their leases, jobs run, a follower takes over, and an observer reports it.
"""
import contextlib
import functools
import json
import subprocess
import time

import pytest

from c_clients import C_CLIENTS, CClient
from harness import sdk
from harness.program import Program, wait_for
from harness.shard_workers import VARIANTS, Group
from job_programs import HERE, Slot, last_attempt, start_replica, store_checkpoint
from operations import NO_NEW_CLIENTS, OPERATIONS, Deployment
from scenario import ask

pytestmark = [pytest.mark.thorough, pytest.mark.timed]
TERM_MS = 15000


def resign(rig, leader):
    token, expiry, _ = read_leases(rig.agent, ["job"])["job"]
    leader.close()
    assert (rig.lease() or {}).get("token") != token and time.monotonic() < expiry, "the leader has left its lease to expire"


class Library:
    """A process for each role, so that no role benefits from another's connections."""

    def __init__(self, deployment, endpoints, language):
        rig, home = deployment.rig, deployment.home
        env = {"ELECTION_TLS_CA": home / "server-cas", "ELECTION_TLS_CERT": home / "tls.crt", "ELECTION_TLS_KEY": home / "tls.key",
               "ELECTION_ENDPOINTS": endpoints, "ELECTION_BEARER_FILE": home / "bearer"}
        self.rig, self.elections = rig, ["job", "long", "orders.0-of-2", "orders.1-of-2"]
        self.shards = deployment.stack.enter_context(Group([endpoints], env, count=2, term=TERM_MS))
        self.member = self.shards.worker(language).join()
        slot = Slot(-5)
        store_checkpoint(rig.agent, "long", slot.record())
        self.jobs = start_replica(rig, language, "a", endpoints, ["env", *(f"{name}={value}" for name, value in env.items())], term=TERM_MS)
        self.jobs.add("long", slot.schedule, "gate").add("tick", "@every 2s").supervise()
        start = functools.partial(rig.candidate, endpoints, command=sdk.adapter_command(language), term=TERM_MS, env=env)
        self.leader = start()
        self.leader.expect("started")
        self.follower, self.observer = start(), start(mode="none")
        ask(self.observer, "watch", "watched")
        self.wait_for_follower()
        if language == "typescript":  # This job blocks the event loop, so a thread renews its lease.
            rig.programs.append(blocking := Program().run(*sdk.program(language, HERE / "blocking.mjs"), json.dumps({"termMs": TERM_MS}),
                                                          env=sdk.environment(**env), stdin=subprocess.PIPE, start_new_session=True))
            blocking.wait_for(lambda: "blocked" in blocking.log, "the job to block", 60)
            self.elections.append("report")
        self.jobs.wait_for(lambda: self.jobs.times("started", "long"), "the long job")
        self.shards.balanced(self.member)

    def wait_for_follower(self):
        self.follower.wait_for(lambda: ask(self.follower, "status").get("last_contact"), "the follower's first campaign")

    def run_job(self):
        before = len(self.jobs.times("started", "tick"))
        self.jobs.wait_for(lambda: len(self.jobs.times("started", "tick")) > before, "the next run")
        assert len(set(times := self.jobs.times("started", "tick"))) == len(times), "a run was repeated"

    def fail_over(self):
        value = str(time.time_ns())
        ask(self.leader, f"write_checkpoint {value}", "written")
        resign(self.rig, self.leader)
        assert self.leader.expect("canceled")["reason"] == "closed"
        token = self.follower.expect("started")["token"]
        assert ask(self.follower, "read_checkpoint", "checkpoint")["value"] == value
        self.observer.wait_for(lambda: self.observer.all("watched")[-1].get("fencing_token") == token, "the observer")
        self.leader, self.follower = self.follower, self.leader
        self.follower.send("run")
        self.wait_for_follower()
        assert not sdk.stale_writes(self.rig.journal) and len(self.shards.tenures()) == 2 == len(self.shards.owners())


class CProgram:
    """Only electctl has jobs and a separate observer. The other two report their election's leader to the application."""

    elections = ["job"]

    def __init__(self, deployment, endpoints, client):
        token, flags = deployment.callers.tokens["fixed"], ["--tls-ca=server-cas", "--tls-cert=tls.crt", "--tls-key=tls.key"]
        self.arguments = {"libelection": ["ca=server-cas", "cert=tls.crt", "key=tls.key", f"token={token}"],
                          "electctl": [*flags, f"--bearer={token}"], "sidecar": [*flags, "--bearer-file=bearer"]}[client]
        self.deployment, self.endpoints, self.client, self.started = deployment, endpoints, client, 0
        self.leader = self.start()
        self.leader.wait_for(self.leader.works, "the leader")
        self.follow()
        if client == "electctl":
            self.observer = deployment.electctl(endpoints, "watch", "job", "-o", "json")
            self.observer.wait_for(lambda: self.observer.log, "the observer")
            self.start_job()

    def start(self):
        self.started += 1
        one = CClient(self.client, self.endpoints, f"host-{self.started}", TERM_MS, self.arguments, cwd=self.deployment.home)
        return self.deployment.stack.enter_context(contextlib.closing(one))

    def follow(self):
        self.follower = self.start()
        leader = self.deployment.rig.lease()["leader"].partition(".")[0]
        self.follower.wait_for(lambda: leader in self.follower.output, "the follower to report the leader")

    def start_job(self):
        """The run lasts until the next step is complete."""
        name = self.job_name = f"backup-{time.monotonic_ns()}"
        self.job = self.deployment.electctl(self.endpoints, "run", "--once-per=7d", name, "--", "sh", "-c", f"echo ran; until [ -e {name} ]; do sleep 0.2; done")
        self.job.wait_for(lambda: "ran" in self.job.log, "the run")

    def run_job(self):
        if self.client == "electctl":
            (self.deployment.home / self.job_name).touch()
            assert self.job.ended() == 0 and last_attempt(self.deployment.rig.agent, self.job_name)[:3] == ("succeeded", 0, 1), self.job.output
            self.start_job()

    def fail_over(self):
        assert not self.leader.all("canceled") and not self.follower.all("started")
        resign(self.deployment.rig, self.leader)
        self.follower.wait_for(self.follower.works, "the follower to lead")
        if self.client == "electctl":
            token = self.deployment.rig.lease()["token"]
            self.observer.wait_for(lambda: token in self.observer.output, "the observer")
        self.leader = self.follower
        self.follow()


def read_leases(agent, elections):
    """The fencing token of each lease, and a lower and an upper bound on its expiry."""
    leases = {}
    for name in elections:
        sent, lease = time.monotonic(), agent.json("GET", f"/election/{name}")[1]
        assert "token" in lease, f"{name} has no leader"
        leases[name] = lease["token"], sent + lease["expires_in"] / 1000, time.monotonic() + lease["expires_in"] / 1000
    return leases


def wait_for_renewals(agent, before):
    def are_renewed():
        time.sleep(0.2)
        leases = read_leases(agent, before)
        assert [name for name in before if leases[name][0] != before[name][0]] == [], "these leases have ended"
        return all(leases[name][1] > after[name][2] + 0.2 for name in before)

    after = read_leases(agent, before)
    wait_for(are_renewed, "a renewal of each lease")


@pytest.mark.parametrize("client", [*VARIANTS, *C_CLIENTS])
@pytest.mark.parametrize("operation", OPERATIONS)
def test_a_client_works_through_a_routine_operation(bare_rig, pki, operation, client):
    with contextlib.ExitStack() as stack:
        deployment = Deployment(bare_rig, pki, stack)
        steps = operation(deployment)
        roles = (Library if client in VARIANTS else CProgram)(deployment, next(steps), client)
        leases = read_leases(bare_rig.agent, roles.elections)
        for state in steps:
            wait_for_renewals(bare_rig.agent, leases)
            if state != NO_NEW_CLIENTS:
                roles.run_job()
                roles.fail_over()
                leases |= read_leases(bare_rig.agent, ["job"])
