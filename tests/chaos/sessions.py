"""Clients that hold, wait and observe, for clients.py: streams that move between agents, break, hang and go.

Holders and waiters write operations like everybody's (harness/history.py): `elected` is a campaign that was won, `renewed` an extension, both
sent with the heartbeat that they answer, since validity counts from there. What their own agent must never tell them is a `fault`. Observers
write what they are told, for `history.observed()`.
"""
import asyncio
import itertools
import random
import time

import grpc
import grpc.aio

from harness import proto

pb, stubs = proto.load()

TERMS_MS = (500, 1000, 2000)
ANY_TIME_MS = 3600000  # nothing bounds how long an answer takes
BROKEN = (grpc.aio.AioRpcError, asyncio.InvalidStateError, asyncio.TimeoutError)


def now():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Session:
    """A client with one stream at a time. It dies now and then, and goes to another agent when it hears nothing."""

    def __init__(self, number, crowd):
        self.number, self.crowd, self.options = number, crowd, crowd.options
        self.chance = random.Random(f"{self.options.seed}-{type(self).__name__}-{number}")
        self.election = f"e{number % self.options.elections}"
        self.agent = self.chance.randrange(len(self.options.agents))
        self.generation, self.streams = 0, 0
        self.channel = self.stub = None

    @property
    def name(self):
        return f"{type(self).__name__.lower()}{self.number}-{self.generation}"

    async def connect(self):
        self.streams += 1
        self.channel = grpc.aio.insecure_channel(f"127.0.0.1:{self.options.agents[self.agent][0]}", options=[
            ("grpc.use_local_subchannel_pool", 1), ("grpc.initial_reconnect_backoff_ms", 50), ("grpc.max_reconnect_backoff_ms", 200)])
        self.stub = stubs.ElectionStub(self.channel)

    async def disconnect(self):
        if self.channel is not None:
            await self.channel.close(None)
            self.channel = None

    def forget(self):
        """Its next life knows nothing of this one."""
        self.generation += 1

    async def live(self):
        while not self.crowd.over.done():
            life = asyncio.ensure_future(self.turns())
            await asyncio.wait([life, self.crowd.over], timeout=self.chance.expovariate(1 / self.options.lifetime), return_when=asyncio.FIRST_COMPLETED)
            if life.done():
                life.result()
            self.dies()  # before its streams do
            while not life.done():
                life.cancel()
                await asyncio.wait([life], timeout=0.05)
            await self.disconnect()
            self.forget()
            if not self.crowd.over.done():
                await asyncio.sleep(self.chance.uniform(0, 1))

    def dies(self):
        pass

    async def turns(self):
        while True:
            await self.connect()
            try:
                await self.turn()
            except BROKEN:
                self.agent = (self.agent + 1) % len(self.options.agents)
            self.left()
            await self.disconnect()
            await asyncio.sleep(self.chance.uniform(0.005, 0.1))

    async def turn(self):
        raise NotImplementedError

    def left(self):
        """Its stream is over."""

    def write(self, op, sent, received, **more):
        self.crowd.write({"client": f"{type(self).__name__}-{self.number}", "agent": self.agent, "op": op, "election": self.election,
                          "candidate": self.name, "sent": sent, "received": received, "status": "ok" if received else None, "elected": op != "resign",
                          "leader": self.name, "token": 0, "expires_in": 0, "wait": ANY_TIME_MS, **more})

    def fault(self, words):
        self.crowd.write({"fault": f"{self.name} at agent {self.agent}: {words}", "at": now()})


class Holder(Session):
    """Leads by holding a stream."""

    def __init__(self, number, crowd):
        super().__init__(number, crowd)
        self.fast = self.chance.random() < 0.3
        self.priority = self.chance.choice((0, 1, 1, 1))
        self.token, self.until, self.past, self.leads = 0, 0.0, 0, False
        self.beats = {}

    def stop(self):
        """It stops leading, whoever is told so."""
        if self.token:
            self.write("resign", now(), None, arg_token=self.token, gone="dead", gave_up=now())
        self.past, self.token, self.leads = max(self.past, self.token), 0, False

    def dies(self):
        if self.fast:
            self.stop()

    def left(self):
        self.leads = False
        if self.fast or now() >= self.until:
            self.stop()

    def forget(self):
        super().forget()
        self.token, self.until, self.past, self.leads = 0, 0.0, 0, False

    async def turn(self):
        term = self.chance.choice(TERMS_MS)
        stream, self.beats, numbers = self.stub.Hold(), {0: now()}, itertools.count(1)
        known = self.past if self.fast else self.token if now() < self.until else 0
        self.leads = known != 0 and not self.fast
        await self.within(stream.write(pb.HoldRequest(election=self.election, candidate=self.name, term=term, priority=self.priority,
                                                      fast_release=self.fast, token=known)), term)
        beating = asyncio.ensure_future(self.beat(stream, term, numbers))
        try:
            while True:
                response = await self.within(stream.read(), term)
                if response is grpc.aio.EOF:
                    return
                if await self.hear(stream, response):
                    return
        finally:
            beating.cancel()
            await asyncio.wait([beating])

    async def within(self, what, term):
        """Who hears nothing asks another agent, while there is time."""
        left = (self.until - now()) * 0.7 if self.leads else 5 * term / 1000
        task = asyncio.ensure_future(what)
        try:
            await asyncio.wait([task], timeout=max(left, 0.01))
            if task.done():
                return task.result()
            self.dies()
            raise asyncio.TimeoutError
        finally:
            task.cancel()

    async def beat(self, stream, term, numbers):
        try:
            while True:
                await asyncio.sleep(term / 3000 * self.chance.uniform(0.5, 1.1))
                if self.chance.random() < 0.01:
                    await asyncio.sleep(self.chance.uniform(0.5, 2) * term / 1000)  # it hangs
                number = next(numbers)
                self.beats[number] = now()
                await stream.write(pb.HoldRequest(heartbeat=number))
        except BROKEN:
            pass

    async def hear(self, stream, response):
        """True: it has left."""
        sent, received = self.beats[response.heartbeat], now()
        about = {"token": response.token, "expires_in": response.expires_in, "until": sent + response.expires_in / 1000}
        if response.action == "elected":
            if self.leads:
                self.fault(f"elected with token {response.token}, and led already with {self.token}")
            self.write("campaign", sent, received, **about, **({"past": self.past} if self.fast else {}))
            self.token, self.until, self.leads = response.token, about["until"], True
        elif response.action == "renewed" and not self.token and response.token == self.past:
            pass  # it has stopped, and this was under way
        elif response.action == "renewed":
            if response.token != self.token:
                self.fault(f"renewed with token {response.token}, and has {self.token}")
            self.write("extend", sent, received, arg_token=self.token, **about)
            self.until, self.leads = max(self.until, about["until"]), True
            dice = self.chance.random()
            if dice < 0.03:
                self.stop()
                await stream.write(pb.HoldRequest(leaving=True))
                await stream.done_writing()
                while await asyncio.wait_for(stream.read(), 2) is not grpc.aio.EOF:
                    pass
                return True
            if dice < 0.06:
                await self.finish(stream)
        elif response.action == "drain":
            if self.token:
                await self.finish(stream)
        elif response.action == "lost":
            self.lose(response, received)
        return False

    async def finish(self, stream):
        leads, token = self.leads, self.token
        self.stop()
        self.leads = leads  # until it is told that it has lost
        await stream.write(pb.HoldRequest(drained=True, drained_token=token))

    def lose(self, response, received):
        if not self.leads or response.token not in (self.token, self.past):
            self.fault(f"lost token {response.token}, and had {self.token}")
        if self.token and response.code in ("REPLACED", "LEASE_ENDED"):
            self.write("extend", received, received, status="not_found", elected=False, arg_token=self.token, words=response.reason)
        self.past, self.token, self.leads = max(self.past, response.token), 0, False


class Waiter(Session):
    """Waits on the server until it is elected, and extends before it believes in it."""

    async def turn(self):
        term, patience = self.chance.choice(TERMS_MS), self.chance.choice((300, 2000, 10000))
        sent = now()
        won = await self.stub.Campaign(pb.CampaignRequest(election=self.election, candidate=self.name, term=term, wait=patience), timeout=patience / 1000 + 5)
        if not won.elected:
            return
        told = now()  # perhaps late: it believes in nothing before it has extended
        self.write("campaign", sent, told, token=won.token, expires_in=won.expires_in, until=told)
        for _ in range(self.chance.randint(0, 8)):
            if not await self.extend(term, won.token):
                return
            await asyncio.sleep(term / 3000)
        self.write("resign", now(), None, arg_token=won.token, gone="dead", gave_up=now())
        self.generation += 1  # what it resigns may end later
        await self.stub.Resign(pb.ResignRequest(election=self.election, leader=won.leader, token=won.token), timeout=1)


    async def extend(self, term, token):
        sent = now()
        request = pb.ExtendElectedTermRequest(election=self.election, leader=self.name, term=term, token=token)
        try:
            renewed = await self.stub.ExtendElectedTerm(request, timeout=term / 1000)
        except grpc.aio.AioRpcError as error:
            if error.code() not in (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.ALREADY_EXISTS):
                raise
            self.write("extend", sent, now(), status="not_found", elected=False, arg_token=token, words=error.details())
            return False
        self.write("extend", sent, now(), arg_token=token, token=token, expires_in=renewed.expires_in)
        return True


class Observer(Session):
    """Writes down what it is told: of one election, or of all."""

    def __init__(self, number, crowd):
        super().__init__(number, crowd)
        self.last = {}  # of each agent: where it was

    async def turn(self):
        wanted = {"election": self.election} if self.number % 2 else {}
        stream = self.stub.Observe(pb.ObserveRequest(**wanted, last_event_id=self.last.get(self.agent, "")))
        name = f"observer {self.number}, stream {self.streams}, agent {self.agent}"
        until = now() + self.chance.uniform(1, 20)
        while now() < until:
            try:
                event = await asyncio.wait_for(stream.read(), until - now())
            except asyncio.TimeoutError:
                break
            if event is grpc.aio.EOF:
                break
            self.crowd.write({"seen": name, "at": now(), "election": event.election, "action": event.action, "leader": event.leader, "token": event.token})
            if event.id:
                self.last[self.agent] = event.id
        stream.cancel()


def make(number, crowd):
    return (Holder, Waiter, Observer)[number % 3](number // 3, crowd)
