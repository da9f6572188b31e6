"""Clients of the Hold method, over HTTP and gRPC."""
import json
import queue
import threading

import grpc

from harness import proto
from harness.agent import wait_for
from harness.events import Events
from harness.pairs import LONG

pb, stubs = proto.load()


class Shell(Events):
    """curl -X POST …/hold"""

    def __init__(self, agent, candidate, term=LONG, path="/election/demo/hold", **more):
        super().__init__(agent, path, "-X", "POST", "-d", json.dumps({"candidate": candidate, "term": term, **more}))

    def actions(self):
        return [event["action"] for event in list(self.told)]

    def read(self):
        """Events of Hold have no election."""
        for line in self.process.stdout:
            if line.startswith("data: "):
                self.told.append(json.loads(line[6:]))

    def leads(self):
        return "elected" in self.actions()


class Holder:
    """A client over gRPC: sends what it is told to, and keeps what it hears."""

    def __init__(self, agent, candidate="a", term=LONG, **first):
        self.channel = grpc.insecure_channel(agent.grpc_target, [("grpc.use_local_subchannel_pool", 1)])
        self.out = queue.Queue()
        self.told = []
        self.send(**{"election": "job", "candidate": candidate, "term": term, **first})
        self.stream = stubs.ElectionStub(self.channel).Hold(iter(self.out.get, None))
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        try:
            for response in self.stream:
                self.hear(response)
        except grpc.RpcError:
            pass

    def hear(self, response):
        self.told.append(response)

    def send(self, **fields):
        self.out.put(pb.HoldRequest(**fields))

    def actions(self):
        return [response.action for response in list(self.told)]

    def wait(self, action, count=1):
        wait_for(lambda: self.actions().count(action) >= count, f"{action}, got {self.actions()}")
        return [response for response in self.told if response.action == action][-1]

    def end(self):
        """A clean close."""
        self.send(leaving=True)
        self.out.put(None)
        self.reader.join(60)

    def vanish(self):
        self.channel.close()


class Obedient(Holder):
    """Stops leading as soon as it receives `drain`."""

    def hear(self, response):
        super().hear(response)
        if response.action == "drain":
            self.send(drained=True)
