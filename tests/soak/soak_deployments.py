"""The processes of the two deployments. Agents and clients have their default settings."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
import traceback
import urllib.request
from collections.abc import Callable
from typing import Any

import psycopg2

from harness import certificates, sdk
from harness.alerts import RULES
from harness.callers import Callers
from harness.ports import free_port, is_listening
from harness.postgres import Postgres
from harness.program import Program, exits, wait_for
from harness.redis import RedisError, Server
from harness.run import children
from soak_history import LOOPS, History, record

REPLICAS = pathlib.Path(__file__).with_name("replicas")
SOURCES = {"python": "replica.py", "go": "replica.go", "typescript": "replica.mjs"}
COMMAND = sys.executable, "-S", REPLICAS / "command.py"
REQUIRED = "--metric.required_elections=scheduler,orders.0-of-8"
WARNING = re.compile(r'^(WARN|ERROR|electctl: )|"level":"(warn|error|fatal)|^\S+ (warning|error|fatal) ')
SAMPLE_S = 10
# The fields e0 to e99 of a hash are omitted: they hold an election's last 100 events, which can take hours to fill.
REDIS_SIZES = """
local rows = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local kind, size = redis.call('TYPE', key).ok, #key
  if kind == 'hash' then
    for _, field in ipairs(redis.call('HKEYS', key)) do
      size = size + (string.match(field, '^e%d%d?$') and 0 or #field + redis.call('HSTRLEN', key, field))
    end
  elseif kind == 'zset' then
    size = size + #table.concat(redis.call('ZRANGE', key, 0, -1, 'WITHSCORES'))
  else
    size = size + #(redis.call('DUMP', key) or '')
  end
  rows[#rows + 1] = {key, size}
end
return rows
"""


class Release:
    def __init__(self, agent: pathlib.Path, electctl: pathlib.Path, checkout: pathlib.Path) -> None:
        self.agent, self.electctl = agent, electctl
        self.replicas = {language: sdk.program(language, REPLICAS / source, checkout=checkout) for language, source in SOURCES.items()}


class Process(Program):
    """Writes its output to NAME.log, and records its warnings."""

    def __init__(self, directory: pathlib.Path, name: str) -> None:
        super().__init__()
        self.directory, self.name = directory, name

    def hear(self, line: str) -> None:
        super().hear(line)
        with open(self.directory / f"{self.name}.log", "a") as log:
            print(f"{time.monotonic():.3f} {line}", file=log)
        if WARNING.search(line):
            record(self.directory, "warning", text=f"{self.name}: {line}")


class Deployment:
    """Three replicas, a cron entry on two hosts, `electctl watch` and Prometheus. A subclass adds the store and the agents."""

    languages: tuple[str, ...]  # of the replicas
    operator: dict[str, str]  # the variables of electctl
    direct: dict[str, str]  # the same, without an agent
    scrape_config: dict[str, Any]

    def __init__(self, directory: pathlib.Path, release: Release, seed: int = 0) -> None:
        directory.mkdir()
        (directory / "journal").touch()
        record(directory, "start", wall=time.time())
        self.directory = directory
        self.release = release  # of the processes that start from now on
        # Only replica 1 runs long enough to show a memory leak, so each language takes that place for some seeds.
        self.languages = self.languages[seed % 3:] + self.languages[:seed % 3]
        self.processes: dict[str, Process] = {}
        self.stopping = threading.Event()
        self.stack = contextlib.ExitStack()
        self.prometheus_port = free_port()

    def start(self) -> None:
        self.start_servers()
        self.stack.callback(self.stop_all)
        self.start_service()
        wait_for(lambda: set(History(self.directory).work) >= set(LOOPS), "all work", 30)
        self.start_watch()
        self.start_prometheus()
        pool = self.stack.enter_context(concurrent.futures.ThreadPoolExecutor(16))
        self.stack.callback(self.stopping.set)
        pool.submit(self.record_failure, self.run_cron, pool)
        pool.submit(self.record_failure, self.sample)
        pool.submit(self.record_failure, self.sample_store)

    def close(self) -> None:
        self.stack.close()

    def record_failure(self, function: Callable[..., None], *arguments: Any) -> None:
        """Calls the function, and records its exception for the checker."""
        try:
            function(*arguments)
        except Exception:
            record(self.directory, "failure", text=traceback.format_exc())

    def environment(self, host: str, **variables: object) -> dict[str, str]:
        return {"PATH": os.environ["PATH"], "HOME": str(self.directory), "TZ": "UTC", "SOAK_HOST": host,
                "SOAK_JOURNAL": str(self.directory / "journal"), **{name: str(value) for name, value in variables.items()}}

    def spawn(self, name: str, *command: object, **variables: object) -> Process:
        """Stops the previous process of this name first."""
        self.stop(name)
        self.processes[name] = Process(self.directory, name).run(*command, cwd=self.directory, env=self.environment(name, **variables))
        return self.processes[name]

    def stop(self, name: str, number: int = signal.SIGTERM) -> None:
        if process := self.processes.pop(name, None):
            process.signal(number)
            assert process.ended(60) in (0, -number), f"{name} exited with status {process.process.returncode}"

    def stop_all(self) -> None:
        for name in sorted(self.processes, key=lambda name: name.startswith("agent")):
            self.record_failure(self.stop, name)

    def electctl(self, *words: object) -> str:
        done = subprocess.run([self.release.electctl, *map(str, words)], env=self.environment("operator", **self.operator),
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=150)
        if done.returncode != 0:
            record(self.directory, "failure", text=f"electctl {words[0]} exited with status {done.returncode}:\n{done.stdout}{done.stderr}")
        return done.stdout

    def start_watch(self) -> None:
        self.spawn("watch", self.release.electctl, "watch", "scheduler", "-o", "json", **self.operator)

    def start_prometheus(self) -> None:
        config = {"global": {"scrape_interval": "15s", "evaluation_interval": "15s"}, "rule_files": [str(RULES)],
                  "scrape_configs": [{"job_name": "election-agent", **self.scrape_config}]}
        (self.directory / "prometheus.yaml").write_text(json.dumps(config))
        server = self.spawn("prometheus", "prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=tsdb",
                            f"--web.listen-address=127.0.0.1:{self.prometheus_port}")
        server.wait_for(lambda: "Server is ready" in server.output, "Prometheus", 30)

    def run_cron(self, pool: concurrent.futures.Executor) -> None:
        while not self.stopping.wait(60.5 - time.time() % 60):
            for host, variables in ("cron1", self.operator), ("cron2", self.direct):
                pool.submit(self.record_failure, self.run_cron_entry, host, variables)

    def run_cron_entry(self, host: str, variables: dict[str, str]) -> None:
        begin = time.monotonic()
        entry = Process(self.directory, host).run(self.release.electctl, "run", "--schedule", "* * * * *", "--timeout", "4m", "backup", "--",
                                                  *COMMAND, "backup", 4, int(time.time()) // 60 * 60, env=self.environment(host, **variables))
        while not exits(entry.process, 1):
            if self.stopping.is_set():
                entry.signal(signal.SIGTERM)
                break
        record(self.directory, "cron", begin=begin, status=entry.ended(60))

    def pids(self) -> dict[str, int]:
        return {name: process.pid for name, process in self.processes.copy().items() if name != "prometheus"}

    def sample(self) -> None:
        while not self.stopping.wait(SAMPLE_S):
            for name, pid in self.pids().items():
                with contextlib.suppress(OSError):  # The process may have been stopped meanwhile.
                    if memory := re.search(r"RssAnon:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text()):
                        record(self.directory, "usage", name=name, pid=pid, kB=int(memory[1]), descriptors=len(os.listdir(f"/proc/{pid}/fd")))
            with urllib.request.urlopen(f"http://127.0.0.1:{self.prometheus_port}/api/v1/alerts", timeout=30) as response:
                alerts = json.load(response)["data"]["alerts"]
            record(self.directory, "alerts", states={json.dumps(alert["labels"]): alert["state"] for alert in alerts})

    def sample_store(self) -> None:
        """Has its own thread, because a frozen store delays it."""
        while not self.stopping.wait(SAMPLE_S):
            with contextlib.suppress(OSError, RedisError, psycopg2.OperationalError):  # The store may be restarting.
                sizes = self.store_sizes()
                record(self.directory, "store", keys=len(sizes), bytes=sum(sizes.values()), largest=max(sizes, key=sizes.__getitem__, default=""))


class PostgresDeployment(Deployment):
    """Replicas under `exec`, and a monitor."""

    languages = "python", "go", "typescript"

    def start_servers(self) -> None:
        self.database = self.stack.enter_context(Postgres(fsync="on", shared_buffers="128MB")).start()
        self.settings = {"EA_STORE": self.database.url(), "EA_NAME": "shop", "EA_BIND": "127.0.0.1"}
        self.operator = self.direct = {"ELECTCTL_STORE": self.database.url(), "ELECTCTL_HOST": "none"}
        self.ports = [free_port() for _ in range(4)]
        self.scrape_config = {"static_configs": [{"targets": [f"127.0.0.1:{port}" for port in self.ports]}]}

    def start_service(self) -> None:
        for n in 1, 2, 3:
            self.start_replica(n)
        wait_for(lambda: History(self.directory).work, "the first leader", 30)
        self.start_monitor()

    def start_replica(self, n: int) -> None:
        self.spawn(f"replica{n}", self.release.agent, "exec", f"--admin.port={self.ports[n]}", "--", *self.release.replicas[self.languages[n - 1]],
                   **self.settings)

    def start_monitor(self) -> None:
        self.spawn("monitor", self.release.agent, "monitor", f"--admin.port={self.ports[0]}", REQUIRED, **self.settings)

    def store_pids(self) -> list[int]:
        return [self.database.pid, *children(self.database.pid)]

    def store_sizes(self) -> dict[str, int]:
        with contextlib.closing(psycopg2.connect(self.database.url(user="postgres"), connect_timeout=60)) as connection:
            cursor = connection.cursor()
            cursor.execute("SET search_path = election, public")  # the release that has created the tables chose their schema
            cursor.execute("SELECT key, length(key) + length(value) FROM ela_records")
            return dict(cursor.fetchall())

    def pids(self) -> dict[str, int]:
        """The supervisor of a private agent detaches from its replica, so it is recognized by its environment."""
        found = super().pids()
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "comm").read_text() == "agent-monitor\n" and bytes(self.directory) in (variables := (process / "environ").read_bytes()):
                    found |= {"agent" + re.search(rb"SOAK_HOST=replica(\d)", variables)[1].decode(): pid for pid in children(int(process.name))}
        return found


class RedisDeployment(Deployment):
    """Two shared agents with TLS and bearer tokens, on three Redis servers with AOF."""

    languages = "go", "typescript", "python"

    def start_servers(self) -> None:
        self.servers = [Server(self.directory / f"redis{n}", "--appendonly", "yes", "--requirepass", "secret") for n in (1, 2, 3)]
        for server in self.servers:
            self.stack.callback(server.stop)
            server.start().password = "secret"
        self.store = ",".join(server.url.replace("//", "//:secret@") for server in self.servers)
        (self.directory / "pki").mkdir()
        self.pki = certificates.make(self.directory / "pki", "IP:127.0.0.1")
        certificates.sign(self.pki, "server", "ca", days=365)  # An earlier expiry would fire an alert.
        self.callers = Callers(self.directory / "tokens", admin="admin *", candidate="candidate *", observer="observer *")
        self.ports = [free_port(), free_port()]
        self.urls = [f"https://127.0.0.1:{port}" for port in self.ports]
        self.operator = {"ELECTCTL_HOST": ",".join(self.urls), "ELECTCTL_TLS_CA": str(self.pki / "ca.crt"), "ELECTCTL_BEARER": self.callers.tokens["admin"]}
        self.direct = {"ELECTCTL_STORE": self.store, "ELECTCTL_HOST": "none"}
        self.scrape_config = {"scheme": "https", "tls_config": {"ca_file": str(self.pki / "ca.crt")},
                              "authorization": {"credentials": self.callers.tokens["observer"]},
                              "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in self.ports]}]}

    def start_service(self) -> None:
        for n in 1, 2:
            self.start_agent(n)
        self.electctl("doctor", "--wait", "2m")
        for n in 1, 2, 3:
            self.start_replica(n)

    def start_agent(self, n: int) -> None:
        agent = self.spawn(f"agent{n}", self.release.agent, REQUIRED, EA_NAME="shop", EA_STORE=self.store, EA_BIND="127.0.0.1",
                           EA_HTTP_PORT=self.ports[n - 1], EA_GRPC_PORT=free_port(), EA_TLS_CERT=self.pki / "server.crt",
                           EA_TLS_KEY=self.pki / "server.key", EA_AUTH_TOKENS_FILE=self.callers.path)
        agent.wait_for(lambda: is_listening(self.ports[n - 1]), "the agent's port")

    def start_replica(self, n: int) -> None:
        """Replicas 2 and 3 list agent 2 first, so that its faults affect them."""
        self.spawn(f"replica{n}", *self.release.replicas[self.languages[n - 1]], ELECTION_ENDPOINTS=",".join(self.urls[::1 if n == 1 else -1]),
                   ELECTION_TLS_CA=self.pki / "ca.crt", ELECTION_BEARER=self.callers.tokens["candidate"])

    def store_pids(self) -> list[int]:
        return [server.process.pid for server in self.servers]

    def store_sizes(self) -> dict[str, int]:
        sizes = (server.call("EVAL", REDIS_SIZES, 0) for server in self.servers)
        return {f"{n} {key}": size for n, rows in enumerate(sizes, 1) for key, size in rows}
