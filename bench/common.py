"""Helpers of the benchmarks: CPU time and memory of a process, load generators, nginx as a reference, and tables."""
import dataclasses
import json
import os
import pathlib
import re
import resource
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Sequence

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "tests" / "integration"))
from harness.agent import BUILD, Agent, free_port, wait_for  # noqa: E402
from harness.redis import Server  # noqa: E402

__all__ = ["BUILD", "Agent", "free_port", "wait_for"]  # re-exported

CONNECTIONS = 100
LOADGEN = BUILD / "bench/loadgen"
# The settings of deploy/compose.yaml. It keeps Redis's default snapshots, which the test harness turns off.
SHIPPED_REDIS = ("--appendonly", "yes", "--appendfsync", "always", "--maxmemory-policy", "noeviction", "--save", "3600 1 300 100 60 10000")


# Some benchmarks open 10,000 connections.
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


def require_optimized(build: pathlib.Path) -> None:
    path = build / "meson-info/intro-buildoptions.json"
    if not path.exists():
        raise SystemExit(f"{build} is not a build directory; run `make build` in its checkout")
    level = next(option["value"] for option in json.loads(path.read_text()) if option["name"] == "optimization")
    if level not in ("2", "3"):
        raise SystemExit(f"{build} is built with optimization level {level}; run `make build` in its checkout")


def redis_server(directory: pathlib.Path, *options: str) -> Server:
    """A server with the shipped settings, which `options` override. It is not started yet."""
    return Server(directory, *SHIPPED_REDIS, *options)


def go(directory: pathlib.Path, *arguments: str) -> None:
    subprocess.run(["go", *arguments], cwd=directory, env={**os.environ, "GOWORK": "off"}, check=True, timeout=1800)


def build_loadgen() -> None:
    go(ROOT / "bench/loadgen", "build", "-o", str(LOADGEN))


def alternate[T](rounds: int, measures: Sequence[Callable[[], T]]) -> list[list[T]]:
    """Calls each function once per round, and reverses their order after each round. Returns the results of each function."""
    results: list[list[T]] = [[] for _ in measures]
    pairs = list(zip(measures, results))
    for _ in range(rounds):
        for measure, samples in pairs:
            samples.append(measure())
        pairs.reverse()
    return results


def with_children(pid: int) -> list[int]:
    return [pid, *map(int, pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]


def cpu_seconds(pid: int) -> float:
    """User and system time of the threads that exist now."""
    return sum(int((task / "schedstat").read_text().split()[0]) for task in pathlib.Path(f"/proc/{pid}/task").iterdir()) / 1e9


def memory_mib(pid: int, peak: bool = False) -> float:
    """The proportional set size, which divides shared pages among their processes. With `peak`, the highest resident set size."""
    file, field = ("status", "VmHWM") if peak else ("smaps_rollup", "Pss")
    return int(re.findall(rf"^{field}:\s+(\d+)", pathlib.Path(f"/proc/{pid}/{file}").read_text(), re.M)[0]) / 1024


def percentile(samples: Sequence[float], percent: int) -> float:
    return sorted(samples)[len(samples) * percent // 100]


def print_table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    """Prints a Markdown table whose first column is text."""
    for row in head, ["---", *["---:"] * (len(head) - 1)], *rows:
        print("|" + "".join(f" {cell} |" if cell else " |" for cell in row))
    print(flush=True)


class Nginx:
    """One worker that responds with a constant, which is about the least that a server can do for a request."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.http_port, self.h2_port = free_port(), free_port()
        conf = self.directory / "nginx.conf"
        conf.write_text(f"""
worker_processes 1;
daemon off;
pid {self.directory}/nginx.pid;
error_log stderr warn;
events {{ worker_connections 20000; }}
http {{
    access_log off;
    keepalive_requests 1000000000;
    keepalive_timeout 300s;
    client_body_temp_path {self.directory}/body;
    proxy_temp_path {self.directory}/proxy;
    fastcgi_temp_path {self.directory}/fastcgi;
    uwsgi_temp_path {self.directory}/uwsgi;
    scgi_temp_path {self.directory}/scgi;
    default_type application/json;
    server {{ listen 127.0.0.1:{self.http_port}; location / {{ return 200 '{{"elected":true,"leader":"candidate-0","kind":"default"}}'; }} }}
    server {{ listen 127.0.0.1:{self.h2_port} http2; location / {{ return 200 'elected by nginx, 32 bytes long..'; }} }}
}}
""")
        self.process = subprocess.Popen(["/usr/sbin/nginx", "-c", str(conf), "-p", str(self.directory)],
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_for(self.is_listening, "nginx to listen")

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.http_port)) == 0

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()


@dataclasses.dataclass
class Load:
    requests: int
    rate: float  # per second


def wrk(url: str, seconds: int, method: str = "GET", body: str = "") -> Load:
    """Sends one HTTP/1.1 request repeatedly on CONNECTIONS connections."""
    with tempfile.NamedTemporaryFile("w", suffix=".lua") as script:
        print(f"""
wrk.method = "{method}"
wrk.headers["Content-Type"] = "application/json"
{f"wrk.body = '{body}'" if body else ""}
done = function(summary)
    local e = summary.errors
    io.write(string.format("%d %d %d\\n", summary.requests, summary.duration, e.status + e.read + e.write + e.timeout))
end""", file=script, flush=True)
        output = subprocess.check_output(["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", "-s", script.name, url], text=True, timeout=seconds + 60)
    requests, microseconds, errors = map(int, output.splitlines()[-1].split())
    if errors:
        raise SystemExit(f"wrk counted {errors} errors at {url}")
    return Load(requests, requests * 1e6 / microseconds)


def h2load(url: str, seconds: int, message: bytes | None = None) -> Load:
    """Sends one HTTP/2 request repeatedly on CONNECTIONS connections. With `message`, it is a gRPC call."""
    command = ["h2load", "-t1", f"-c{CONNECTIONS}", "-m1", f"-D{seconds}", url]
    with tempfile.NamedTemporaryFile(buffering=0) as body:
        if message is not None:
            body.write(b"\0" + len(message).to_bytes(4, "big") + message)
            command += ["-d", body.name, "-H", "content-type: application/grpc", "-H", "te: trailers"]
        output = subprocess.check_output(command, text=True, timeout=seconds + 60)
    requests, failed = (int(re.findall(rf"(\d+) {word}", output)[0]) for word in ("succeeded", "failed"))
    if failed > CONNECTIONS:  # the requests in flight at the end count as failed
        raise SystemExit(f"h2load counted {failed} failures at {url}\n{output}")
    return Load(requests, requests / seconds)
