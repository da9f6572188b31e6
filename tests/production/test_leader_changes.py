"""All client libraries and `electctl run` compete in one election on the production deployment."""
import contextlib
import itertools
import random
import time

import pytest

from deployment import Deployment
from harness import history, sdk
from harness.program import BUILD, SEED, Program, wait_for
from harness.stalls import now
from shared_stores import STORES
from workloads import TERM_MS

pytestmark = [pytest.mark.thorough, pytest.mark.serial]

CHANGES = 200


class Library(sdk.Adapter):
    def __init__(self, site, name, endpoints, bearer, journal):
        super().__init__(sdk.adapter_command(name), election="job", name=name, term=TERM_MS, endpoints=endpoints, bearer=bearer, ca_file=site.ca,
                         journal=journal)
        self.exits = itertools.cycle([("close", "finished"), ("return", "finished"), ("fail", "error")])
        self.query("stop_delay 50")  # an early resignation would show as an overlap

    def join(self):
        self.send("run")

    def leave(self):
        command, event = next(self.exits)
        self.send(command)
        self.expect(event)
        self.close()
        self.check_callbacks()


class Electctl(Program):
    WORK = 'step() { echo "$ELECTION_TOKEN" >>"$0"; sleep 0.02; }; trap "step; step; step; exit" TERM; while :; do step; done'

    def __init__(self, site, name, endpoints, bearer, journal):
        super().__init__()
        self.command = [BUILD / "electctl", "run", "job", "--candidate", name, "--term", f"{TERM_MS}ms", "--agent", endpoints, "--tls-ca", site.ca,
                        "--bearer", bearer, "--", "sh", "-c", self.WORK, journal]
        self.join()

    def join(self):
        self.run(*self.command)

    def leave(self):
        self.process.terminate()
        self.ended()


def last_token(journal):
    return int(["0", *journal.read_text().split("\n")][-2])


def restart_agents(site, journal):
    token = last_token(journal)
    for agent in site.agents:
        agent.stop()
        agent.spawn()
        site.wait_until_ready()
    remaining = [TERM_MS]

    def renewed():
        time.sleep(0.2)
        lease = wait_for(lambda: site.leader("job"), "the lease")
        assert int(lease["token"]) == token, "the rolling restart changed the leader"
        remaining.append(lease["expires_in"])
        return remaining[-1] > remaining[-2]

    wait_for(renewed, "a renewal")


def compete(site, journal):
    bearer, rng = site.grant("candidate default job"), random.Random(SEED)
    site.wait_until_ready()
    site.wait_for_rules()
    clients = {}
    for name in (*sdk.LANGUAGES, "asyncio", "electctl"):
        endpoints = ",".join(rng.sample(site.urls, len(site.urls)))
        clients[name] = site.programs[name] = (Electctl if name == "electctl" else Library)(site, name, endpoints, bearer, journal)
        site.stack.callback(clients[name].kill)

    token, resting = 0, []
    for change in range(CHANGES + 1):
        vacated = now()
        wait_for(lambda: last_token(journal) > token, "the next leader to work")
        assert history.liveness({"job": []}, vacated, now(), TERM_MS / 1000, stalled=site.stalls.between) == []
        token = last_token(journal)
        lease = wait_for(lambda: site.leader("job"), "the lease")
        assert int(lease["token"]) == token
        if len(resting) == len(clients) - 1:  # former leaders sit out until every client has led
            while resting:
                resting.pop().join()
        if change == CHANGES // 2:
            restart_agents(site, journal)
        resting.append(clients[lease["leader"].split(".")[0]])
        resting[-1].leave()


def test_200_leader_changes_without_an_overlap(tmp_path):
    journal = tmp_path / "journal"
    journal.touch()
    with contextlib.ExitStack() as stack:
        site = Deployment(tmp_path, stack, STORES["redis"])
        try:
            compete(site, journal)
        finally:
            site.print_logs()
    assert sdk.stale_writes(journal) == []
    assert len(set(journal.read_text().split())) > CHANGES
