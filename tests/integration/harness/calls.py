"""Calls any method of the API by name, with the same fields and results over gRPC and HTTP."""
import contextlib
import http.client
import json
import re
import socket
import subprocess
import sys
import threading
import urllib.parse

import grpc
from google.protobuf import json_format

from harness import proto
from harness.agent import wait_for

sys.path.append(str(proto.API.parent / "tools"))
import api_model  # noqa: E402

pb, _ = proto.load()
MODEL = api_model.load()
METHODS = {method.name: method for method in MODEL.methods}
ERRORS = {"PERMISSION_DENIED": "DENIED", "ALREADY_EXISTS": "HELD", "UNIMPLEMENTED": "NOT_ENABLED", "RESOURCE_EXHAUSTED": "EXHAUSTED",
          "UNAVAILABLE": "LEAVING", "FAILED_PRECONDITION": "UNAVAILABLE", "INVALID_ARGUMENT": "INVALID"}  # gRPC status: name in error.def


def field_names(name):
    return {field.name for field in MODEL.messages[METHODS[name].request].fields}


def example_fields(name):
    """The request of the method's example in the reference."""
    method = METHODS[name]
    path = urllib.parse.urlsplit(method.example.target).path
    return re.fullmatch(re.sub(r"{(\w+)}", r"(?P<\1>[^/]+)", method.paths[0]), path).groupdict() | json.loads(method.example.body or "{}")


class Call:
    """A call in the background. `responses` grows, and `code` is set when the call ends."""

    def __init__(self, name, source, cancel):
        self.name, self.cancel = name, cancel
        self.responses = []
        self.code = None
        self.message = ""
        self.answered = threading.Event()
        self.reader = threading.Thread(target=self.read, args=[source], daemon=True)
        self.reader.start()

    def read(self, source):
        for response in source:
            if "message" in response:
                self.message, self.code = response["message"], response["code"]
            else:
                self.responses.append(response)
            self.answered.set()
        self.code = self.code or "OK"

    def first(self):
        """"OK" if the call starts with a response, otherwise its error code."""
        assert self.answered.wait(60), f"no response to {self.name}"
        return "OK" if self.responses else self.code

    def end(self):
        return wait_for(lambda: self.code, f"{self.name} to end")

    def actions(self):
        return [response.get("action") for response in list(self.responses)]

    def wait(self, action):
        wait_for(lambda: action in self.actions(), action)
        return self

    def close(self):
        self.cancel()
        self.reader.join(60)


def objects(lines):
    """The JSON body of a response, or the data of its server-sent events."""
    return (json.loads(line.removeprefix(b"data: ")) for line in lines if line.startswith((b"{", b"data: ")))


class Client:
    """`protocol` is grpc, http1.1 or http2. Calls share a connection where the protocol allows it.

    `certificate` names a client certificate of a SecureAgent, and `port` replaces the agent's HTTP port.
    """

    def __init__(self, agent, protocol, headers=None, certificate=None, port=None):
        self.protocol, self.headers = protocol, headers or {}
        self.port = port or agent.http_port
        self.calls = []
        self.connection = http.client.HTTPConnection("localhost", self.port)
        self.tls = agent.context(certificate) if hasattr(agent, "context") else None
        if protocol == "grpc":
            self.channel = agent.channel(certificate) if self.tls else grpc.insecure_channel(agent.grpc_target, [("grpc.use_local_subchannel_pool", 1)])

    def start(self, name, **fields):
        over = {"grpc": self.over_grpc, "http1.1": self.over_http1, "http2": self.over_http2}[self.protocol]
        self.calls.append(Call(name, *over(METHODS[name], fields)))
        return self.calls[-1]

    def call(self, name, **fields):
        """Waits for the first response, and ends the call."""
        if self.protocol == "http1.1" and not METHODS[name].server_streams:
            self.send(self.connection, METHODS[name], fields)
            call = Call(name, objects([self.connection.getresponse().read()]), lambda: None)
        else:
            call = self.start(name, **fields)
        call.first()
        call.close()
        return call

    def close(self):
        for call in self.calls:
            call.close()
        self.connection.close()
        if self.protocol == "grpc":
            self.channel.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    @staticmethod
    def route(method, fields):
        """The target and the body, for the first route whose parameters are all in `fields`."""
        path = next(path for path in method.paths if set(re.findall(r"{(\w+)}", path)) <= fields.keys())
        rest = {name: value for name, value in fields.items() if f"{{{name}}}" not in path}
        path = path.format(**fields)
        return (path + ("?" + urllib.parse.urlencode(rest) if rest else ""), None) if method.verb == "GET" else (path, json.dumps(rest))

    def send(self, connection, method, fields):
        if connection.sock is None:
            link = socket.create_connection(("127.0.0.1", self.port))
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.sock = self.tls.wrap_socket(link, server_hostname="localhost") if self.tls else link
        connection.request(method.verb, *self.route(method, fields), self.headers)

    def over_http1(self, method, fields):
        connection = http.client.HTTPConnection("localhost", self.port)
        self.send(connection, method, fields)
        # Shutting this down ends a read in the other thread, with or without TLS.
        plain = socket.fromfd(connection.sock.fileno(), socket.AF_INET, socket.SOCK_STREAM)

        def cancel():
            with contextlib.closing(plain), contextlib.suppress(OSError):
                plain.shutdown(socket.SHUT_RDWR)

        def source():
            with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException), connection.getresponse() as response:
                yield from objects(response)
        return source(), cancel

    def over_http2(self, method, fields):
        target, body = self.route(method, fields)
        curl = subprocess.Popen(["curl", "-sN", "--http2-prior-knowledge", "-X", method.verb, f"http://127.0.0.1:{self.port}{target}",
                                 *(["-d", body] if body else []), *(f"-H{key}: {value}" for key, value in self.headers.items())], stdout=subprocess.PIPE)

        def source():
            with curl:
                yield from objects(curl.stdout)
        return source(), curl.kill

    def over_grpc(self, method, fields):
        request = json_format.ParseDict(fields, getattr(pb, method.request)())
        closed = threading.Event()

        def with_heartbeats():
            yield request
            while not closed.wait(0.2):
                yield type(request)()

        shape = "_".join("stream" if streams else "unary" for streams in (method.client_streams, method.server_streams))
        stub = getattr(self.channel, shape)(f"/{method.service}/{method.name}", type(request).SerializeToString, getattr(pb, method.response).FromString)
        result = (stub if method.server_streams else stub.future)(with_heartbeats() if method.client_streams else request,
                                                                  metadata=list(self.headers.items()))

        def cancel():
            result.cancel()
            closed.set()

        def source():
            try:
                yield from map(json_format.MessageToDict, result if method.server_streams else [result.result()])
            except grpc.RpcError as error:
                yield {"code": ERRORS.get(error.code().name, error.code().name), "message": error.details()}
            except grpc.FutureCancelledError:
                pass
        return source(), cancel
