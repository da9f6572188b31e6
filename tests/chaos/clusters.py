"""Replicated stores for store_failovers.py. Each setting has its default value unless a recipe of the manual changes it.

A cluster has `routes` ({name: store URL}), the `term` and `holdoff` of its recipe in seconds, and these steps:

    wait_until_healthy()    waits until the primary can fail
    switch_over(), crash()  start a failover; fail() starts one after which the old primary can return
    wait_for_promotion()    waits for the new primary
    accepts_writes(route)   tries one write that must reach the new primary
    bring_back()            lets the old primary return in the belief that it is still the primary
    go_silent()             optional; the primary's host stops responding until repair()
    repair()                makes the old primary a replica
"""
import contextlib
import itertools
import json
import os
import pathlib
import signal
import subprocess
import threading
import urllib.request

from harness import postgres, redis
from harness.ports import free_port
from harness.program import BUILD, Program, wait_for
from harness.replicated import Sentinel, sentinel_url
from harness.run import children, is_alive

PATIENCE_S = 100  # wait_for() allows four times this
PGBOUNCER_RECIPE = ("server_login_retry = 1", "stats_users = app")
CHEAP_LOGINS = {"password_encryption": "md5"}  # many clients reconnect at once, and SCRAM would starve a small machine
INTERRUPTED = threading.Event()  # makes every scenario stop its servers, some of which are detached or frozen


def poll(condition, what):
    """wait_for() for conditions that start a process or open connections."""
    def check():
        try:
            if result := condition():
                return result
        except redis.RedisError as error:
            if not str(error).startswith("LOADING"):  # a replica rejects commands while it resynchronizes
                raise
        assert not INTERRUPTED.wait(0.25), "interrupted"

    return wait_for(check, what, PATIENCE_S)


class HAProxy(Program):
    def __init__(self, directory, check, servers):
        super().__init__()
        self.port = free_port()
        config = directory / "haproxy.cfg"
        config.write_text("\n".join([
            "global", "nbthread 1", "maxconn 200", "listen store", "mode tcp", f"bind 127.0.0.1:{self.port}", "timeout connect 4s",
            "timeout client 30m", "timeout server 30m", *check, *(f"server s{i} {s}" for i, s in enumerate(servers)), ""]))
        self.run(postgres.program("haproxy"), "-db", "-f", config, start_new_session=True)

    stop = Program.kill


class PgBouncer(postgres.Server):
    name = "PgBouncer"

    def __init__(self, port):
        super().__init__()
        self.write("users", f'"app" "{postgres.PASSWORD}"\n')
        self.write("pgbouncer.ini", "\n".join([
            "[databases]", f"* = host=127.0.0.1 port={port}", "[pgbouncer]", "listen_addr = 127.0.0.1", f"listen_port = {self.port}",
            "unix_socket_dir =", "auth_file = users", "pool_mode = transaction", *PGBOUNCER_RECIPE, ""]))
        self.serve(self.is_listening, postgres.program("pgbouncer"), "pgbouncer.ini")

    def run(self, *command, **options):
        """Linux shares CPU time between sessions first, so the clients cannot starve a proxy that has its own."""
        return super().run(*command, start_new_session=True, **options)

    def shut_down(self, number=None):
        super().shut_down(signal.SIGKILL)


def postgres_url(*ports):
    return f"postgres://app:{postgres.PASSWORD}@{','.join(f'127.0.0.1:{port}' for port in ports)}/app"


def query(port, statement):
    """The result as text, or None if the statement fails or hangs. In the clients' session, psql could starve."""
    with contextlib.suppress(subprocess.SubprocessError):
        return subprocess.run([postgres.program("psql"), "-XqAt", postgres_url(port), "-c", statement], capture_output=True, text=True,
                              timeout=3, check=True, start_new_session=True).stdout.strip()
    return None


class Cluster:
    term = 30

    def __init__(self, stack):
        self.stack, self.programs = stack, {}
        self.primary = self.former = None

    def add(self, name, program):
        self.stack.callback(program.stop)
        self.programs[name] = program
        return program

    def fail(self):
        self.crash()


class PostgresCluster(Cluster):
    @property
    def holdoff(self):
        return self.term

    def writes_to_primary(self, port):
        return query(port, "CREATE TABLE probe(); DROP TABLE probe; SELECT inet_server_port()") == str(self.primary.port)


class ManualPromotion(PostgresCluster):
    """A primary and a synchronous standby, each with a PgBouncer. The URLs list both, and nothing fences the old primary."""

    def __init__(self, directory, stack):
        super().__init__(stack)
        self.primary = self.add("primary", postgres.Postgres(**CHEAP_LOGINS)).start()
        self.standby = self.add("standby", postgres.Postgres(self.primary)).start()
        ports = [self.primary.port, self.standby.port]
        self.poolers = {port: self.add(f"pgbouncer-{port}", PgBouncer(port)) for port in ports}
        self.frozen = []
        stack.callback(self.thaw)
        self.routes = {"hosts": postgres_url(*ports), "pgbouncers": postgres_url(*(pooler.port for pooler in self.poolers.values()))}

    def wait_until_healthy(self):
        self.primary.configure("synchronous_standby_names", "*")
        poll(lambda: self.primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync", "synchronous replication")
        # As an application's read queries do. PgBouncer then remembers that this server is a standby.
        poll(lambda: query(self.poolers[self.standby.port].port, "SELECT 1"), "the standby's PgBouncer")

    def switch_over(self):
        self.primary.shut_down()

    def crash(self):
        self.primary.shut_down(signal.SIGQUIT)  # like a crash, it writes no checkpoint

    def freeze(self, *pids):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
                self.frozen.append(pid)

    def thaw(self):
        while self.frozen:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.frozen.pop(), signal.SIGCONT)

    def go_silent(self):
        self.stack.callback(self.thaw)  # before the latest server is stopped
        self.freeze(self.poolers[self.primary.port].pid, self.primary.pid)
        self.freeze(*children(self.primary.pid))
        assert not INTERRUPTED.wait(self.term / 3), "interrupted"  # as long as a failover manager might need

    def wait_for_promotion(self):
        self.former, self.primary = self.primary, self.standby
        self.primary.configure("synchronous_standby_names", "")
        assert self.primary.sql("SELECT pg_promote()") == "t"

    def accepts_writes(self, route):
        return self.writes_to_primary((self.primary if route == "hosts" else self.poolers[self.primary.port]).port)

    def bring_back(self):
        self.former.start()  # it accepts connections, and every commit waits for a standby

    def repair(self):
        self.thaw()
        self.former.stop()
        self.standby = self.add(f"standby-{self.former.port}", postgres.Postgres(self.primary, port=self.former.port)).start()


class LoggedEpoch(ManualPromotion):
    """The same servers, with failover without a hold-off. Each crash meets unacknowledged commits, which are lost and kept in turn."""

    holdoff = 0
    WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"

    def __init__(self, directory, stack):
        super().__init__(directory, stack)
        self.loses_commits = itertools.cycle([True, False])
        for prefix in self.routes:
            script = subprocess.check_output([BUILD / "electctl", "store", "schema", "app", prefix], text=True, timeout=60)
            self.primary.sql(script.replace("UNLOGGED ", ""), user="app")

    def crash(self):
        loses = next(self.loses_commits)
        # What the stopped receiver has not read stays in its socket, and is replayed later.
        self.stack.callback(self.thaw)
        self.freeze(int(self.primary.sql("SELECT pid FROM pg_stat_replication") if loses else self.standby.sql("SELECT pid FROM pg_stat_wal_receiver")))
        poll(lambda: int(self.primary.sql(f"SELECT count(*) {self.WAITING}")) >= 4, "commits that wait for the standby")
        # A canceled wait makes the commit visible to polls. The new primary uses the other transaction IDs again, too.
        self.primary.sql(f"SELECT pg_cancel_backend(pid) {self.WAITING};" + "SELECT pg_current_xact_id();" * 200 + "SELECT pg_sleep(0.5)")
        if loses:
            os.kill(self.frozen.pop(), signal.SIGKILL)
        super().crash()
        self.thaw()


class PatroniNode(postgres.Server):
    """One host with Patroni and its PostgreSQL server."""

    name = "Patroni"

    def __init__(self, etcd_port):
        super().__init__()
        self.api_port = free_port()
        self.member = f"node-{self.port}"
        address, api = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.api_port}"
        self.write("patroni.yml", json.dumps({
            "scope": "test", "name": self.member, "restapi": {"listen": api, "connect_address": api}, "etcd3": {"host": f"127.0.0.1:{etcd_port}"},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"synchronous_mode": True, "synchronous_mode_strict": True, "postgresql": {"use_pg_rewind": True}},
                          "initdb": ["no-sync", "no-locale"]},
            "postgresql": {
                "listen": address, "connect_address": address, "data_dir": str(self.directory / "data"), "pgpass": str(self.directory / "pgpass"),
                "bin_dir": os.path.dirname(postgres.program("postgres")), "basebackup": {"checkpoint": "fast"},
                "remove_data_directory_on_rewind_failure": True,
                "parameters": {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "32MB", **CHEAP_LOGINS},
                "pg_hba": ["host all,replication postgres,replicator 127.0.0.1/32 trust", "host all all 127.0.0.1/32 md5"],
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}}}}))

    def start(self):
        return self.serve(lambda: self.is_listening(self.api_port), postgres.program("patroni"), "patroni.yml", HOME=self.directory, PATH="/usr/bin:/bin")

    def fail_to_start(self):
        """Patroni rewrites and reloads the running server's configuration, and then exits because its API port is in use."""
        done = subprocess.run([*postgres.UNPRIVILEGED, postgres.program("patroni"), "patroni.yml"], cwd=self.directory, capture_output=True, text=True,
                              env={"HOME": self.directory, "PATH": "/usr/bin:/bin", "PATRONI_RESTAPI_LISTEN": f"127.0.0.1:{self.port}"}, timeout=4 * PATIENCE_S)
        assert "Address already in use" in done.stderr, done.stderr

    def request(self, path, body=None, timeout=3):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.api_port}{path}", body and json.dumps(body).encode(), timeout) as response:
            return response.read().decode()

    def has_role(self, role):
        with contextlib.suppress(OSError):
            return bool(self.request(f"/{role}"))
        return False

    def signal_host(self, number):
        """Patroni detaches the postmaster, and each of its children has a session of its own. Parents go first, so that none is missed."""
        def descend(pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
                return [pid, *(one for child in children(pid) for one in descend(child))]
            return []

        pids = descend(self.pid) if self.running() else []
        with contextlib.suppress(OSError):
            postmaster = int((self.directory / "data/postmaster.pid").read_text().split()[0])
            if pathlib.Path(f"/proc/{postmaster}/cwd").resolve() == self.directory / "data":  # the file can be stale
                pids += descend(postmaster)
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        return pids

    def shut_down(self, number=None):
        if self.process:
            pids = self.signal_host(signal.SIGKILL)
            self.ended()
            wait_for(lambda: not any(map(is_alive, pids)), "the host's processes to exit")


class Patroni(PostgresCluster):
    """Three nodes in strict synchronous mode, reached by a list of hosts, through HAProxy, and through PgBouncer in front of HAProxy.

    Without strict mode, a starting Patroni empties synchronous_standby_names, so a former primary commits until it is demoted."""

    def __init__(self, directory, stack):
        super().__init__(stack)
        port, peers = free_port(), f"http://127.0.0.1:{free_port()}"
        etcd = Program().run(postgres.program("etcd"), "--data-dir", directory / "etcd", "--listen-client-urls", f"http://127.0.0.1:{port}",
                             "--advertise-client-urls", f"http://127.0.0.1:{port}", "--listen-peer-urls", peers,
                             "--initial-advertise-peer-urls", peers, "--initial-cluster", f"default={peers}")
        stack.callback(etcd.kill)
        self.programs["etcd"] = etcd
        self.primary = self.add("patroni-0", PatroniNode(port)).start()
        poll(lambda: self.primary.has_role("primary"), "Patroni to initialize the cluster")
        self.nodes = nodes = [self.primary, *(self.add(f"patroni-{i}", PatroniNode(port)).start() for i in (1, 2))]
        self.wait_until_healthy()
        self.primary.tool("psql", "-Xq", self.primary.url("postgres", "postgres"),
                          stdin=f"CREATE ROLE app LOGIN PASSWORD '{postgres.PASSWORD}'; CREATE DATABASE app OWNER app;")
        # The checks of the haproxy.cfg that Patroni ships.
        haproxy = self.add("haproxy", HAProxy(directory, [
            "timeout check 5s", "option httpchk", "http-check expect status 200", "default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions"],
            [f"127.0.0.1:{node.port} check port {node.api_port}" for node in nodes]))
        self.ports = {"haproxy": haproxy.port, "pgbouncer": self.add("pgbouncer", PgBouncer(haproxy.port)).port}
        self.routes = {"hosts": postgres_url(*(node.port for node in nodes)), **{name: postgres_url(port) for name, port in self.ports.items()}}

    def wait_until_healthy(self):
        streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND application_name LIKE 'node-%'"
        poll(lambda: self.primary.has_role("primary") and self.primary.sql(streaming, "postgres") == "2", "two standbys")
        self.standby = poll(lambda: next((node for node in self.nodes if node.has_role("synchronous")), None), "a synchronous standby")

    def switch_over(self):
        with contextlib.suppress(OSError):  # it responds with 503 if the promotion takes longer than 20 s
            self.primary.request("/switchover", {"leader": self.primary.member, "candidate": self.standby.member}, timeout=1)

    def crash(self):
        self.primary.shut_down()

    def fail(self):
        """Patroni restarts a crashed primary as a standby. Only a frozen host returns as a primary."""
        self.frozen = self.primary.signal_host(signal.SIGSTOP)

    def wait_for_promotion(self):
        poll(lambda: self.standby.has_role("primary"), "Patroni to promote the standby")
        self.former, self.primary = self.primary, self.standby

    def accepts_writes(self, route):
        return self.writes_to_primary(self.ports.get(route, self.primary.port))

    def bring_back(self):
        """PostgreSQL resumes as a primary until a new Patroni process demotes it. A resumed Patroni 3.0 can take the leader key back."""
        self.former.process.kill()
        self.former.process.wait()
        for pid in self.frozen[1:]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        self.former.fail_to_start()
        assert not INTERRUPTED.wait(self.term / 2), "interrupted"  # new candidates start meanwhile, and have not seen the new primary
        self.former.start()

    def repair(self):
        if not self.former.running():
            self.former.start()


class RedisSentinel(Cluster):
    """Three hosts, each with a Redis server and a Sentinel, reached by a Sentinel URL and through HAProxy."""

    OPTIONS = ("--min-replicas-to-write", "1", "--appendonly", "yes", "--appendfsync", "no")

    def __init__(self, directory, stack):
        super().__init__(stack)
        self.primary = self.add("redis-0", redis.Server(directory / "redis-0", *self.OPTIONS)).start()
        self.servers = [self.primary] + [self.add(f"redis-{i}", redis.Server(directory / f"redis-{i}", *self.replica_options())).start() for i in (1, 2)]
        self.sentinels = {server: self.add(f"sentinel-{i}", Sentinel(
            directory / f"sentinel-{i}", self.primary, "sentinel down-after-milliseconds main 5000", "sentinel failover-timeout main 10000")).start()
            for i, server in enumerate(self.servers)}
        self.haproxy = self.add("haproxy", HAProxy(directory, [
            "option tcp-check", r'tcp-check send "info replication\r\n"', "tcp-check expect string role:master"],
            [f"127.0.0.1:{server.port} check inter 1s" for server in self.servers]))
        self.routes = {"sentinels": sentinel_url(*self.sentinels.values()), "haproxy": f"redis://127.0.0.1:{self.haproxy.port}"}

    @property
    def holdoff(self):
        return 2 * self.term

    def replica_options(self):
        return (*self.OPTIONS, "--replicaof", "127.0.0.1", str(self.primary.port))

    def wait_until_healthy(self):
        poll(lambda: self.primary.call("INFO", "replication").count("state=online") == 2 and all(
            s.primary_port() == self.primary.port and s.healthy("replicas") == s.healthy("sentinels") == 2 and "sentinel_tilt:0" in s.call("INFO")
            for s in self.sentinels.values()), "two replicas and three Sentinels")

    def switch_over(self):
        self.sentinels[self.primary].call("SENTINEL", "FAILOVER", "main")

    def crash(self):
        self.sentinels[self.primary].kill()
        self.primary.kill()

    def wait_for_promotion(self):
        self.former = self.primary
        self.primary = poll(lambda: next((s for s in self.servers if s is not self.former and s.call("ROLE")[0] == "master"), None), "a promotion")

    def accepts_writes(self, route):
        with contextlib.suppress(OSError, redis.RedisError), contextlib.closing(
                redis.Client((self.haproxy if route == "haproxy" else self.primary).port, timeout=3)) as client:
            return client.call("INCR", "probe") and f"tcp_port:{self.primary.port}\r" in client.call("INFO", "server")
        return False

    def restart_host(self, options):
        """Its Sentinel still specifies the old primary, until it hears from the others."""
        self.former.options = options
        self.former.start()
        self.sentinels[self.former].start()

    def bring_back(self):
        self.restart_host(self.OPTIONS)

    def repair(self):
        if self.former.process.poll() is not None:
            self.restart_host(self.replica_options())


CLUSTERS = {"patroni": Patroni, "promotion": ManualPromotion, "logged": LoggedEpoch, "sentinel": RedisSentinel}
