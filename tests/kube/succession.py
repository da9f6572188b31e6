#!/usr/bin/env python3
"""Programs with client-go's leader election, an elector and candidates of an agent share Leases, and every leader falls silent or lets go in
its turn. Nobody may lead while another one does.

    tests/kube/succession.py [--changes 200] [--elections 8] [--seed N]        (EA_TEST_BUILD: the built programs)
"""
import argparse
import http.client
import json
import pathlib
import random
import sys
import tempfile
import threading
import time

sys.path[:0] = [str(pathlib.Path(__file__).parent), str(pathlib.Path(__file__).parents[1] / "integration")]

import apiserver  # noqa: E402
from clientgo import LeaderElector  # noqa: E402
from elector import Elector, pod  # noqa: E402
from harness.agent import Agent, free_port, wait_for  # noqa: E402
from kubeapi import KubeApi  # noqa: E402

TERM_MS = 2000  # of the agent's candidates; the electors' leases have as much
FOREVER = float("inf")


class Tenures:
    """Who led when, by time.monotonic(). An elector only tells that it led at some moment between a question and its answer."""

    def __init__(self):
        self.lock = threading.Lock()
        self.tenures = []  # [who, began, ended]
        self.moments = []  # (who, asked, answered)

    def began(self, who, when):
        with self.lock:
            self.tenures.append([who, when, FOREVER])

    def ended(self, who, when):
        with self.lock:
            next(t for t in reversed(self.tenures) if t[0] == who)[2] = when

    def saw(self, who, asked, answered):
        with self.lock:
            self.moments.append((who, asked, answered))

    def leader(self):
        """Who leads now, as far as is known."""
        now = time.monotonic()
        with self.lock:
            led = [who for who, began, ended in self.tenures if began <= now < ended]
            return led[-1] if led else self.moments[-1][0] if self.moments and now - self.moments[-1][2] < 0.1 else None

    def overlaps(self):
        with self.lock:
            found = []
            for i, (who, began, ended) in enumerate(self.tenures):
                found += [(who, other, min(ended, e) - max(began, b)) for other, b, e in self.tenures[i + 1:]
                          if other != who and max(began, b) < min(ended, e)]
                found += [(who, other, answered - asked) for other, asked, answered in self.moments
                          if other != who and began < asked and answered < ended]
            return found


class GoProgram:
    def __init__(self, api, election, tenures, **options):
        self.name = "go-old" if options.get("old") else "go"
        self.elector = LeaderElector(api, election, self.name, lambda t: tenures.began(self.name, t), lambda t: tenures.ended(self.name, t),
                                     retry_period=0.2, token="agent", **options).start()

    def fall_silent(self):
        self.elector.lock.cut = True

    def let_go(self):
        self.elector.stop()

    def come_back(self):
        self.elector.lock.cut = False
        if self.elector.over.is_set():
            self.elector.start()

    def close(self):
        self.elector.lock.cut = True
        self.elector.stop()


class Candidate:
    """Of an agent. It extends several times a second, so that renewals fall into the same second of renewTime."""

    name = "candidate"

    def __init__(self, agent, election, tenures):
        self.agent, self.path, self.tenures = agent, f"/election/{election}", tenures
        self.silent, self.over, self.until = threading.Event(), threading.Event(), None
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def ask(self, method, **body):
        connection = http.client.HTTPConnection("127.0.0.1", self.agent.http_port, timeout=10)
        try:
            connection.request(method, self.path, json.dumps(body))
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read() or "{}")
        except (OSError, http.client.HTTPException):
            return 0, {}
        finally:
            connection.close()

    def run(self):
        while not self.over.wait(0.15):
            if self.silent.is_set():
                continue
            sent = time.monotonic()
            leads = self.until is not None and sent < self.until
            status, answer = self.ask("PATCH", leader=self.name, term=TERM_MS) if leads else self.ask("POST", candidate=self.name, term=TERM_MS)
            now = time.monotonic()
            good = status == 200 and (leads or answer["elected"])
            if good and now < sent + answer["expires_in"] / 1000:
                if not leads or now >= self.until:
                    self.tenures.began(self.name, now)
                self.until = sent + answer["expires_in"] / 1000
                self.tenures.ended(self.name, self.until)

    def fall_silent(self):
        self.silent.set()

    def let_go(self):
        self.silent.set()
        time.sleep(0.2)  # what it has asked is answered
        if self.until is not None:
            self.tenures.ended(self.name, min(self.until, time.monotonic()))
            self.until = None
            self.ask("DELETE", leader=self.name)

    def come_back(self):
        self.silent.clear()

    def close(self):
        self.over.set()
        self.thread.join()


class Sidecar:
    """An elector with the strategy renew, that is asked all the time."""

    name = "elector"

    def __init__(self, api, election, tenures, folder):
        self.api, self.token, self.tenures = api, f"token-{election}", tenures
        api.tokens[self.token] = f"user-{election}"
        config = folder / f"{election}.kubeconfig"
        config.write_text(json.dumps(apiserver.kubeconfig(api, self.token, None)))
        api.put(pod(self.name))
        self.elector = Elector(folder / election, self.name, config, election=election, strategy="renew", lease_duration=f"{TERM_MS // 1000}s",
                               log_level="info", http=f"127.0.0.1:{free_port()}").start()
        self.port = self.elector.ports["leader"]
        self.faults, self.over = [], threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)
        self.thread.start()

    def watch(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=5)
        while not self.over.wait(0.02):
            asked = time.monotonic()
            try:
                connection.request("GET", "/")
                name = json.loads(connection.getresponse().read()).get("name")
            except (OSError, http.client.HTTPException):
                connection.close()  # and is made again
                continue
            if name == self.name:
                self.tenures.saw(self.name, asked, time.monotonic())

    def fall_silent(self):
        self.faults.append(self.api.fault(user=self.api.tokens[self.token], close=True))

    def let_go(self):
        self.elector.stop()

    def come_back(self):
        for fault in self.faults:
            fault.spec["times"] = 0
        self.faults.clear()
        if self.elector.process.poll() is not None:
            self.elector.ports = {}
            self.elector.start()

    def close(self):
        self.over.set()
        self.thread.join()
        self.elector.stop()


def change_leaders(members, tenures, changes, rng):
    """Lets leader after leader fall silent or let go, `changes` times. Only one of the others can hear of it and follow, or the quickest would
    always do."""
    leader = wait_for(tenures.leader, "a first leader", 20)
    for _ in range(changes):
        member, = (m for m in members if m.name == leader)
        heir = rng.choice([m for m in members if m is not member])
        others = [m for m in members if m not in (member, heir)]
        time.sleep(rng.uniform(0.3, 1.3))  # it renews, several times within a second
        for other in others:
            other.fall_silent()
        (member.let_go if rng.random() < 0.3 else member.fall_silent)()
        leader = wait_for(lambda old=leader: (now := tenures.leader()) != old and now, f"{heir.name} to lead after {leader}", 30)
        for back in (member, *others):
            back.come_back()


def run(changes, elections, seed, folder):
    """The overlaps: (election, who, other, seconds)."""
    folder = pathlib.Path(folder)
    rng = random.Random(seed)
    api = KubeApi(port=free_port(), tokens={"agent": "agent"})
    config = folder / "agent.kubeconfig"
    config.write_text(json.dumps(apiserver.kubeconfig(api, "agent", None)))
    agent = Agent(folder / "agent", DRIVER="kubernetes", KUBE_IN_CLUSTER="false", KUBE_CONFIG=config).start()
    found, failed, everybody, threads = [], [], [], []

    def one(election, share, chance):
        tenures = Tenures()
        members = [GoProgram(api, election, tenures), GoProgram(api, election, tenures, old=True), Candidate(agent, election, tenures),
                   Sidecar(api, election, tenures, folder)]
        everybody.extend(members)
        try:
            change_leaders(members, tenures, share, chance)
        except AssertionError as error:
            failed.append(f"{election}: {error}")
        found.extend((election, *overlap) for overlap in tenures.overlaps())

    for i in range(elections):
        share = changes // elections + (i < changes % elections)
        threads.append(threading.Thread(target=one, args=(f"shared-{i}", share, random.Random(rng.random()))))
        threads[-1].start()
    for thread in threads:
        thread.join()
    for member in everybody:
        member.close()
    agent.stop()
    api.close()
    assert not failed, failed
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--changes", type=int, default=200)
    parser.add_argument("--elections", type=int, default=8, help="that change their leaders at the same time")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    args = parser.parse_args()
    print(f"seed {args.seed}", flush=True)
    with tempfile.TemporaryDirectory() as folder:
        found = run(args.changes, args.elections, args.seed, folder)
    for overlap in found:
        print("%s: %s led while %s did, for %.3f s" % overlap)
    print(f"{args.changes} changes of leader, {len(found)} overlaps")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
