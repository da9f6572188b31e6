"""An HTTP/1.1 proxy that records requests and delays, drops or replaces responses."""
import collections
import contextlib
import http.client
import http.server
import json
import re
import select
import socket
import threading
import time

from harness import clock
from harness.ports import free_port

Request = collections.namedtuple("Request", "method path body at abandoned", defaults=[False])

REQUIRED_FIELDS = {
    "POST": {"candidate": str, "term": int, "priority": int, "campaign_id": int, "exclusive": bool, "past": int, "wait": int, "waited": int},
    "PATCH": {"leader": str, "token": int, "term": int, "priority": int},
    "DELETE": {"leader": str},
}


def violations(requests):
    """Yields each request that the agent may accept although it is unsafe. docs/clients/protocol.md gives the reasons."""
    released = set()
    for request in requests:
        method, path, body, _, abandoned = request
        if method not in REQUIRED_FIELDS or not re.fullmatch(r"/election/[^/]+/[^/]+", path):
            continue
        if missing := [field for field, kind in REQUIRED_FIELDS[method].items() if type(body.get(field)) is not kind]:
            yield f"{missing} missing or of the wrong type: {request}"
            continue
        name = body["candidate" if method == "POST" else "leader"]
        unique = bool(re.search(r"\.[0-9a-f]{12}$", name))
        if body.get("token", 1) <= 0:
            yield f"the fencing token matches any lease: {request}"
        if method == "POST" and not unique and not (body["exclusive"] and body["wait"] > 0):
            yield f"a campaign can return the lease of another process with this name: {request}"
        if method == "POST" and (path, name) in released and not abandoned:
            yield f"a delayed resignation can end the lease of this campaign: {request}"
        if method == "DELETE" and not unique and "token" not in body:
            yield f"a resignation can end the lease of another process with this name: {request}"
        # A withdrawal uses another connection, so it can overtake the campaign that the client has abandoned.
        if method == "POST" and (path, body["campaign_id"]) in released and not abandoned:
            yield f"the campaign reuses a withdrawn ID: {request}"
        if method == "DELETE" and "withdraw" in body:
            released.add((path, body["withdraw"]))
        if method == "DELETE" and unique:
            released.add((path, name))


class Exchange(http.server.BaseHTTPRequestHandler):
    """One request. A fault is a function that takes an Exchange and responds, or does not."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.server.connections.add(self.connection)
        with contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()
        self.server.connections.discard(self.connection)

    def is_abandoned(self):
        poller = select.poll()
        poller.register(self.connection, select.POLLRDHUP)
        return bool(poller.poll(0))

    def dispatch(self):
        length = int(self.headers.get("Content-Length", 0))
        self.body = self.rfile.read(length)
        if len(self.body) < length:  # the client has canceled the request after its headers
            raise ConnectionAbortedError
        queue = self.server.faults[self.command]
        fault = queue.pop(0) if queue else self.server.default
        self.server.requests.append(Request(self.command, self.path, json.loads(self.body or "{}"), time.monotonic(), self.is_abandoned()))
        fault(self)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = dispatch

    def fetch(self, abort_on_close=True):
        """Returns the agent's response. If the client disconnects, so does the proxy."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.agent.http_port)) as upstream:
            upstream.request(self.command, self.path, self.body, dict(self.headers))
            if abort_on_close and self.connection in select.select([upstream.sock, self.connection], [], [])[0]:
                raise ConnectionAbortedError
            response = upstream.getresponse()
            return response.status, response.read()

    def stream(self):
        """Relays the agent's response as it arrives, until either side disconnects."""
        self.close_connection = True
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.agent.http_port)) as upstream:
            upstream.request(self.command, self.path, self.body, dict(self.headers))
            while self.connection not in select.select([upstream.sock, self.connection], [], [])[0] and (data := upstream.sock.recv(65536)):
                self.wfile.write(data)

    def respond(self, status, body, length=None):
        head = f"HTTP/1.1 {status} Status\r\nContent-Length: {length or len(body)}\r\nLocation: /redirected\r\n\r\n"
        self.wfile.write(head.encode() + body)


def forward(exchange):
    if re.match(r"/(elections|election/[^/]+)/[^/]+/events", exchange.path):
        exchange.stream()
    else:
        exchange.respond(*exchange.fetch())


def linger(exchange):
    """Keeps the request open at the agent after the client has disconnected, as HAProxy does by default."""
    exchange.respond(*exchange.fetch(abort_on_close=False))


def disconnect(exchange):
    exchange.close_connection = True


def hang(exchange):
    exchange.rfile.read()


def trickle(exchange):
    exchange.respond(200, b"{", length=60000)
    while True:
        clock.sleep(0.05)
        exchange.wfile.write(b" ")


def replace(status, body):
    return lambda exchange: exchange.respond(status, body.encode())


unavailable = replace(412, '{"code":"UNAVAILABLE","message":"store unavailable"}')


def delay(wait):
    """Forwards the request immediately, and calls wait() before it delivers the response."""
    def fault(exchange):
        response = exchange.fetch()
        wait()
        exchange.respond(*response)
    return fault


def held_until(event):
    """Also holds the retries of the request."""
    return [lambda exchange: event.wait(240) and forward(exchange)] * 100


class FaultProxy(http.server.ThreadingHTTPServer):
    """faults[METHOD] lists the faults for the next requests. `default` handles all others."""

    request_queue_size = 1024  # with the default of 5, a burst of connections is delayed by seconds, which is a fault of its own

    def __init__(self, agent):
        super().__init__(("127.0.0.1", free_port()), Exchange)
        self.agent = agent
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.faults = collections.defaultdict(list)
        self.default = forward
        self.requests = []
        self.connections = set()
        threading.Thread(target=self.serve_forever, args=[None], daemon=True).start()

    def sent(self, method):
        return [request for request in list(self.requests) if request.method == method]

    def drop_connections(self):
        for connection in list(self.connections):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def kill(self):
        if self.socket.fileno() < 0:
            return
        self.socket.shutdown(socket.SHUT_RDWR)  # wakes serve_forever(), which has no poll interval
        self.shutdown()
        self.server_close()
        self.drop_connections()
