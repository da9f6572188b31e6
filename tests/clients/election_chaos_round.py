"""One round of the random test of elections: two candidates of one client, each behind a faulty proxy."""
import contextlib
import json
import pathlib
import random
import time
from collections.abc import Callable, Iterator
from typing import Any

from c_clients import C_CLIENTS, CClient
from election_chaos_checks import TERM, History, Work, violations
from fault_proxy import Exchange, FaultProxy, disconnect, forward, hang, replace, unavailable
from harness import sdk
from harness.program import wait_for
from harness.stalls import Stalls, now
from rig_fixtures import Rig

CLIENTS = (*sdk.LANGUAGES, "asyncio", *C_CLIENTS)
EPISODES = ("blip", "gateway", "outage", "storm", "restart", "revoke")
OPERATIONS = {"POST": "campaign", "PATCH": "extend", "DELETE": "resign"}

# The agent does not see the request.
INSTEAD = {"json 404": replace(404, '{"message":"no route"}'), "json 409": replace(409, '{"error":"conflict"}'),
           "json 200": replace(200, '{"status":"maintenance"}'), "html 404": replace(404, "<h1>Not Found</h1>"), "html 200": replace(200, "<p>Maintenance"),
           "403": replace(403, "denied"), "429": replace(429, ""), "502": replace(502, ""), "unavailable": unavailable,
           "overloaded": replace(412, '{"code":"UNAVAILABLE","message":"overloaded: retry"}'), "reset": disconnect, "drop": hang}
# The agent executes the request, and its response is lost.
AFTERWARD = {"reset after": disconnect, "504 after": replace(504, ""), "drop after": hang,
             "truncated": lambda exchange: exchange.respond(200, b'{"token":', length=60) or disconnect(exchange)}
SILENT = ["drop", "drop after", "late request", "late response"]
QUICK = [fault for fault in (*INSTEAD, *AFTERWARD) if fault not in SILENT]


class Candidate:
    def __init__(self, owner: "Round") -> None:
        self.owner, self.name = owner, f"c{len(owner.candidates)}"
        self.fault: Callable[[], str] = lambda: ""
        self.renewal_faults: list[str] = []
        self.proxy = FaultProxy(owner.rig.agent)
        self.proxy.default = self.serve
        term_ms = int(TERM * 1000)
        self.worker: CClient | sdk.Adapter
        self.worker = (CClient(owner.client, self.proxy.url, self.name, term_ms) if owner.client in C_CLIENTS else
                       sdk.Adapter(sdk.adapter_command(owner.client), election="job", endpoints=self.proxy.url, term=term_ms, mode="supervise",
                                   journal=owner.rig.journal))

    def serve(self, exchange: Exchange) -> None:
        fault = self.renewal_faults.pop() if exchange.command == "PATCH" and self.renewal_faults else self.fault()
        if exchange.path != Rig.PATH or exchange.command not in OPERATIONS:
            return INSTEAD.get(fault, forward)(exchange)
        operation: dict[str, Any] = {"candidate": self.name, "op": OPERATIONS[exchange.command], "fault": fault, "sent": now(), "received": None,
                                     "status": None, "token": 0, "arg_token": int(json.loads(exchange.body).get("token", 0))}
        self.owner.history.operations.append(operation)
        if fault in INSTEAD:
            return INSTEAD[fault](exchange)
        delay = TERM * self.owner.noise.uniform(0.1, 0.7)
        time.sleep(delay * (fault == "late request"))
        status, body = exchange.fetch(abort_on_close=not fault and not self.owner.keeps_requests)
        time.sleep(delay * (fault == "late response"))
        if fault in AFTERWARD:
            return AFTERWARD[fault](exchange)
        if not exchange.is_abandoned():
            reply = json.loads(body)
            operation.update(token=int(reply.get("token", 0)), elected=reply.get("elected"), expires_in=reply.get("expires_in", 0),
                             status=reply.get("code", "ok").lower(), received=now())
        return exchange.respond(status, body)

    def works(self) -> list[Work]:
        works: list[Work] = []
        offset = now() - time.monotonic()
        for event in self.worker.all("started", "canceled", "stopped"):
            at = event["at"] + offset
            assert (event["event"] == "started") == (not works or works[-1].stopped <= at), f"the callbacks do not alternate: {self.worker.output}"
            if event["event"] == "started":
                works.append(Work(self.name, int(event["token"]) or self.last_grant(at), at))
            else:
                setattr(works[-1], event["event"], at)
        return works

    def last_grant(self, at: float) -> int:
        return max((o["token"] for o in self.owner.history.operations if o["candidate"] == self.name and o.get("elected") and o["received"] <= at), default=0)

    def leads(self) -> bool:
        return any(work.canceled > now() for work in self.works())

    def close(self) -> None:
        self.owner.history.closed[self.name] = now()
        self.worker.close()
        self.worker.kill()


class Round:
    def __init__(self, client: str, seed: int, directory: pathlib.Path) -> None:
        self.client, self.seed = client, seed
        self.random = random.Random(seed)
        self.noise = random.Random(self.random.random())  # for choices whose number depends on timing
        self.plan = self.random.sample(EPISODES, len(EPISODES))
        self.keeps_requests = seed % 2 == 0  # as HAProxy does after the client has disconnected
        self.rig = Rig(directory)
        self.history = History()
        self.candidates: list[Candidate] = []

    def live(self) -> list[Candidate]:
        return [one for one in self.candidates if one.name not in self.history.closed]

    def leader(self) -> Candidate:
        return wait_for(lambda: next((one for one in self.live() if one.leads()), None), "a leader", 3 * TERM)

    @contextlib.contextmanager
    def faulty(self, targets: list[Candidate], fault: Callable[[], str]) -> Iterator[None]:
        began = now()
        for one in targets:
            one.fault = fault
        yield
        for one in targets:
            one.fault = lambda: ""
        self.history.outages.append((began, now()))
        time.sleep(TERM)  # so that this outage excuses nothing in the next episode

    def fail_renewals(self, leader: Candidate, faults: list[str]) -> None:
        """Each fault is followed by a success, so the lease must survive."""
        leader.renewal_faults = [one for fault in faults for one in ("", fault)]
        wait_for(lambda: not leader.renewal_faults or not leader.leads(), "renewals", 3 * TERM)
        leader.renewal_faults = []
        time.sleep(TERM / 6)

    def blip(self, leader: Candidate) -> None:
        self.fail_renewals(leader, [self.random.choice(QUICK), self.random.choice(SILENT)])

    def gateway(self, leader: Candidate) -> None:
        self.fail_renewals(leader, ["json 404", "json 409", "json 200"])

    def outage(self, leader: Candidate) -> None:
        fault = self.random.choice(QUICK + SILENT * 3)
        with self.faulty(self.random.choice([[leader], self.live()]), lambda: fault):
            time.sleep(TERM * self.random.uniform(0.7, 1.5))

    def storm(self, leader: Candidate) -> None:
        with self.faulty(self.live(), lambda: self.noise.choice(QUICK + SILENT * 3 + [""] * 15)):
            time.sleep(self.random.uniform(0, TERM / 2))
            self.restart(leader)
            time.sleep(TERM / 2)

    def restart(self, leader: Candidate) -> None:
        leader.close()
        self.candidates.append(Candidate(self))

    def revoke(self, leader: Candidate) -> None:
        if lease := self.rig.lease():
            self.history.revoked.add(int(lease["token"]))
            self.rig.agent.json("DELETE", Rig.PATH, {"leader": lease["leader"], "token": lease["token"]})
            time.sleep(TERM / 2)

    def run(self) -> list[str]:
        """Returns the violations."""
        agent = self.rig.agent
        stalls = Stalls(lambda: {"agent": agent.pid, **{one.name: one.worker.pid for one in self.live()}})
        stalls.start()
        try:
            for _ in range(2):
                self.candidates.append(Candidate(self))
            self.leader()
            self.history.began = now()
            for episode in self.plan:
                getattr(self, episode)(self.leader())
            self.leader()
            self.history.ended = now()
            self.history.works = [work for one in self.candidates for work in one.works()]
            for one in self.live():
                one.close()
        finally:
            stalls.stop()
            for one in self.candidates:
                one.worker.kill()
                one.proxy.kill()
            agent.stop()
        return violations(self.history, stalls.between)

    def report(self) -> str:
        return "\n".join(map(str, [self.plan, *self.history.operations, *self.history.works, *(one.worker.output[-3000:] for one in self.candidates)]))
