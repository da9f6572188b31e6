"""An agent that requires TLS, and the fixtures `pki` and `secure`."""
import http.client
import socket
import ssl
import subprocess

import grpc
import pytest

from harness import certificates
from harness.agent import Agent
from harness.program import NotYet


class SecureAgent(Agent):
    """Its readiness is checked over TLS, with the client certificate `worker`."""
    pki = None

    def curl(self, path, *args, port=None, scheme="https"):
        """(status, body); status 0: there was no answer, and the body is curl's complaint."""
        result = subprocess.run(["curl", "-sS", "--cacert", self.pki / "ca.crt", "-w", "\n%{http_code}", "--max-time", "20", *args,
                                 f"{scheme}://localhost:{port or self.http_port}{path}"], capture_output=True, text=True)
        body, _, status = result.stdout.rpartition("\n")
        return int(status), body if int(status) else result.stderr

    def ready(self):
        connection = http.client.HTTPConnection("localhost", self.http_port)
        try:
            connection.sock = self.context("worker").wrap_socket(socket.create_connection(("127.0.0.1", self.http_port), 20), server_hostname="localhost")
            connection.request("GET", "/readyz")
            response = connection.getresponse()
            return response.status == 200 or NotYet(f"HTTP {response.status}: {response.read().decode()}")
        except OSError as error:
            return NotYet(error)
        finally:
            connection.close()

    def context(self, client=None):
        context = ssl.create_default_context(cafile=self.pki / "ca.crt")
        if client:
            context.load_cert_chain(self.pki / f"{client}.crt", self.pki / f"{client}.key")
        return context

    def channel(self, client=None):
        read = lambda name: (self.pki / name).read_bytes()  # noqa: E731
        own = {"private_key": read(f"{client}.key"), "certificate_chain": read(f"{client}.crt")} if client else {}
        return grpc.secure_channel(f"localhost:{self.grpc_port}", grpc.ssl_channel_credentials(read("ca.crt"), **own))


@pytest.fixture(scope="session")
def pki(tmp_path_factory):
    return certificates.make(tmp_path_factory.mktemp("pki"), "DNS:localhost,IP:127.0.0.1")


@pytest.fixture
def secure(tmp_path, pki):
    made = []

    def make(**settings):
        agent = SecureAgent(tmp_path / f"secure-{len(made)}",
                            **{"TLS_CERT": pki / "server.crt", "TLS_KEY": pki / "server.key", **settings})
        agent.pki = pki
        made.append(agent)
        return agent

    yield make
    for agent in made:
        agent.stop()


def served(agent):
    """The certificate that a new connection is shown."""
    return ssl.get_server_certificate(("127.0.0.1", agent.http_port)).strip()


def pem(path):
    text = path.read_text()
    return text[text.index("-----BEGIN"):].strip()
