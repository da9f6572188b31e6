"""PostgreSQL and PgBouncer on free loopback ports, run by an unprivileged user.

As a program, `python3 -m harness.postgres direct|pooled` prints a URL and serves until its standard input is closed. It then prints
the end of the logs, which tools/test.py shows if the test has failed.
"""
import errno
import fcntl
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from harness import clock
from harness.ports import free_port, is_listening
from harness.program import BUILD, NotYet, Program, log_tails, wait_for

PASSWORD = "s3cret-of-app"
NOBODY = 65534
UNPRIVILEGED = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"] if os.getuid() == 0 else []
SETTINGS = {"listen_addresses": "127.0.0.1", "unix_socket_directories": "", "fsync": "off", "shared_buffers": "32MB"}


def program(name):
    """EA_TEST_POSTGRES selects the bin directory of another version."""
    versions = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    path = [os.environ.get("EA_TEST_POSTGRES"), *map(str, versions), os.environ["PATH"], "/usr/sbin"]
    found = shutil.which(name, path=":".join(filter(None, path)))
    if not found:
        raise FileNotFoundError(errno.ENOENT, "not installed; run tools/deps.sh test", name)
    return found


class Server(Program):
    """Both servers refuse to run as root, so their files are outside pytest's private directory."""

    def __init__(self):
        super().__init__()
        self.port = free_port()
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="election-postgres-"))
        self.own(self.directory)

    def own(self, path):
        if UNPRIVILEGED:
            os.chown(path, NOBODY, NOBODY)

    def write(self, name, text):
        path = self.directory / name
        path.write_text(text)
        path.chmod(0o600)
        self.own(path)
        return path

    def url(self, database="app", user="app", password=PASSWORD):
        return f"postgres://{user}:{password}@127.0.0.1:{self.port}/{database}"

    def sql(self, script, database="app", user="postgres"):
        return self.tool("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", self.url(database, user), stdin=script)

    def tool(self, name, *arguments, stdin=""):
        done = subprocess.run([*UNPRIVILEGED, program(name), *map(str, arguments)], input=stdin, capture_output=True, text=True, timeout=120, cwd=self.directory)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def serve(self, is_ready, *command, **env):
        self.log.clear()
        env = env or clock.environment()
        self.run(*UNPRIVILEGED, "env", *(f"{k}={v}" for k, v in env.items()), *command, cwd=self.directory)
        self.wait_for(is_ready, f"{self.name} to start", 20)
        self.require_running()
        return self

    def is_listening(self, port: int = 0) -> bool:
        return is_listening(port or self.port)

    def shut_down(self, number=signal.SIGINT):
        if self.running():
            self.signal(number)
            self.ended(60)

    def stop(self, seconds=20):
        self.shut_down(signal.SIGQUIT)
        shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()


class Postgres(Server):
    """The role `app` owns the database `app` and needs a password. With `primary`, this is a standby of that server."""

    name = "PostgreSQL"

    def __init__(self, primary=None, **settings):
        super().__init__()
        self.settings = {**SETTINGS, "port": self.port, **settings}
        self.port = self.settings["port"]
        if primary:
            self.tool("pg_basebackup", "-d", primary.url(user="postgres"), "-D", "data", "-R", "-c", "fast", "--no-sync")
        else:
            with open(self.template(), "rb") as archive:
                subprocess.run([*UNPRIVILEGED, "tar", "-x"], stdin=archive, cwd=self.directory, check=True, timeout=120)

    def template(self):
        """An archive of a new data directory, kept in the build directory because initdb takes a second of CPU time."""
        archive = BUILD / f"postgres-template-{os.stat(program('postgres')).st_mtime_ns}.tar"
        BUILD.mkdir(exist_ok=True)  # `make test-arm64` builds elsewhere
        with open(BUILD / "postgres-template.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not archive.exists() or archive.stat().st_mtime < os.stat(__file__).st_mtime:
                self.tool("initdb", "-D", "data", "-U", "postgres", "-E", "UTF8", "--no-locale", "--no-sync", "--wal-segsize=1")
                self.write("data/pg_hba.conf", "host all,replication postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 md5\n")
                self.tool("postgres", "--single", "-F", "-D", "data", "-c", "exit_on_error=on", "postgres",
                          stdin=f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'\nCREATE DATABASE app OWNER app\n")
                partial = BUILD / "postgres-template.partial"
                subprocess.run(["tar", "-cf", partial, "-C", self.directory, "data"], check=True, timeout=120)
                shutil.rmtree(self.directory / "data")
                partial.rename(archive)
        return archive

    def use_tls(self, certificate, key):
        self.write("data/server.crt", pathlib.Path(certificate).read_text())
        self.write("data/server.key", pathlib.Path(key).read_text())
        self.settings["ssl"] = "on"
        return self

    def status(self) -> list[str]:
        """The lines of the file from which pg_ctl reads the state. Unlike a connection, it uses no slot and changes no statistics."""
        try:
            return [line.strip() for line in (self.directory / "data/postmaster.pid").read_text().splitlines()]
        except FileNotFoundError:
            return []

    def start(self, **env):
        stale = self.status()  # left by a server that was killed

        def is_ready() -> bool:
            return (status := self.status()) != stale and "ready" in status

        return self.serve(is_ready, program("postgres"), "-D", "data", *(f"--{k}={v}" for k, v in self.settings.items()), **env)

    def configure(self, name, value):
        self.sql(f"ALTER SYSTEM SET {name} = '{value}'; SELECT pg_reload_conf();")
        wait_for(lambda: self.sql(f"SHOW {name}") == value, f"{name} to change")

    def restart_as_standby_of(self, other):
        """After a clean shutdown, `other` has all of this server's WAL, so no rewind is needed when it is promoted."""
        self.shut_down()
        self.write("data/standby.signal", "")
        self.settings["primary_conninfo"] = other.url(user="postgres")
        return self.start()

    def crash(self):
        """kill -9 of a server process: the postmaster ends all others and recovers from the WAL."""
        query = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"
        killed = self.sql(query)

        def has_recovered() -> bool | NotYet:
            try:
                return self.sql(query) not in ("", killed)
            except AssertionError as error:
                return NotYet(error)

        os.kill(int(killed), signal.SIGKILL)
        self.wait_for(has_recovered, "crash recovery")


class PgBouncer(Server):
    """In transaction mode. Without `settings`, consecutive transactions get different sessions, and logins are retried quickly."""

    name = "PgBouncer"

    def __init__(self, postgres, **settings):
        super().__init__()
        settings = {"listen_addr": "127.0.0.1", "listen_port": self.port, "unix_socket_dir": "", "auth_type": "md5", "auth_file": "users",
                    "pool_mode": "transaction", "log_connections": 0, "log_disconnections": 0,
                    **(settings or {"server_round_robin": 1, "min_pool_size": 3, "server_login_retry": 0.2})}
        self.write("users", f'"app" "{PASSWORD}"\n')
        self.write("pgbouncer.ini", "\n".join(
            ["[databases]", f"* = host=127.0.0.1 port={postgres.port}", "[pgbouncer]", *(f"{k} = {v}" for k, v in settings.items()), ""]))

    def start(self):
        return self.serve(self.is_listening, program("pgbouncer"), "pgbouncer.ini")

    def shut_down(self, number=None):
        super().shut_down(signal.SIGKILL)


def main():
    with Postgres() as postgres, PgBouncer(postgres) as pooler:
        # The conformance suite shadows clock_timestamp().
        postgres.start().sql("ALTER DATABASE app SET search_path = public, pg_catalog")
        print((pooler.start() if sys.argv[1] == "pooled" else postgres).url(), flush=True)
        sys.stdin.read()
        for title, tail in log_tails():
            print(title, tail, sep="\n", file=sys.stderr)


if __name__ == "__main__":
    main()
