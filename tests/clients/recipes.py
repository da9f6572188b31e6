"""Takes three replicas of a service with a scheduler through faults.

The scheduled job of a replica runs `INSERT INTO ticks (pid, token) VALUES (...)` about every 100 ms, with its process ID and its fencing
token, or 0 if it has none. The election is named "scheduler".
"""
import contextlib
import itertools
import os
import re
import signal
import time
import urllib.parse

from harness import sdk
from harness.agent import free_port, wait_for
from harness.postgres import PASSWORD, Postgres

TICKS = 5  # enough for a second scheduler to show up
STARTUP = 30
DEFAULT_TERM_S = 15


def write_files(page, directory, *names):
    """Writes the code blocks of docs/clients/PAGE.md whose first line is a comment with one of these file names."""
    text = (sdk.ROOT / f"docs/clients/{page}.md").read_text()
    for name in names:
        (directory / name).write_text(re.search(rf"^```\w+\n((?:#|//) {re.escape(name)}\n.*?)^```", text, re.M | re.S)[1])


def descendants(pid):
    """Returns the process and all processes below it."""
    found = [pid]
    for task in os.listdir(f"/proc/{pid}/task") if os.path.exists(f"/proc/{pid}") else ():
        with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{task}/children") as file:
            found += [one for child in file.read().split() for one in descendants(int(child))]
    return found


class Service:
    def __init__(self, rig, database, start, pki):
        self.rig, self.database, self.start = rig, database, start
        self.numbers = itertools.count()
        self.replicas = []
        self.connection = None
        if pki:
            self.port = urllib.parse.urlsplit(rig.secure_agent(pki)).port
            rig.agent = rig.servers[-1]
            self.origin, self.variables = "https://localhost", {"ELECTION_TLS_CA": pki / "ca.crt"}
        else:
            self.port, self.origin, self.variables = rig.agent.http_port, "http://127.0.0.1", {}

    def add_replica(self):
        """Returns a function that waits until the new replica has connected to the agent."""
        relay = self.rig.relay(self.port)
        jdbc = f"jdbc:postgresql://127.0.0.1:{self.database.port}/app?user=app&password={PASSWORD}"
        replica = self.start({"ELECTION_ENDPOINTS": f"{self.origin}:{relay.port}", "DATABASE": self.database.url(), "JDBC": jdbc,
                              "PORT": free_port(), "REPLICA": next(self.numbers), **self.variables})
        self.replicas.append(replica)
        return lambda: wait_for(lambda: relay.accepted or not replica.running(), "the replica to campaign", STARTUP)

    def ticks(self):
        import psycopg2

        time.sleep(0.1)
        self.connection = self.connection or psycopg2.connect(self.database.url())
        with self.connection, self.connection.cursor() as cursor:
            cursor.execute("SELECT pid, token FROM ticks ORDER BY id")
            return cursor.fetchall()

    def replica_of(self, pid):
        return next((replica for replica in self.replicas if pid in descendants(replica.pid)), None)

    @contextlib.contextmanager
    def blocked_job(self):
        """Makes the database slow, and yields the replica whose job is waiting for it."""
        replica = self.replica_of(self.only_scheduler())
        with self.connection, self.connection.cursor() as cursor:
            cursor.execute("LOCK ticks")
            wait_for(lambda: cursor.execute("SELECT FROM pg_locks WHERE NOT granted") or cursor.rowcount, "a job to block")
            yield replica

    def only_scheduler(self):
        """Waits until the latest new ticks come from one process, and returns its ID."""
        before = len(self.ticks())

        def settled():
            assert all(replica.running() for replica in self.replicas), "a replica has exited"
            pids = [pid for pid, _ in self.ticks()[before:][-TICKS:]]
            return len(pids) == TICKS and len(set(pids)) == 1 and pids[0]

        return wait_for(settled, "exactly one scheduler to run", STARTUP)


def survives_faults(rig, clock, start, stop=signal.SIGTERM, pki=None, check=lambda: None):
    """`start(env)` returns a replica from rig.spawn(). `stop` is the signal or the function that shuts a replica down gracefully.

    With `pki`, the replicas reach the agent over HTTPS. `check` runs at the end, while the work still has its database.
    """
    with Postgres() as database:
        database.start().sql("CREATE TABLE ticks (id serial, pid int, token bigint)", user="app")
        service = Service(rig, database, start, pki)
        for campaigns in [service.add_replica() for _ in range(3)]:
            campaigns()
        service.only_scheduler()

        database.shut_down()
        service.connection = None
        time.sleep(1)  # the outage
        database.start()
        service.only_scheduler()
        token = int(wait_for(lambda: rig.agent.json("GET", "/election/scheduler")[1].get("token"), "a leader"))

        def shut_down(replica):
            stop(replica) if callable(stop) else replica.signal(stop)

        with service.blocked_job() as first:
            leader = rig.agent.json("GET", "/election/scheduler")[1]["token"]
            shut_down(first)
            time.sleep(1)  # time for a recipe that does not wait for its job to resign
            assert rig.agent.json("GET", "/election/scheduler")[1].get("token") == leader, "the lease ended during a job"
        for replica in sorted(service.replicas, key=lambda replica: replica is not first):
            if replica is not first:
                shut_down(replica)
            replica.ended(60)
            service.replicas.remove(replica)
            service.add_replica()()
        pid = service.only_scheduler()
        history = rig.agent.json("GET", "/elections/default/scheduler")[1]["events"]
        assert any(event["action"] == "resigned" and int(event["token"]) >= token for event in history), "a graceful shutdown did not resign"

        victim = service.replica_of(pid)
        if victim:  # a process manager may run its workers elsewhere
            os.killpg(victim.pid, signal.SIGKILL)
            service.replicas.remove(victim)
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        clock.jump(DEFAULT_TERM_S)
        assert service.only_scheduler() != pid
        check()

        ticks = service.ticks()
        tokens = [token for _, token in ticks]
        assert tokens == sorted(tokens), "two leaders worked at the same time"
        assert len({tick for tick in ticks if tick[1]}) == len(set(tokens) - {0}), "two processes used one token"
