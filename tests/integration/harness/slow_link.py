"""A TCP proxy that adds latency without limiting the throughput."""
import contextlib
import queue
import socket
import threading

from harness import clock
from harness.ports import free_port


class SlowLink(contextlib.AbstractContextManager):
    """Relays `port` to a loopback port. `round_trip_s` can change at any time."""

    def __init__(self, target):
        self.target, self.port, self.round_trip_s = target, free_port(), 0.0
        self.listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def reroute(self, text):
        """Replaces the target's address, for example in a URL."""
        return text.replace(f"127.0.0.1:{self.target}", f"127.0.0.1:{self.port}")

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def serve(self, near):
        with contextlib.suppress(OSError), near, socket.create_connection(("127.0.0.1", self.target)) as far:
            threads = []
            for source, sink in (near, far), (far, near):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                in_flight = queue.SimpleQueue()
                for work, end in (self.receive, source), (self.deliver, sink):
                    threads.append(threading.Thread(target=work, args=[end, in_flight], daemon=True))
                    threads[-1].start()
            for thread in threads:
                thread.join()

    def receive(self, source, in_flight):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                in_flight.put((clock.monotonic() + self.round_trip_s / 2, data))
        in_flight.put(None)

    @staticmethod
    def deliver(sink, in_flight):
        with contextlib.suppress(OSError):
            for due, data in iter(in_flight.get, None):
                clock.sleep(max(0, due - clock.monotonic()))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)
