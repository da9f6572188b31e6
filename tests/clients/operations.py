"""A deployment with mutual TLS and bearer tokens, and the routine operations on it.

An operation is a generator. It first yields the endpoints for the clients, and then yields after each step.
"""
import types

from harness.callers import Callers
from harness.faulty_link import FaultyLink
from harness.ports import free_port, is_listening
from harness.program import BUILD, wait_for
from harness.replicated import Endpoint

# All connections go to the first healthy agent, and stay open when its check fails.
HAPROXY = """global
    nbthread 1
    maxconn 400
listen agents
    bind 127.0.0.1:{port}
    balance first
    option httpchk GET /readyz
    timeout connect 5s
    timeout check 5s
    timeout client 1h
    timeout server 1h
"""
NO_NEW_CLIENTS = "the clients' files are valid only for clients that have already loaded the previous ones"


class Deployment:
    """Two agents on Redis serve the clients. The test reads the store through a third, `rig.agent`, which no operation affects."""

    def __init__(self, rig, pki, stack):
        self.rig, self.pki, self.stack, self.home = rig, pki, stack, rig.directory
        self.install({"server.crt": "server.crt", "server.key": "server.key", "server-cas": "ca.crt", "client-cas": "ca.crt",
                      "tls.crt": "worker.crt", "tls.key": "worker.key"})
        # `fixed` is for the clients that need a restart to change their token.
        self.callers = Callers(self.home / "tokens", old="candidate *", new="candidate *", fixed="candidate *", admin="admin *")
        self.callers.write("new")
        (self.home / "bearer").write_text(self.callers.tokens["old"])
        rig.cluster(1)
        self.redis = rig.servers[0]
        self.agents = [self.start_agent(name) for name in ("east", "west")]
        self.addresses = [Endpoint(agent) for agent in self.agents]
        for address in self.addresses:
            stack.callback(address.stop)
        self.listed = ",".join(f"https://localhost:{address.port}" for address in self.addresses)

    def install(self, files):
        for name, sources in files.items():
            (self.home / "next").write_text("".join((self.pki / source).read_text() for source in sources.split()))
            (self.home / "next").rename(self.home / name)

    def start_agent(self, name):
        link = FaultyLink(self.redis)
        self.stack.callback(link.stop)
        url = self.rig.secure_agent(self.home, NAME=name, DRIVER="redis", REDIS_URLS=link.url, TLS_CLIENT_CA=self.home / "client-cas",
                                    AUTH_TOKENS_FILE=self.callers.path)
        process = self.rig.servers[-1]
        return types.SimpleNamespace(name=name, process=process, link=link, url=url, port=process.settings["HTTP_PORT"])

    def start_balancer(self):
        port = free_port()
        servers = [f"    server {agent.name} 127.0.0.1:{agent.port} check port {agent.process.http_port} inter 500ms\n" for agent in self.agents]
        (self.home / "haproxy.cfg").write_text(HAPROXY.format(port=port) + "".join(servers))
        self.rig.spawn("haproxy", "-db", "-f", "haproxy.cfg").wait_for(lambda: is_listening(port), "HAProxy")
        return f"https://localhost:{port}"

    def electctl(self, endpoints, *words, caller="fixed"):
        return self.rig.spawn(BUILD / "electctl", *words, ELECTCTL_HOST=endpoints, ELECTCTL_BEARER=self.callers.tokens[caller],
                              ELECTCTL_TLS_CA="server-cas", ELECTCTL_TLS_CERT="tls.crt", ELECTCTL_TLS_KEY="tls.key")

    def close_connections(self):
        """Only new connections use the TLS files."""
        for address in self.addresses:
            address.disconnect(*address.sockets)


def rotate_certificates(deployment):
    yield deployment.listed
    # The clients receive their certificate before its key.
    deployment.install({"server-cas": "ca.crt other-ca.crt", "client-cas": "ca.crt other-ca.crt", "tls.crt": "stranger.crt"})
    deployment.close_connections()
    yield NO_NEW_CLIENTS
    for files in {"tls.key": "stranger.key", "server.crt": "false-server.crt"}, {"server-cas": "other-ca.crt", "client-cas": "other-ca.crt"}:
        deployment.install(files)
        deployment.close_connections()
        yield


def rotate_token(deployment):
    def accepts(name):
        return [deployment.electctl(agent.url, "elect", "leader", "job", caller=name).ended() == 0 for agent in deployment.agents]

    yield deployment.listed
    (deployment.home / "bearer").write_text(deployment.callers.tokens["new"])  # before the agents have its rule
    yield NO_NEW_CLIENTS
    deployment.callers.write()
    wait_for(lambda: all(accepts("new")), "the new rule")
    deployment.callers.write("old")
    wait_for(lambda: not any(accepts("old")), "the removal of the old rule")
    yield


def switch_sites(deployment):
    def set_state(agent, state):
        assert deployment.electctl(agent.url, "control", "set-status", state, caller="admin").ended() == 0

    east, west = deployment.agents
    set_state(west, "standby")
    yield deployment.listed
    for old, new in (east, west), (west, east):
        set_state(old, "standby")
        set_state(new, "active")
        yield


def replace_agents(deployment):
    yield deployment.listed
    for address, old in zip(deployment.addresses, deployment.agents):
        old.process.stop()
        address.target = deployment.start_agent(old.name)
        yield


def lose_store(deployment):
    for agent in deployment.agents:
        agent.link.partition()
        yield
        agent.link.heal()
        wait_for(agent.process.ready, "the agent to recover")


def lose_store_listed(deployment):
    yield deployment.listed
    yield from lose_store(deployment)


def lose_store_balanced(deployment):
    yield deployment.start_balancer()
    yield from lose_store(deployment)


OPERATIONS = rotate_certificates, rotate_token, switch_sites, replace_agents, lose_store_listed, lose_store_balanced
