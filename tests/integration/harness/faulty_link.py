"""A TCP proxy for one client's connections to one server. It can be partitioned, or stall at a chosen request."""
import threading

from harness.replicated import Endpoint


class FaultyLink(Endpoint):
    """A stall affects one direction of all connections, and starts at the first read of requests that contains all the given words."""

    def __init__(self, server):
        self.server, self.trigger, self.stalled, self.lock = server, None, None, threading.Lock()
        super().__init__(server)

    def stall_requests(self, *words):
        self.trigger = "requests", words

    def stall_replies(self, *words):
        """The server still executes the request."""
        self.trigger = "replies", words

    def resume(self):
        self.stalled = None
        self.flowing.set()

    def partition(self):
        """Closes all connections, drops stalled data, and rejects new connections until heal()."""
        self.target = None
        self.disconnect(*self.sockets)
        self.resume()

    def heal(self):
        self.target = self.server

    def relay(self, data, source, sink):
        direction = "requests" if source in self.sockets[::2] else "replies"
        with self.lock:
            if direction == "requests" and self.trigger and all(word.encode() in data for word in self.trigger[1]):
                self.flowing.clear()
                self.stalled, self.trigger = self.trigger[0], None
        if direction == self.stalled:
            self.flowing.wait()
        sink.sendall(data)
