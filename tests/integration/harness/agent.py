"""An election-agent process: started on free ports, stopped by its pid, its words kept."""
import json
import os
import pathlib
import re
import urllib.error
import urllib.request

from harness.clock import environment as clock_environment
from harness.ports import free_port, is_listening
from harness.program import BUILD, PATIENCE, SANITIZER, SLOW, VARIANT, NotYet, Program, wait_for

__all__ = ["BUILD", "SANITIZER", "SLOW", "VARIANT", "free_port", "wait_for"]  # passed on


class Agent(Program):
    name = "the agent"

    def __init__(self, directory, **settings):
        """settings: configuration variables without EA_, e.g. THREADS=2. PATH='...' is not special."""
        super().__init__()
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.grpc_port = settings.pop("GRPC_PORT", None) or free_port()
        self.http_port = settings.pop("HTTP_PORT", None) or free_port()
        self.settings = {
            "ENV": "test",
            "LOG_FORMAT": "json",
            "BIND": "127.0.0.1",
            "KUBE_ENABLE": "false",
            "GRPC_PORT": self.grpc_port,
            "HTTP_PORT": self.http_port,
            "THREADS": 1,
            "DRIVER": os.environ.get("EA_TEST_DRIVER", "embedded"),
            "EMBEDDED_PATH": self.directory / "db",
            **settings,
        }
        self.args = []
        self.program = "election-agent"

    @property
    def grpc_target(self):
        return f"127.0.0.1:{self.grpc_port}"

    @property
    def url(self):
        return f"http://127.0.0.1:{self.http_port}"

    def environment(self):
        env = {k: v for k, v in os.environ.items() if not k.startswith("EA_")}
        env.update({f"EA_{k}": str(v) for k, v in self.settings.items() if v is not None})
        return {**env, **clock_environment()}

    def rig(self, seam):
        """From now on the program with this seam (tests/integration/agent_rig.c) runs instead."""
        self.program = "tests/agent-rig"
        self.args.insert(0, seam)
        return self

    def as_monitor(self):
        """Runs `election-agent monitor`, whose admin port takes the place of the HTTP port."""
        self.args.insert(0, "monitor")
        self.settings.update(DRIVER=None, GRPC_PORT=None, HTTP_PORT=None, ADMIN_PORT=self.http_port)
        return self

    def spawn(self, *args):
        """Starts the process without waiting for it to be ready."""
        return self.run(BUILD / self.program, *self.args, *args, cwd=self.directory, env=self.environment())

    def start(self, *args, clock=None):
        """With `clock`, the agent's own waits during startup, such as for an unreachable node, take no real time."""
        self.spawn(*args)
        self.wait_for(self.ready, "the agent to be ready", *((60, clock.wait_for) if clock else ()))
        assert self.running(), f"the agent exited with status {self.process.returncode}:\n{self.final_output()}"
        self.require_running()
        return self

    def is_listening(self) -> bool:
        return all(is_listening(int(port)) for port in (self.http_port, self.grpc_port, self.settings.get("ADMIN_PORT")) if port)

    def ready(self, path="/readyz"):
        try:
            status, _, body = self.http("GET", path)
        except OSError as error:
            return NotYet(error)
        return status == 200 or NotYet(f"HTTP {status}: {body}")

    def events(self):
        """The log as objects."""
        return [json.loads(line) for line in self.log if line.startswith("{")]

    def http(self, method, path, body=None, headers=None, timeout=10):
        """One request over HTTP/1.1: (status, headers, body as text)."""
        data = json.dumps(body).encode() if isinstance(body, (dict, list)) else body.encode() if isinstance(body, str) else body
        request = urllib.request.Request(self.url + path, data=data, method=method, headers=headers or {})
        try:
            with urllib.request.urlopen(request, timeout=timeout * PATIENCE) as answer:
                return answer.status, answer.headers, answer.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.headers, error.read().decode()

    def json(self, method, path, body=None):
        status, _, text = self.http(method, path, body)
        return status, json.loads(text) if text else None

    def metric(self, name, **labels):
        """The sum of a metric's samples whose labels include these."""
        total = None
        for line in self.http("GET", "/metrics")[2].splitlines():
            match = line.startswith(name) and re.match(r"^([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{(.*)\})? (\S+)$", line)
            if match and match[1] == name:
                have = dict(re.findall(r'([a-z_]+)="((?:[^"\\]|\\.)*)"', match[2] or ""))
                if all(have.get(k) == str(v) for k, v in labels.items()):
                    total = (total or 0) + float(match[3])
        return total

    def memory(self):
        """RssAnon in bytes."""
        for line in pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines():
            if line.startswith("RssAnon:"):
                return int(line.split()[1]) * 1024
        raise AssertionError("no RssAnon")
