#!/usr/bin/env python3
"""Fails over replicated stores under agents, `electctl run --store` and libelection. README.md describes the checks.

The last line is `N passed, N failed, N skipped`, in failovers. A failure skips the remaining failovers of its store and kind.
"""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "integration"), str(HERE)]
from clusters import CLUSTERS, INTERRUPTED, poll  # noqa: E402
from harness import history  # noqa: E402
from harness.agent import Agent  # noqa: E402
from harness.program import BUILD, SANITIZER, Program  # noqa: E402
from harness.run import ABORTED  # noqa: E402
from harness.stalls import Stalls, Watcher, now  # noqa: E402
from redis_cluster import RedisCluster  # noqa: E402
from spread_leaders import SpreadLeaders  # noqa: E402

CLUSTERS["cluster"] = RedisCluster
# The step that starts each kind of failover. A store runs the kinds whose step it has.
KINDS = {"planned": "switch_over", "crash": "crash", "return": "fail", "removal": "remove", "silent": "go_silent"}
CLIENTS = ("agents", "electctl", "libelection")
REPORT_S = 0.2
# `read` waits without starting a process.
WORK = f'exec 3<> <(:); while :; do echo "$ELECTION_CANDIDATE is working with token $ELECTION_TOKEN"; read -t {REPORT_S} -u 3; done'


class Candidate(Program):
    """Reports its work to the election's pipe. `log` is its standard error."""

    def __init__(self, election, name):
        super().__init__()
        self.name, self.started, self.dismissed = name, now(), False
        route, term = election.route, f"{election.route.term * 1000:.0f}"
        env = {key: value for key, value in os.environ.items() if not key.startswith(("ELECTION_", "ELECTCTL_"))}
        if route.redis_mode:
            env.update(ELECTION_REDIS_CLUSTER="1")
        if election.client == "libelection":
            command = [BUILD / "tests/production/library_worker", name, election.name, term]
            env.update(ELECTION_STORE=route.url, ELECTION_PREFIX=route.name)
        else:
            target = ["--host", ",".join(agent.url for agent in route.agents)] if election.client == "agents" else [
                "--store", route.url, "--redis-prefix", route.name, *(["--redis-mode", route.redis_mode] if route.redis_mode else [])]
            command = [BUILD / "electctl", "run", election.name, "--candidate", name, "--term", f"{term}ms", *target,
                       *(["--restart"] if election.steady else []), "--", "bash", "-c", WORK]
        self.run(*command, env=env, stdout=election.input, stderr=subprocess.PIPE)

    def read(self, process):
        for line in process.stderr:
            self.hear(f"{now():.3f} {line.rstrip()}")


class Lease:
    def __init__(self, token, candidate):
        self.token, self.candidate = token, candidate
        self.first = self.last = now()


class Election:
    """Its candidates share a pipe, which orders their work exactly.

    A steady election has a leader and a follower, and a busy one has only a leader. The follower and the busy leader are replaced every
    third of the term, so that a failover meets grants, resignations and processes that have never seen the old primary."""

    def __init__(self, route, client, steady):
        self.route, self.client, self.steady = route, client, steady
        self.name = f"{route.name}-{client}-{'steady' if steady else 'busy'}"
        self.leases, self.found, self.everyone = [], [], {}
        self.output, self.input = os.pipe()
        self.candidates = [self.start_candidate() for _ in range(2 if steady else 1)]
        threading.Thread(target=self.record, daemon=True).start()

    def start_candidate(self):
        name = f"c{len(self.everyone)}"
        self.everyone[name] = Candidate(self, name)
        return self.everyone[name]

    def record(self):
        with open(self.output) as lines:
            for line in lines:
                name, token = line.split()[0], int(line.split()[-1])
                previous = self.leases[-1] if self.leases else None
                if previous and (previous.token, previous.candidate) == (token, name):
                    previous.last = now()
                    continue
                if previous and token <= previous.token:
                    self.found.append(f"{self.name}: two leaders at {now():.3f}: {name} works with token {token} "
                                      f"after {previous.candidate} with token {previous.token}")
                self.leases.append(Lease(token, name))

    def tend(self):
        for i, candidate in enumerate(self.candidates):
            if not candidate.running():
                status = candidate.ended()
                expected = (0, 128 + signal.SIGTERM, -signal.SIGTERM) if candidate.dismissed else ()
                if status not in (*expected, ABORTED) or SANITIZER.search(candidate.output):
                    self.found.append(f"{self.name}: {candidate.name} exited with status {status}: {candidate.log[-3:]}")
                self.candidates[i] = self.start_candidate()
            elif self.has_leader() and (candidate is self.leader()) != self.steady and now() > candidate.started + self.route.term / 3:
                if not candidate.dismissed:
                    candidate.dismissed = True
                    candidate.signal(signal.SIGTERM)

    def leader(self):
        return self.everyone[self.leases[-1].candidate]

    def has_leader(self):
        """On a busy machine, a candidate can report its work before start_candidate() has registered it."""
        return bool(self.leases) and self.leases[-1].last > now() - 1 and self.leases[-1].candidate in self.everyone

    def has_recovered(self, since):
        """A busy election must have elected a process that started after `since`."""
        return self.has_leader() and (self.steady or self.leader().started > since)

    def led(self):
        return [(lease.first, lease.last + REPORT_S) for lease in list(self.leases)]

    def stop(self):
        for candidate in self.candidates:
            candidate.signal(signal.SIGKILL)  # the supervisor of `electctl run` stops the command
        for candidate in self.candidates:
            candidate.ended()
        os.close(self.input)


class Route:
    """One way to reach the store, with two agents and its own key prefix, so that no other route starts its hold-off."""

    def __init__(self, directory, stack, name, url, term, redis_mode):
        self.name, self.url, self.term, self.redis_mode = name, url, term, redis_mode
        self.outages, self.agents, self.elections = [], [], []
        for i in range(2):
            self.agents.append(Agent(directory / f"{name}-{i}", DRIVER=None, EMBEDDED_PATH=None, STORE=url, KEY_PREFIX=name, REDIS_MODE=redis_mode))
            stack.callback(self.agents[-1].stop)
            self.agents[-1].start()
        for client in CLIENTS:
            for steady in True, False:
                self.elections.append(Election(self, client, steady))
                stack.callback(self.elections[-1].stop)

    def led(self):
        return {election.name: election.led() for election in self.elections}


class Scenario:
    def __init__(self, directory, stack, store, term, routes):
        self.cluster, self.stack = CLUSTERS[store](directory, stack), stack
        self.cluster.term = term or self.cluster.term
        self.cluster.wait_until_healthy()
        urls = {name: url for name, url in self.cluster.routes.items() if not routes or name in routes}
        assert urls, f"{store} has only the routes {list(self.cluster.routes)}"
        for name in urls:
            poll(lambda: self.cluster.accepts_writes(name), f"the route {name}")
        self.routes = [Route(directory, stack, name, url, self.cluster.term, getattr(self.cluster, "redis_mode", None)) for name, url in urls.items()]
        self.elections = [election for route in self.routes for election in route.elections]
        self.agents = {agent.directory.name: agent for route in self.routes for agent in route.agents}
        self.stalls = Stalls(lambda: {name: program.process.pid for name, program in self.programs().items() if program.process})
        for watcher in self.stalls, Watcher(lambda: [election.tend() for election in self.elections], 0.25):
            watcher.start()
            stack.callback(watcher.stop)
        poll(lambda: all(election.leases for election in self.elections), "the first leaders")
        self.began = now()

    def programs(self):
        """The processes whose stalls count. The other candidates wait mostly while they start, which takes a small part of a term."""
        candidates = {e.name: e.leader() for e in self.elections if e.steady and e.leases}
        return {**self.cluster.programs, **self.agents, **candidates}

    def violations(self):
        found = [violation for election in self.elections for violation in election.found[:3]]
        for route in self.routes:
            found += history.liveness(route.led(), self.began, now(), route.term, self.cluster.holdoff, route.outages, self.stalls.between)
        return found

    def wait_for_recovery(self, since, seconds=0):
        waiting = list(self.elections)

        def recovered():
            waiting[:] = [election for election in waiting if election.steady or not election.has_recovered(since)]
            return now() > since + seconds and all(election.has_recovered(since) for election in waiting)

        poll(lambda: recovered() or self.violations(), "every election to recover")

    def wait_for_writes(self, route, since):
        poll(lambda: self.cluster.accepts_writes(route.name), f"the route {route.name} to accept writes")
        route.outages.append((since, now()))

    def steady_leases(self):
        return {election: election.leases[-1] for election in self.elections if election.steady}

    def ended(self, leases):
        return {election: lease for election, lease in leases.items() if election.leases[-1] is not lease or lease.last < now() - self.cluster.term / 2}

    def check_kept(self, leases, event):
        found = []
        for election, lease in self.ended(leases).items():
            stall = self.stalls.between(lease.last - self.cluster.term * 2 / 3, lease.last)
            message = f"{election.name}: {event} ended the lease of {lease.candidate} at {lease.last:.3f}, after {stall:.1f} s of stalls"
            if stall < self.cluster.term / 4:
                found.append(message)
            else:
                print(f"excused by stalls: {message}", flush=True)
        return found

    def check_reported(self, leases, logged):
        found = [f"agent {name} logged no warning" for name, agent in self.agents.items()
                 if not any(event["level"] in ("warning", "error") for event in agent.events()[logged[name]:])]
        for election, lease in self.ended(leases).items():
            if not any(float(line.split()[0]) > self.began for line in election.everyone[lease.candidate].log):
                found.append(f"{election.name}: {lease.candidate} lost its lease without a message")
        return found

    def fail_over(self, kind):
        """Returns (figures, violations)."""
        spread = kind == "silent" and self.stack.enter_context(SpreadLeaders(self.routes, self.stalls))
        cluster, began = self.cluster, now()
        leases, logged = self.steady_leases(), {name: len(agent.events()) for name, agent in self.agents.items()}
        assert not INTERRUPTED.is_set(), "interrupted"
        getattr(cluster, KINDS[kind])()
        cluster.wait_for_promotion()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda route: self.wait_for_writes(route, began), self.routes))
        self.wait_for_recovery(now())
        found = self.check_reported(leases, logged)
        if spread:
            self.wait_for_recovery(began, cluster.term)
            found += self.check_kept(leases, "the silent host") + spread.finish()
        if not cluster.holdoff:
            found += [f"agent {name} started a hold-off" for name, agent in self.agents.items() if "may have lost commits" in agent.output]
        if kind == "return" and not self.violations():
            current = self.steady_leases()
            cluster.bring_back()
            self.wait_for_recovery(now(), cluster.term)
            found += self.check_kept(current, "the old primary's return")
        cluster.repair()
        cluster.wait_until_healthy()
        if kind in ("planned", "removal"):
            found += self.check_kept(leases, "the planned failover")
        found += self.violations()
        figures = self.figures(began, leases)
        self.began = now()
        return figures, found

    def figures(self, began, leases):
        def longest(with_outages):
            return max((last - first for route in self.routes
                        for _, first, last in history.vacancies(route.led(), began, now(), () if with_outages else route.outages)), default=0)

        outages = ", ".join(f"{route.name} {route.outages[-1][1] - began:.1f} s" for route in self.routes)
        return (f"began at {began:.3f}; no writes for: {outages}; no leader for {longest(True):.1f} s, {longest(False):.1f} s of it with a writable "
                f"store; {len(self.ended(leases))} of {len(leases)} steady leases ended; stalls {self.stalls.between(began, now()):.1f} s")

    def logs(self):
        programs = {**self.cluster.programs, **self.agents, **{f"{e.name} {c.name}": c for e in self.elections for c in list(e.everyone.values())[-3:]}}
        return "\n".join(f"{name}: {line}" for name, program in programs.items() for line in getattr(program, "log", [])[-25:])


def run(store, kind, failovers, term=None, routes=None):
    """Returns how many failovers passed, and the violations of the first one that failed."""
    with tempfile.TemporaryDirectory(prefix="store-failovers-") as directory, contextlib.ExitStack() as stack:
        scenario = Scenario(pathlib.Path(directory), stack, store, term, routes)
        for number in range(failovers):
            try:
                figures, found = scenario.fail_over(kind)
            except AssertionError as error:
                figures, found = "did not complete", [str(error), *scenario.violations()]
            print(f"{time.strftime('%H:%M:%S')} {store}, {kind} {number + 1}: {figures}", flush=True)
            if found:
                print(scenario.logs(), *(f"{store}, {kind}: {violation}" for violation in found), sep="\n", flush=True)
                return number, found
    return failovers, []


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--failovers", type=int, default=2, help="of each kind on each store (default: 2)")
    parser.add_argument("--stores", nargs="+", choices=CLUSTERS, default=list(CLUSTERS))
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--routes", nargs="+", help="default: all")
    options = parser.parse_args()
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: INTERRUPTED.set())
    results = []
    for store in options.stores:
        with concurrent.futures.ThreadPoolExecutor() as pool:  # the scenarios mostly wait
            runs = [pool.submit(run, store, kind, options.failovers, routes=options.routes) for kind in options.kinds
                    if hasattr(CLUSTERS[store], KINDS[kind])]
            while concurrent.futures.wait(runs, timeout=1).not_done:
                pass  # signal handlers run only when this thread wakes up
            results += [one.result() for one in runs]
    passed, failed = sum(count for count, _ in results), sum(bool(found) for _, found in results)
    print(f"{passed} passed, {failed} failed, {len(results) * options.failovers - passed - failed} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
