"""Which login errors are permanent, and how often a rejected password is sent."""
import contextlib
import os
import socket
import struct
import subprocess
import threading

import pytest

from harness import certificates
from harness.clock import environment
from harness.postgres import PASSWORD, Postgres
from harness.program import BUILD, VARIANT, Program, wait_for
from harness.replicated import Endpoint
from harness.rest_calls import says
from test_postgres import on, postgres, prefix  # noqa: F401
from test_postgres_clients import electctl
from test_postgres_faults import primary  # noqa: F401
from test_postgres_hosts import url_of

pytestmark = pytest.mark.xdist_group("postgres logins")

# libelection opens a store, with its own thread and connection, for each election.
MANY_ELECTIONS = r"""
#include <election.h>
#include <stdio.h>
static int lead(void *user, struct election_context *context) { return 0; }
int main(int argc, char **argv)
{
    static char names[12][8], error[ELECTION_WORDS_BYTES];
    for (int i = 0; i < 12; i++) {
        struct election_config config;
        struct election *election;
        election_config_init(&config);
        sprintf(names[i], "job%d", i);
        config.project = names[i];
        config.store = argv[1];
        config.on_start = lead;
        if (election_run(&election, &config, error, sizeof error) != ELECTION_OK) {
            return puts(error);
        }
    }
    return getchar();
}
"""


class RejectingPooler(Endpoint):
    """Responds to the first logins with an error, and then forwards them."""

    def __init__(self, target, sqlstate, message, times):
        fields = f"SFATAL\0VFATAL\0C{sqlstate}\0M{message}\0\0".encode()
        self.error, self.times, self.lock = b"E" + struct.pack("!I", len(fields) + 4) + fields, times, threading.Lock()
        super().__init__(target)

    def relay(self, data, source, sink):
        with self.lock:
            rejects = b"\0database\0" in data and self.times > 0
            self.times -= rejects
        if rejects:
            source.sendall(self.error)
            source.shutdown(socket.SHUT_RDWR)
        else:
            sink.sendall(data)


@pytest.mark.parametrize("sqlstate, message, status", [
    ("XX000", "(EMAXCONNSESSION) max clients reached", 0),
    ("55000", "a new kind of error", 0),
    ("0A000", "cannot use serializable mode in a hot standby", 0),
    ("XX000", "password authentication failed for user app", 78),
    ("XX000", "Tenant or user not found", 78),
    ("0A000", "unimplemented: this syntax", 78)])
@pytest.mark.repetition(quick="55000")
def test_only_a_recognized_error_is_permanent(postgres, prefix, request, sqlstate, message, status):  # noqa: F811
    pooler = RejectingPooler(postgres, sqlstate, message, 1000 if status else 3)
    request.addfinalizer(pooler.stop)
    done = electctl("run", "--store", url_of(pooler), "--key-prefix", prefix, "job", "--", "echo", "ran")
    assert (done.returncode, done.stdout) == (status, "" if status else "ran\n"), done.stderr
    assert message in done.stderr and "writable primary" not in done.stderr if status else pooler.times == 0


def change_password(server, password):
    server.sql(f"ALTER ROLE app PASSWORD '{password}'; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")


def rejections(server):
    return server.output.count("password authentication failed")


def assert_few_rejections(clock, server, seconds):
    counts = [0]
    for _ in range(seconds // 5):
        clock.advance(5, step=1)
        counts.append(rejections(server))
    assert counts[-1] > counts[len(counts) // 2] > 0, counts
    assert max(count - counts[max(0, i - 30)] for i, count in enumerate(counts)) < 10, counts


def test_a_rejected_password_is_rarely_sent_and_a_changed_file_is_tried_immediately(primary, on, clock, tmp_path):  # noqa: F811
    def write(password):
        (tmp_path / "new").write_text(f"127.0.0.1:{primary.port}:app:app:{password}\n")
        (tmp_path / "new").chmod(0o600)
        (tmp_path / "new").rename(tmp_path / "pgpass")

    write(PASSWORD)
    agent = on(f"postgres://app@127.0.0.1:{primary.port}/app?passfile={tmp_path}/pgpass").start()
    for password in "second", "third":
        before = rejections(primary)
        change_password(primary, password)
        clock.wait_for(lambda: rejections(primary) == before + 3, "three rejections", 30, step=0.5)
        clock.advance(10, step=0.5, each=lambda: write(PASSWORD if password == "second" else "second"))
        assert rejections(primary) == before + 3 and not agent.ready() and says(agent, "authentication failed")
        write(password)
        clock.wait_for(agent.ready, "the new password", 2)


@pytest.mark.thorough
def test_the_limit_covers_all_hosts_and_the_retry_without_tls(on, clock, tmp_path):  # noqa: F811
    certificates.make(tmp_path, "IP:127.0.0.1")
    with Postgres() as server, contextlib.ExitStack() as stack:
        server.use_tls(tmp_path / "server.crt", tmp_path / "server.key").start()
        hosts = [Endpoint(server) for _ in range(3)]
        for host in hosts:
            stack.callback(host.stop)
        agent = on(url_of(*hosts), THREADS=4).start()
        change_password(server, "new")
        assert_few_rejections(clock, server, 320)
        change_password(server, PASSWORD)
        clock.wait_for(agent.ready, "the restored password", 155, step=1)


@pytest.mark.thorough
def test_a_host_that_rejects_the_password_does_not_block_another(primary, on, clock, request):  # noqa: F811
    with Postgres() as other:
        change_password(other.start(), "other")
        host = Endpoint(None)
        request.addfinalizer(host.stop)
        agent = on(url_of(other, host)).spawn()
        clock.wait_for(lambda: rejections(other) == 7, "all retries", 150, step=1)
        host.target = primary
        clock.wait_for(agent.ready, "the second host", 2)


@pytest.mark.thorough
def test_the_limit_covers_all_elections_of_a_process(primary, clock, tmp_path):  # noqa: F811
    def all_connected():
        return primary.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") == "12"

    library, include = BUILD / "src/client", os.path.dirname(__file__) + "/../../include"
    compiler = ["clang-22", "-fsanitize=address,undefined"] if VARIANT == "asan" else ["cc"]
    subprocess.run([*compiler, "-xc", "-", "-o", tmp_path / "many", f"-I{include}", f"-L{library}", f"-Wl,-rpath,{library}", "-lelection"],
                   input=MANY_ELECTIONS, text=True, check=True, timeout=120)
    process = Program().run(tmp_path / "many", primary.url(), stdin=subprocess.PIPE, env={**os.environ, **environment()})
    try:
        wait_for(all_connected, "all elections to connect", 60)
        change_password(primary, "new")
        assert_few_rejections(clock, primary, 200)
        change_password(primary, PASSWORD)
        clock.wait_for(all_connected, "all elections to reconnect", 155, step=1)
    finally:
        process.kill()
