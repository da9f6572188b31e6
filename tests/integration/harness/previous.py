"""The agent of an earlier commit, for compatibility tests. EA_TEST_PREVIOUS names a directory that already has it."""
import fcntl
import os
import pathlib
import subprocess

import pytest

from harness.program import BUILD

COMMIT = "219e835"
ROOT = pathlib.Path(__file__).resolve().parents[3]


def previous_agent():
    if "EA_TEST_PREVIOUS" in os.environ:
        return pathlib.Path(os.environ["EA_TEST_PREVIOUS"]).resolve() / "election-agent"
    source = (BUILD / f"previous-{COMMIT}").resolve()
    source.mkdir(exist_ok=True)
    with open(source / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (source / "out/build.ninja").exists():
            archive = subprocess.run(["git", "-C", ROOT, "archive", COMMIT], capture_output=True)
            if archive.returncode != 0:
                pytest.skip(f"commit {COMMIT} is not in this checkout")
            subprocess.run(["tar", "-x"], input=archive.stdout, cwd=source, check=True)
            subprocess.run(["meson", "setup", "out", "-Doptimization=0", "-Ddebug=false", "-Dwerror=false"], cwd=source, check=True)
        subprocess.run(["ninja", "-j2", "-C", source / "out", "election-agent"], check=True)
    return source / "out/election-agent"
