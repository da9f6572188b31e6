"""The mixed workload of restarts.py, for agents and for etcd. Each candidate is a thread that follows the client protocol."""
import abc
import base64
import contextlib
import http.client
import itertools
import json
import threading
import time
from collections.abc import Callable
from typing import Any

TERM_S = 15
JOB_TERM_S = 120
JOB_INTERVAL_S = 3.0
JOB_RUN_S = 5.0
PAUSE_TERM_S = 3600
PROBE_TERM_S = 3
PROBE_INTERVAL_S = 0.4
RETRY_S = 0.7
WAIT_S = 5
# A library waits at the agent, sends its fencing token and writes checkpoints. The others poll and send no token, and
# "campaign" also renews by campaigning.
SERVICES = ["library"] * 6 + ["extend"] * 2 + ["campaign"] * 2

now = time.monotonic


class Unavailable(Exception):
    """No server could decide the request."""


class Candidate(abc.ABC):
    """campaign() and renew() return whether the candidate leads, and set its deadline if it does."""

    timeout_s: float

    def __init__(self, ports: list[int], election: str, name: str, term_s: int, style: str) -> None:
        self.ports, self.election, self.name, self.term_s, self.style = ports, election, name, term_s, style
        self.sent = self.deadline = 0.0

    def call(self, method: str, path: str, body: dict[str, Any]) -> dict[str, Any]:
        """Fails over between the servers. A rejection returns an empty result."""
        for _ in range(len(self.ports)):
            self.sent = now()
            connection = http.client.HTTPConnection("127.0.0.1", self.ports[0], timeout=self.timeout_s)
            with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
                connection.request(method, path, json.dumps(body))
                response = connection.getresponse()
                text = response.read()
                if response.status in (400, 405):
                    raise ValueError(f"invalid request {method} {path}: {text!r}")
                if response.status in (200, 404, 409):
                    return json.loads(text.splitlines()[0]) if response.status == 200 else {}
            self.ports = self.ports[1:] + self.ports[:1]
        raise Unavailable

    @abc.abstractmethod
    def campaign(self, wait: bool = False) -> bool: ...

    @abc.abstractmethod
    def renew(self) -> bool: ...

    @abc.abstractmethod
    def resign(self) -> None: ...

    @abc.abstractmethod
    def write_checkpoint(self) -> None: ...

    def pause(self) -> bool:
        return self.campaign()


class AgentCandidate(Candidate):
    timeout_s = 2 * WAIT_S

    def request_lease(self, method: str, **fields: object) -> bool:
        result = self.call(method, f"/election/default/{self.election}", {"term": self.term_s * 1000, **fields})
        if not result.get("elected" if method == "POST" else "token"):
            return False
        self.token, self.deadline = result["token"], self.sent + result["expires_in"] / 1000
        return True

    def identity(self) -> dict[str, str]:
        return {"leader": self.name, **({"token": self.token} if self.style == "library" else {})}

    def campaign(self, wait: bool = False) -> bool:
        return self.request_lease("POST", candidate=self.name, wait=WAIT_S * 1000 * wait) and (not wait or self.renew())

    def renew(self) -> bool:
        return self.campaign() if self.style == "campaign" else self.request_lease("PATCH", **self.identity())

    def resign(self) -> None:
        self.call("DELETE", f"/election/default/{self.election}", self.identity())

    def write_checkpoint(self) -> None:
        self.call("PUT", f"/elections/default/{self.election}/checkpoint", {**self.identity(), "value": str(now())})

    def pause(self) -> bool:
        return self.request_lease("PUT", leader=self.name)


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class EtcdCandidate(Candidate):
    """The leader is the candidate that has created the election's key, attached to its lease. All followers poll."""

    timeout_s = 1  # etcd reports a proposal that was lost with its Raft leader only after 7 s
    lease = None

    def campaign(self, wait: bool = False) -> bool:
        key = encode(self.election)
        if found := self.call("POST", "/v3/kv/range", {"key": key}).get("kvs"):
            return found[0]["lease"] == self.lease and self.renew()  # the response to an earlier campaign may have been lost
        self.lease = self.call("POST", "/v3/lease/grant", {"TTL": self.term_s}).get("ID")
        create = {"compare": [{"key": key, "target": "CREATE", "create_revision": 0}], "success": [{"request_put": {"key": key, "lease": self.lease}}]}
        return bool(self.lease) and self.call("POST", "/v3/kv/txn", create).get("succeeded", False) and self.renew()

    def renew(self) -> bool:
        result = self.call("POST", "/v3/lease/keepalive", {"ID": self.lease}).get("result")
        if result is None:
            raise Unavailable  # a stream reports its errors in the body
        self.deadline = self.sent + int(result.get("TTL", 0))
        return "TTL" in result

    def resign(self) -> None:
        self.call("POST", "/v3/lease/revoke", {"ID": self.lease})

    def write_checkpoint(self) -> None:
        self.call("POST", "/v3/kv/put", {"key": encode(f"checkpoint/{self.election}"), "value": encode(str(now()))})


class Workload(contextlib.AbstractContextManager):
    """Ten services with two candidates each, twenty jobs a minute, a paused service, and a probe that campaigns in new elections."""

    def __init__(self, client: type[Candidate], ports: list[int]) -> None:
        self.client, self.ports, self.numbers = client, ports, itertools.count()
        self.lock, self.stopped = threading.Lock(), threading.Event()
        self.errors: list[Exception] = []
        self.leaders: dict[str, set[Candidate]] = {}
        self.probes: list[float] = []  # the times at which the probe was elected
        self.lost: list[str] = []  # the election of each lease that a service has lost
        self.overlaps: set[str] = set()  # the elections that had two leaders
        self.stall_s = 0.0  # the longest time that the probe woke up late

    def start(self) -> None:
        self.pause("paused")
        self.spawn(self.serve, "paused", "library", 0)
        for (i, style), replica in itertools.product(enumerate(SERVICES), range(2)):
            self.spawn(self.serve, f"{style}-{i}", style, i / len(SERVICES) * TERM_S / 3 + replica)  # spreads the renewals evenly
        self.spawn(self.schedule_jobs)
        self.spawn(self.probe)

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        if self.errors:
            raise self.errors[0]

    def spawn(self, function: Callable[..., None], *arguments: object) -> None:
        def run() -> None:
            try:
                function(*arguments)
            except Exception as error:
                self.errors.append(error)

        threading.Thread(target=run, daemon=True).start()

    def candidate(self, election: str, term_s: int, style: str = "library") -> Candidate:
        number = next(self.numbers)
        first = number % len(self.ports)
        return self.client(self.ports[first:] + self.ports[:first], election, f"candidate-{number}", term_s, style)

    def record_leader(self, candidate: Candidate) -> None:
        with self.lock:
            leaders = {one for one in [*self.leaders.get(candidate.election, ()), candidate] if one.deadline > now()}
            self.leaders[candidate.election] = leaders
            if len(leaders) > 1:
                self.overlaps.add(candidate.election)

    def release(self, candidate: Candidate) -> None:
        candidate.deadline = 0
        with contextlib.suppress(Unavailable):
            candidate.resign()

    def pause(self, election: str) -> Candidate:
        operator = self.candidate(election, PAUSE_TERM_S)
        if not operator.pause():
            raise RuntimeError(f"cannot pause the election {election}")
        self.record_leader(operator)
        return operator

    def lead(self, leader: Candidate) -> None:
        """Renews until the lease is lost."""
        self.record_leader(leader)
        due = now() + TERM_S / 3
        while due < (deadline := leader.deadline) and not self.stopped.wait(due - now()):
            try:
                if not leader.renew() or now() > deadline:
                    return
            except Unavailable:
                due = now() + RETRY_S
                continue
            due = now() + TERM_S / 3
            if leader.style == "library":
                with contextlib.suppress(Unavailable):
                    leader.write_checkpoint()

    def serve(self, election: str, style: str, delay_s: float) -> None:
        candidate = self.candidate(election, TERM_S, style)
        due = now() + delay_s
        while not self.stopped.wait(due - now()):
            due = now() + 1
            with contextlib.suppress(Unavailable):
                if candidate.campaign(wait=style == "library"):
                    self.lead(candidate)
                    if not self.stopped.is_set():
                        self.lost.append(election)
                        self.release(candidate)
                        candidate = self.candidate(election, TERM_S, style)

    def run_job(self, election: str) -> None:
        candidate = self.candidate(election, JOB_TERM_S)
        with contextlib.suppress(Unavailable):
            if candidate.campaign():
                self.record_leader(candidate)
                if not self.stopped.wait(JOB_RUN_S):
                    self.release(candidate)

    def schedule_jobs(self) -> None:
        names = itertools.cycle(f"job-{i}" for i in range(int(60 / JOB_INTERVAL_S)))
        while not self.stopped.wait(JOB_INTERVAL_S):
            self.spawn(self.run_job, next(names))

    def probe(self) -> None:
        candidate, names = self.candidate("", PROBE_TERM_S), (f"probe-{i}" for i in itertools.count())
        while not self.stopped.is_set():
            due = now() + PROBE_INTERVAL_S
            time.sleep(PROBE_INTERVAL_S)
            self.stall_s = max(self.stall_s, now() - due)
            candidate.election = next(names)
            with contextlib.suppress(Unavailable):
                if candidate.campaign():
                    self.probes.append(now())


def longest_gap(probes: list[float], start: float, end: float) -> str:
    """Formats the longest interval without an election. One that lasts until the end is only a lower bound."""
    seconds, until = max((b - a, b) for a, b in itertools.pairwise([start, *(at for at in probes if start < at < end), end]))
    return f"over {seconds:.0f}" if until == end else f"{seconds:.1f}"
