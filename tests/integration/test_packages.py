"""What packagers take: the source tarball, and what Debian's packages are made from."""
import fnmatch
import subprocess
import tarfile

import pytest

from harness.agent import BUILD, Agent
from test_tour import ROOT

pytestmark = pytest.mark.thorough
DEBIAN = ROOT / "deploy/debian"


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    tree = tmp_path_factory.mktemp("installed")
    subprocess.run(["meson", "install", "-C", BUILD, "--no-rebuild", "--quiet", "--destdir", tree], check=True, capture_output=True)
    return tree


def test_each_file_that_is_installed_is_in_one_package(installed):
    prefix = next(installed.rglob("bin/election-agent")).parents[1]
    found = {f"usr/{file.relative_to(prefix)}" for file in prefix.rglob("*") if not file.is_dir()}
    taken = [line.split()[0] for rows in DEBIAN.glob("*.install") for line in rows.read_text().splitlines() if not line.startswith("debian/")]
    for file in found:
        assert sum(fnmatch.fnmatch(file, row) or fnmatch.fnmatch(file, f"{row}/*") for row in taken) == 1, file
    for row in taken:
        assert any(fnmatch.fnmatch(file, row) or fnmatch.fnmatch(file, f"{row}/*") for file in found), row


def test_the_tarball_knows_its_commit_without_git(tmp_path):
    made = subprocess.run([ROOT / "tools/dist.sh", tmp_path], check=True, capture_output=True, text=True).stdout.strip()
    with tarfile.open(made) as tar:
        tar.extractall(tmp_path)
    (source,) = (path for path in tmp_path.iterdir() if path.is_dir())
    commit = subprocess.run([source / "tools/commit.sh"], check=True, capture_output=True, text=True, cwd="/").stdout.strip()
    assert commit == subprocess.run(["git", "rev-parse", "--short=12", "HEAD"], check=True, capture_output=True, text=True, cwd=ROOT).stdout.strip()


def test_the_settings_of_the_package_are_understood(tmp_path):
    agent = Agent(tmp_path, CONFIG_FILE=DEBIAN / "election-agent.yaml", EMBEDDED_PATH=":memory:")
    shown = subprocess.run([BUILD / "election-agent", "--print-config"], env=agent.environment(), check=True, capture_output=True, text=True).stdout
    assert "port: 50051" in shown and "port: 8080" in shown and "bind: localhost" in shown
