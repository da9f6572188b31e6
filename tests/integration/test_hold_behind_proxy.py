"""A proxy that passes TLS through can close its connection to the agent while the client continues to work."""
import contextlib
import json
import socket

import pytest

from harness.agent import wait_for
from harness.pairs import LONG
from harness.secure import pki, secure  # noqa: F401


def read_until(stream, text):
    received = b""
    while text not in received:
        assert (piece := stream.recv(4096)), received
        received += piece


@pytest.mark.parametrize("sends_close_notify", [False, True])
def test_only_close_notify_releases_a_lease_over_tls(secure, sends_close_notify):  # noqa: F811
    agent = secure().start()
    body = json.dumps({"candidate": "a", "term": LONG})
    with agent.context().wrap_socket(socket.create_connection(("127.0.0.1", agent.http_port), 20), server_hostname="localhost") as stream:
        stream.sendall(f"POST /election/default/job/hold HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        read_until(stream, b"elected")
        if sends_close_notify:
            with contextlib.suppress(OSError):  # the agent may close first
                stream.unwrap()
            wait_for(lambda: agent.curl("/election/job")[0] == 404, "the lease to be released")
            return
        stream.shutdown(socket.SHUT_WR)  # only a FIN, because the proxy has no key
        with contextlib.suppress(ConnectionResetError):
            while stream.recv(4096):
                pass
    status, text = agent.curl("/election/job", "-d", json.dumps({"candidate": "b", "term": LONG, "wait": 200}))
    assert (status, json.loads(text)["leader"]) == (200, "a")
