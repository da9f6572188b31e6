"""A proxy in front of an agent that fails or delays selected HTTP requests, while renewals and all other requests succeed."""
import contextlib
import dataclasses
import json
import math
import re
import types

from harness import clock
from harness.replicated import Endpoint

CAUSE = "injected failure"
BODY = json.dumps({"code": "UNAVAILABLE", "message": CAUSE})
RESPONSE = f"HTTP/1.1 412 Precondition Failed\r\nContent-Type: application/json\r\nContent-Length: {len(BODY)}\r\n\r\n{BODY}".encode()


@dataclasses.dataclass
class Fault:
    pattern: str
    times: float
    applied: bool
    hits: int = 0

    def end(self):
        self.times = 0


class FaultyProxy(Endpoint):
    """Expects each request in one read, which holds for the small requests of the C client on loopback."""

    def __init__(self, agent):
        self.agent, self.faults, self.delays = agent, [], {}
        super().__init__(types.SimpleNamespace(port=agent.http_port))
        self.url = f"http://127.0.0.1:{self.port}"

    def fail(self, pattern, times=math.inf, applied=False):
        """Fails requests whose start matches the pattern. With `applied`, the agent executes them first, as when a commit times out."""
        self.faults.append(Fault(pattern, times, applied))
        return self.faults[-1]

    def delay(self, pattern, seconds):
        """Delays requests whose start matches the pattern, as a slow store does."""
        self.delays[pattern] = seconds

    def relay(self, data, source, sink):
        text = data.decode(errors="replace")
        clock.sleep(sum(seconds for pattern, seconds in self.delays.items() if re.match(pattern, text, re.DOTALL)))
        fault = next((fault for fault in self.faults if fault.hits < fault.times and re.match(fault.pattern, text, re.DOTALL)), None)
        if fault is None:
            sink.sendall(data)
            return
        if fault.applied:
            self.agent.http(*text.split()[:2], text.partition("\r\n\r\n")[2])
        fault.hits += 1
        source.sendall(RESPONSE)


class LingeringProxy(FaultyProxy):
    """Keeps a request open at the agent after its client has disconnected, as HAProxy does by default."""

    def forward(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                self.relay(data, source, sink)

    def drop_clients(self):
        self.disconnect(*self.sockets[::2])
