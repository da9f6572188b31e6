"""Programs of earlier releases, for compatibility tests.

`python3 -m harness.previous` builds all of them ahead of the tests. EA_TEST_PREVIOUS names a directory that already has them,
and is then used for every release.
"""
import fcntl
import os
import pathlib
import shlex
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[3]
COMMIT = "219e835"
BUILD_S = 900
PROGRAMS = {COMMIT: ["election-agent"], "833ce96": ["election-agent", "electctl", "elector"], "4a1def79": ["election-agent", "electctl"],
            "4864f631": ["election-agent", "electctl"]}
HEADERS = "assert errno inttypes stdarg stdatomic stdbool stdio stdlib string unistd uv".split()
FLAGS = ["-std=gnu17", "-D_GNU_SOURCE", "-D_FILE_OFFSET_BITS=64", "-fPIC", "-pthread"]


def configure(source):
    """Without optimization, most of the compiler's time goes to system headers, so gcc precompiles the common ones."""
    options, env = ["-Doptimization=0", "-Ddebug=false", "-Dwerror=false"], dict(os.environ)
    if "'tests'" in (source / "meson_options.txt").read_text():
        options.append("-Dtests=false")
    if shutil.which("gcc"):
        header = source / "precompiled.h"
        header.write_text("".join(f"#include <{name}.h>\n" for name in HEADERS))
        subprocess.run(["gcc", *FLAGS, "-x", "c-header", header], check=True, timeout=BUILD_S)
        options.append("-Dc_args=" + shlex.join([*FLAGS, "-include", str(header)]))
        env["CC"] = "gcc"
    subprocess.run(["meson", "setup", "out", *options], cwd=source, env=env, check=True, timeout=BUILD_S)


def released(program, commit="833ce96"):
    """The path of that release's `election-agent`, `electctl` or `elector`, which is built on first use."""
    if "EA_TEST_PREVIOUS" in os.environ:
        return pathlib.Path(os.environ["EA_TEST_PREVIOUS"]).resolve() / program
    source = ROOT / "build" / f"previous-{commit}"  # shared by the sanitizer builds
    source.mkdir(parents=True, exist_ok=True)
    with open(source / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (source / "out/build.ninja").exists():
            archive = subprocess.run(["git", "-C", ROOT, "archive", commit], capture_output=True, timeout=BUILD_S)
            if archive.returncode != 0:
                pytest.skip(f"commit {commit} is not in this checkout")
            subprocess.run(["tar", "-x"], input=archive.stdout, cwd=source, check=True, timeout=BUILD_S)
            configure(source)
        subprocess.run(["ninja", "-j2", "-C", source / "out", program], check=True, timeout=BUILD_S)
    return source / "out" / program


def previous_agent():
    return released("election-agent", COMMIT)


if __name__ == "__main__":
    for release, names in PROGRAMS.items():
        for name in names:
            released(name, release)
