"""The amd64 archive in new minimal Debian roots without a compiler. EA_TEST_SUITES lists the releases (default: bookworm)."""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import pytest

from archives import PROGRAMS, ROOT, Launched, assignments, check_failover, kubeconfig, run, unpack
from harness.ports import free_port
from harness.postgres import Postgres
from harness.program import Program

pytestmark = [pytest.mark.thorough, pytest.mark.skipif(os.geteuid() != 0, reason="only root can create a Debian root")]
TOOL = ROOT / "tools/debian_root.sh"
OPENSSL = {"bookworm": "libssl3", "trixie": "libssl3t64"}
PATH = "/opt/archive/bin:/usr/bin:/bin:/usr/sbin:/sbin:/opt/python/bin"


class Root:
    def __init__(self, directory):
        self.directory = pathlib.Path(directory)

    def launch(self, program, variables=None, user="65534:65534"):
        return [TOOL, "run", self.directory, user, f"PATH={PATH}", *assignments(variables or {}), program]

    def agent(self, directory, **settings):
        return Launched(self.launch, directory, **{"EMBEDDED_PATH": f"/tmp/{directory.name}.db", **settings})

    def has(self, pattern):
        return any(self.directory.glob(f"usr/{pattern}"))


def new_directory():
    """/tmp may be in memory, or forbid device files."""
    return tempfile.TemporaryDirectory(prefix="election-root.", dir="/var/tmp")


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return unpack("amd64", tmp_path_factory.mktemp("archive"))


@pytest.fixture(scope="module", params=os.environ.get("EA_TEST_SUITES", "bookworm").split())
def bare(request, archive):
    """Only Debian's essential packages, apt and OpenSSL."""
    with new_directory() as directory:
        created = subprocess.run([TOOL, "create", directory, request.param, OPENSSL[request.param]], capture_output=True, text=True)
        if created.returncode == 77:
            pytest.skip(" ".join(created.stderr.split()))
        assert created.returncode == 0, created.stderr
        root = Root(directory)
        shutil.rmtree(root.directory / "var/cache/apt/archives")
        shutil.copytree(archive, root.directory / "opt/archive")
        assert not any(map(root.has, ("bin/cc", "bin/gcc", "lib/*/libpq.*", "lib/*/libcurl*", "lib/*/libuv.*")))
        yield root


@pytest.fixture(scope="module")
def equipped(bare):
    """Also the packages that the manual's examples use."""
    with new_directory() as directory:
        run("cp", "-a", f"{bare.directory}/.", directory)
        root = Root(directory)
        proxies = {name: value for name, value in os.environ.items() if name in ("http_proxy", "https_proxy", "no_proxy")}
        apt = [*root.launch("apt-get", {"DEBIAN_FRONTEND": "noninteractive", **proxies}, user="0:0"), "-qq", "-o", "Acquire::Retries=3"]
        run(*apt, "update")
        run(*apt, "install", "-y", "--no-install-recommends", "curl", "libpq5")
        run("cp", "-a", os.path.realpath(sys.base_prefix), root.directory / "opt/python")  # Debian's is too old for the library
        assert not root.has("bin/cc") and not root.has("bin/gcc")
        yield root


@pytest.fixture(scope="module")
def database():
    with Postgres() as server:
        yield server.start()


def failure(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert done.returncode != 0
    return done.stdout + done.stderr


def test_programs_start(bare):
    for program in PROGRAMS:
        assert run(*bare.launch(program), "--version").startswith(program)


def test_command_fails_over_without_optional_libraries(bare, tmp_path):
    with bare.agent(tmp_path, KUBE_ENABLE=None) as agent:
        check_failover(bare.launch, agent.start())
        assert "cannot load" not in agent.output


def test_missing_libpq_is_named(bare, database):
    url = database.url()
    assert "install the package libpq5" in failure(*bare.launch("electctl"), "run", "--store", url, "job", "--", "true")
    assert "install the package libpq5" in failure(*bare.launch("election-agent"), "exec", f"--store={url}", "--", "true")


def test_missing_libcurl_is_named(bare):
    (bare.directory / "etc/kubeconfig").write_text(kubeconfig(f"http://127.0.0.1:{free_port()}"))
    settings = {"EA_DRIVER": "kubernetes", "EA_KUBE_IN_CLUSTER": "false", "EA_KUBE_CONFIG": "/etc/kubeconfig", "EA_BIND": "127.0.0.1",
                "EA_HTTP_PORT": free_port(), "EA_GRPC_PORT": free_port()}
    assert "install the package libcurl4" in failure(*bare.launch("election-agent", settings))


def test_requests_of_the_protocol_page(equipped, tmp_path):
    script = re.search(r"```sh\n(.*?)```", (ROOT / "docs/clients/protocol.md").read_text(), re.S)[1]
    with equipped.agent(tmp_path, KUBE_ENABLE=None) as agent:
        agent.start()
        assert "expires_in" in run(*equipped.launch("sh"), "-ec", script.replace("localhost:8080", f"127.0.0.1:{agent.http_port}"))
        events = agent.json("GET", "/elections/default/report")[1]["events"]
        assert [event["action"] for event in events] == ["elected", "resigned"]


def test_job_on_postgresql_runs_once(equipped, database):
    job = f"report-{equipped.directory.suffix[1:].replace('_', '0')}"  # both roots use one database
    zone = {"TZ": f"NOON{time.gmtime().tm_hour - 12:+}"}  # keeps the next scheduled time away from the test
    command = [*equipped.launch("electctl", zone), "run", "--store", database.url(), "--schedule", "0 2 * * *", job, "--", "echo", "done"]
    hosts = [Program().run(*command) for _ in range(2)]
    assert [host.ended(60) for host in hosts] == [0, 0], [host.output for host in hosts]
    assert sum(host.log.count("done") for host in hosts) == 1
    assert job in run(*equipped.launch("electctl"), "jobs", "--store", database.url())


def test_readme_python_example_fails_over_under_exec(equipped, database):
    app = equipped.directory / "opt/app"
    shutil.copytree(next((ROOT / "clients/python").rglob("election_agent")), app / "election_agent")
    (app / "scheduler.py").write_text(re.search(r"^```python\n(.*?)^```", (ROOT / "README.md").read_text(), re.M | re.S)[1])
    command = [*equipped.launch("election-agent"), "exec", f"--store={database.url()}", "--", "python3", "-u", "/opt/app/scheduler.py"]

    def tokens(replica):
        return [int(token) for token in re.findall(r"leading with fencing token (\d+)", replica.output)]

    with contextlib.ExitStack() as cleanup:
        first = Program().run(*command)
        cleanup.callback(first.stop)
        first.wait_for(lambda: tokens(first), "the first replica to lead")
        second = Program().run(*command)
        cleanup.callback(second.stop)
        seen = len(tokens(first))
        first.wait_for(lambda: len(tokens(first)) >= seen + 3, "the first replica to keep leading")
        assert not tokens(second)
        first.interrupt(signal.SIGTERM)
        second.wait_for(lambda: tokens(second), "the second replica to lead")
        assert min(tokens(second)) > max(tokens(first))
