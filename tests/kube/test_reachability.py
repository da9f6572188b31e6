"""Starts the agent with the command or variables of each shipped file, and connects from its own host and from another.

Only the store's address and the paths are replaced.
"""
import json
import re
import shlex
import sys

import pytest
import yaml

from harness.callers import Callers
from harness.program import BUILD
from harness.redis import PROGRAM
from harness.two_hosts import PATH, SERVER, two_hosts
from manifests import DEPLOY
from test_manifests import SETS, the_agent

pytestmark = pytest.mark.thorough

ROOT = DEPLOY.parent
REDIS = "redis://127.0.0.1:6379"
REFUSED = "refused"
MONITOR = f"election-agent monitor --store={REDIS}"
EXEC = "election-agent exec --store=memory --admin.port=9781"
# Does what systemd does for a socket unit: passes the sockets of the first argument to the command.
ACTIVATE = """
import os, socket, sys
sockets = [socket.create_server((host, int(port))) for host, _, port in (address.rpartition(":") for address in sys.argv[1].split())]
for expected, listener in enumerate(sockets, 3):
    assert listener.fileno() == expected
    listener.set_inheritable(True)
os.execvpe(sys.argv[2], sys.argv[2:], {**os.environ, "LISTEN_PID": str(os.getpid()), "LISTEN_FDS": str(len(sockets))})
"""


def find(path, pattern):
    return re.search(pattern, (ROOT / path).read_text(), re.M | re.S)[1]


def with_variables(variables):
    return shlex.join(f"{name}={value}" for name, value in variables.items()) + " election-agent"


def in_image(line):
    return " ".join([*re.findall(r"^ENV (.*)$", find("deploy/Dockerfile", r"AS election-agent\n(.*?)^FROM"), re.M), line])


def pod(which):
    """Without the image's variables, because users also build their own images."""
    variables = the_agent(SETS[which]())[2]
    store = {"EA_REDIS_URLS": REDIS} if variables["EA_DRIVER"] == "redis" else {"EA_EMBEDDED_PATH": "data"}
    return with_variables({**variables, **store})


def compose():
    service = yaml.safe_load((DEPLOY / "compose.yaml").read_text())["services"]["agent-1"]
    return with_variables({**service["environment"], "EA_REDIS_URLS": REDIS})


def make_run():
    line = find("Makefile", r"^run:.*?@(EA_ENV=.*?) \$\(ARGS\)$")
    return line.replace("$$", "$").replace("exec ./$(BUILD)/", "")


def readme():
    return re.sub(r"redis://\S+", REDIS, find("README.md", r"^(EA_REDIS_URLS=.*?election-agent)$"))


def package():
    return with_variables({"EA_CONFIG_FILE": DEPLOY / "debian/election-agent.yaml"})


def activated(addresses, command):
    return shlex.join([sys.executable, "-c", ACTIVATE, " ".join(addresses)]) + " env " + command


def socket_unit():
    return activated(re.findall(r"^ListenStream=(.*)$", (DEPLOY / "systemd/election-agent.socket").read_text(), re.M), package())


# The status for another host, and for a local request with a foreign Host header.
LOCAL, PUBLIC, NEEDS_TOKEN = (REFUSED, 403), (200, 200), (401, 401)
WAYS = {
    "make run": (make_run, [8080, 50051], LOCAL),
    "archive and make install": (lambda: "election-agent", [80, 443], LOCAL),
    "tokens": (lambda: "EA_AUTH_TOKENS_FILE=tokens EA_ADMIN_PORT=8081 election-agent", [80, 443, 8081], NEEDS_TOKEN),
    "Debian package": (package, [8080, 50051], LOCAL),
    "socket unit": (socket_unit, [8080, 50051], (REFUSED, 200)),
    "public socket": (lambda: activated([":80", ":443"], "election-agent"), [80, 443], PUBLIC),
    "port beside a public socket": (lambda: activated([":80", ":443"], "EA_ADMIN_PORT=8081 election-agent"), [8081], LOCAL),
    "README": (readme, [8080, 50051], PUBLIC),
    "migration guide": (lambda: find("docs/operations/migration.md", r"^2\. Set `(\S+)`") + f" EA_REDIS_URLS={REDIS} election-agent", [80, 443], PUBLIC),
    "image": (lambda: in_image(f"EA_ENV=production EA_REDIS_MODE=single EA_REDIS_URLS={REDIS} election-agent"), [80, 443], PUBLIC),
    "compose": (compose, [8080, 50051], PUBLIC),
    **{which: (lambda which=which: pod(which), [80, 443, 9090], PUBLIC) for which in ("chart", "chart-least", "base", "development", "production")},
    "monitor": (lambda: MONITOR, [9780], LOCAL),
    "monitor with tokens": (lambda: f"{MONITOR} --auth.tokens_file=tokens", [9780], (REFUSED, 401)),
    "monitor in the image": (lambda: in_image(MONITOR), [9780], LOCAL),
    "monitor in the image with bind": (lambda: in_image(f"EA_BIND=:: {MONITOR}"), [9780], PUBLIC),
    "exec in the image": (lambda: in_image(f"{EXEC} -- sleep infinity"), [9781], LOCAL),
    "exec with bind": (lambda: f"{EXEC} --bind=:: -- sleep infinity", [9781], PUBLIC),
}


@pytest.fixture
def hosts():
    with two_hosts() as both:
        yield both


@pytest.fixture
def start(hosts, tmp_path):
    Callers(tmp_path / "tokens", ops="admin *")

    def run(line):
        if REDIS in line:
            hosts[0].start(f"{PROGRAM} --bind 127.0.0.1", tmp_path, {})
        return hosts[0].start(line, tmp_path, {"PATH": f"{BUILD}:{PATH}", "EA_EMBEDDED_PATH": "data"})
    return run


def status(host, address, port, path="/elections", *options):
    done = host.call("curl", "-s", "-m", "30", "-o", "/dev/null", "-w", "%{http_code}", *options, f"http://{address}:{port}{path}", check=False)
    return REFUSED if done.returncode == 7 else int(done.stdout)


@pytest.mark.parametrize("way", WAYS)
def test_another_host_is_served_only_where_that_is_intended(hosts, start, way):
    (server, client), (line, ports, expected) = hosts, WAYS[way]
    agent = start(line())
    for port in ports:
        agent.wait_for(lambda port=port: status(server, "localhost", port, "/readyz") == 200, "the agent to be ready", 30)
        assert status(server, "localhost", port) == (401 if 401 in expected else 200)
        assert (status(client, SERVER, port), status(server, "127.0.0.1", port, "/elections", "-H", "Host: news.example")) == expected


def test_containers_publish_their_ports_on_loopback():
    published = re.findall(r"-p (\S+)", find("docs/operations/install.md", r"^(docker run --init.*?)^```"))
    for service in yaml.safe_load((DEPLOY / "compose.yaml").read_text())["services"].values():
        published += service.get("ports", [])
    assert len(published) == 6 and all(port.startswith("127.0.0.1:") for port in published)


def test_a_host_without_ipv6_is_served_on_ipv4(hosts, start):
    hosts[0].call("sh", "-c", "[ ! -e /proc/sys/net/ipv6 ] || echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
    agent = start("EA_THREADS=2 EA_ADMIN_PORT=8081 election-agent")
    for port in 80, 443, 8081:
        agent.wait_for(lambda port=port: status(hosts[0], "127.0.0.1", port) == 200, "the agent to be ready")


def occupy_ipv6_ports(start, ports):
    holder = start(shlex.join([sys.executable, "-uc", "import signal, socket\n"
                               f"held = [socket.create_server(('::1', port), family=socket.AF_INET6) for port in {ports}]\n"
                               "print('ready'); signal.pause()"]))
    holder.wait_for(lambda: "ready" in holder.log, "the ports to be in use")


def test_a_port_that_is_in_use_on_ipv6_stops_the_start(start):
    occupy_ipv6_ports(start, [80])
    agent = start("election-agent")
    assert agent.ended() == 75 and "cannot listen on [::1]:80: in use by another process" in agent.output


def test_port_0_selects_a_port_that_is_free_on_both_addresses(hosts, start):
    """The kernel tries the odd ports of this range first. A quarter of them are in use."""
    hosts[0].call("sh", "-c", "echo 40000 40015 >/proc/sys/net/ipv4/ip_local_port_range")
    occupy_ipv6_ports(start, [40001, 40009])
    for _ in range(20):
        agent = start("EA_HTTP_PORT=0 EA_GRPC_ENABLE=false EA_THREADS=2 election-agent")
        line = agent.wait_for(lambda agent=agent: next((line for line in agent.log if '"listening"' in line), None), "the agent to listen")
        assert json.loads(line)["http"] not in (40001, 40009)
        agent.kill()
