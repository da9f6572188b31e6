"""An HTTP/1.1 proxy that records requests and delays, drops or replaces responses."""
import collections
import contextlib
import http.client
import http.server
import json
import select
import socket
import threading
import time

from harness.ports import free_port

Request = collections.namedtuple("Request", "method path body at")


class Exchange(http.server.BaseHTTPRequestHandler):
    """One request. A fault is a function that takes an Exchange and responds, or does not."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.server.connections.add(self.connection)
        with contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()
        self.server.connections.discard(self.connection)

    def dispatch(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        queue = self.server.faults[self.command]
        fault = queue.pop(0) if queue else self.server.default
        self.server.requests.append(Request(self.command, self.path, json.loads(self.body or "{}"), time.monotonic()))
        fault(self)

    do_GET = do_POST = do_PATCH = do_DELETE = dispatch

    def fetch(self):
        """Returns the agent's response. If the client disconnects, so does the proxy."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.agent.http_port)) as upstream:
            upstream.request(self.command, self.path, self.body, dict(self.headers))
            if self.connection in select.select([upstream.sock, self.connection], [], [])[0]:
                raise ConnectionAbortedError
            response = upstream.getresponse()
            return response.status, response.read()

    def respond(self, status, body, length=None):
        head = f"HTTP/1.1 {status} Status\r\nContent-Length: {length or len(body)}\r\nLocation: /redirected\r\n\r\n"
        self.wfile.write(head.encode() + body)


def forward(exchange):
    exchange.respond(*exchange.fetch())


def disconnect(exchange):
    exchange.close_connection = True


def hang(exchange):
    exchange.rfile.read()


def trickle(exchange):
    exchange.respond(200, b"{", length=60000)
    while True:
        time.sleep(0.05)
        exchange.wfile.write(b" ")


def replace(status, body):
    return lambda exchange: exchange.respond(status, body.encode())


def delay(wait):
    """Forwards the request immediately, and calls wait() before it delivers the response."""
    def fault(exchange):
        response = exchange.fetch()
        wait()
        exchange.respond(*response)
    return fault


class FaultProxy(http.server.ThreadingHTTPServer):
    """faults[METHOD] lists the faults for the next requests. `default` handles all others."""

    def __init__(self, agent):
        super().__init__(("127.0.0.1", free_port()), Exchange)
        self.agent = agent
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.faults = collections.defaultdict(list)
        self.default = forward
        self.requests = []
        self.connections = set()
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def sent(self, method):
        return [request for request in list(self.requests) if request.method == method]

    def drop_connections(self):
        for connection in list(self.connections):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def kill(self):
        self.shutdown()
        self.server_close()
        self.drop_connections()
