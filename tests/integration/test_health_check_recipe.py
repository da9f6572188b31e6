"""The manual's health check for HAProxy, with each way in which HAProxy can reach an agent."""
import contextlib
import re
import socket

import pytest

from harness import certificates
from harness.faulty_link import FaultyLink
from harness.ports import free_port
from harness.procedures import quoted, section
from harness.program import NotYet, Program
from harness.redis import Server

pytestmark = pytest.mark.thorough

TEXT = section("operations/high-availability.md", "Load balancers and proxies")
CONFIG = """global
    stats socket ipv4@127.0.0.1:{stats}
listen agents
    mode {mode}
    bind 127.0.0.1:{port}
    timeout connect 1m
    timeout client 1m
    timeout server 1m
{check}
    server agent 127.0.0.1:{agent} {options}
"""


def last_check(port):
    """Returns the result of the last finished health check, and whether the server is admitted."""
    with contextlib.suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port), 30) as stats:
        stats.sendall(b"show stat -1 4 -1 typed\n")
        fields = dict(re.findall(r"^S\S+\.(check_status|status)\.\S+?:str:(?:\* )?(.*)$", stats.makefile().read(), re.M))
        return fields.get("check_status"), fields["status"].startswith("UP")
    return None, False


def recommended(keyword, file):
    """Returns the manual's options that begin with this keyword."""
    return next(words for words in quoted(TEXT.replace("```", "")) if words.startswith(keyword)).replace("FILE", str(file))


@pytest.mark.parametrize("mode, options, tls", [
    ("tcp", "", None), ("http", "", None), ("http", "proto h2", None),
    ("tcp", "", "server"), ("http", "ssl", "server"), ("http", "ssl alpn h2 proto h2", "server"), ("tcp", "", "mutual"), ("tcp", "", "admin")])
def test_haproxy_readmits_an_agent_with_its_first_successful_check(agents, tmp_path, mode, options, tls):
    settings = {}
    if tls:
        certificates.make(tmp_path, "IP:127.0.0.1")
        settings = {"TLS_CERT": tmp_path / "server.crt", "TLS_KEY": tmp_path / "server.key"}
    if tls == "admin":
        settings |= {"ADMIN_PORT": free_port(), "ADMIN_TLS": re.search(r"`admin: {port: 8081, tls: (\w+)}`", TEXT)[1]}
        options += " " + recommended("port", "").replace("8081", str(settings["ADMIN_PORT"]))
    elif tls:
        options += " " + recommended("check-ssl", tmp_path / "ca.crt")
    if tls == "mutual":
        settings["TLS_CLIENT_CA"] = tmp_path / "ca.crt"
        (identity := tmp_path / "client.pem").write_text((tmp_path / "client.crt").read_text() + (tmp_path / "client.key").read_text())
        options += " " + recommended("crt", identity)
    with contextlib.ExitStack() as stack:
        stack.callback((redis := Server(tmp_path / "redis").start()).stop)
        stack.callback((link := FaultyLink(redis)).stop)
        agent, stats = agents(DRIVER="redis", REDIS_URLS=link.url, **settings), free_port()
        agent.spawn()
        check = re.search(r"```\n(option httpchk.*?)```", TEXT, re.S)[1]
        (config := tmp_path / "haproxy.cfg").write_text(CONFIG.format(stats=stats, mode=mode, port=free_port(), check=check, agent=agent.http_port, options=options))
        stack.callback((haproxy := Program().run("haproxy", "-db", "-f", config)).kill)

        def wait_for_check(condition):
            return haproxy.wait_for(lambda: found if condition(found := last_check(stats)) else NotYet(found), "a health check")

        wait_for_check(lambda found: found == ("L7OK", True))
        for _ in range(2):
            link.partition()
            wait_for_check(lambda found: found == ("L7STS", False))
            link.heal()
            assert wait_for_check(lambda found: found[0] == "L7OK") == ("L7OK", True)
