"""Shared by the tests of a release. Their file names do not begin with test_, so that other test runs do not collect them.

EA_TEST_RELEASE names the output of `make release`. Without it, the archive and the bundle are built once from the last commit.
"""
import atexit
import functools
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/integration"))

from harness.agent import Agent  # noqa: E402
from harness.program import Program  # noqa: E402

RELEASE = pathlib.Path(os.environ["EA_TEST_RELEASE"]).resolve() if os.environ.get("EA_TEST_RELEASE") else None
PROGRAMS = ("election-agent", "electctl", "elector")


def run(*command, **options):
    """Returns the standard output of a command that must succeed."""
    done = subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command} exited with status {done.returncode}:\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout


@functools.cache
def archive_file(architecture):
    if RELEASE:
        (archive,) = RELEASE.glob(f"election-agent-*-linux-{architecture}.tar.gz")
        return archive
    check = subprocess.run([ROOT / "tools/archive.sh", "--check"], capture_output=True, text=True)
    if check.returncode != 0:
        pytest.skip(check.stderr.strip())
    directory = tempfile.mkdtemp(prefix="election-archive-")
    atexit.register(shutil.rmtree, directory)
    return pathlib.Path(run(ROOT / "tools/archive.sh", directory, architecture).strip())


@functools.cache
def bundle_file(architecture):
    if RELEASE:
        (bundle,) = RELEASE.glob(f"election-agent-*-bundle-{architecture}.tar.gz")
        return bundle
    return pathlib.Path(run(ROOT / "tools/bundle.sh", archive_file(architecture)).strip())


def unpack(architecture, directory):
    """Returns the top directory of the unpacked archive."""
    archive = archive_file(architecture)
    run("tar", "-xzf", archive, "-C", directory)
    return directory / archive.name.removesuffix(".tar.gz")


class Launched(Agent):
    """An agent that `launch(program, environment)` turns into a command line."""

    def __init__(self, launch, directory, **settings):
        super().__init__(directory, **settings)
        self.launch = launch

    def spawn(self, *args):
        variables = {name: value for name, value in self.environment().items() if name.startswith("EA_")}
        return self.run(*self.launch("election-agent", variables), *args, cwd=self.directory)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()


def check_failover(launch, agent):
    """Runs a command under `electctl run` twice. The second must start only after the first has stopped."""
    def start():
        started.append(Program().run(*launch("electctl", {}), "run", "--host", f"127.0.0.1:{agent.http_port}", "worker", "--",
                                     "/bin/sh", "-c", "while echo working; do sleep 1; done"))
        return started[-1]

    started = []
    try:
        first = start()
        first.wait_for(lambda: "working" in first.log, "the command to start")
        second = start()
        second.wait_for(lambda: len(agent.json("GET", "/elections/default/worker")[1]["candidates"]) == 2, "the second candidate")
        assert "working" not in second.log
        first.kill()
        second.wait_for(lambda: "working" in second.log, "the failover")
    finally:
        for program in started:
            if program.running():
                program.kill()


def kubeconfig(server):
    return json.dumps({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
                       "clusters": [{"name": "k", "cluster": {"server": server}}], "users": [{"name": "u", "user": {}}]})


def assignments(variables):
    return [f"{name}={value}" for name, value in variables.items()]
