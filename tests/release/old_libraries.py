"""The versions of glibc and libcurl that RHEL 9 and Ubuntu 22.04 have, from conda-forge."""
import os

import pytest

from archives import PROGRAMS, ROOT, Launched, assignments, check_failover, run, unpack
from harness.program import BUILD

pytestmark = pytest.mark.thorough


def installed(package):
    directory = ROOT / ".deps" / package
    if not (directory / ".installed").exists():
        pytest.skip(f"{package} is not installed; install micromamba and run tools/deps.sh portable")
    return directory


def test_command_fails_over_on_glibc_2_34(tmp_path):
    libraries = tmp_path / "glibc"  # env would take a path with "=" for a variable
    libraries.symlink_to(installed("sysroot_linux-64=2.34") / "x86_64-conda-linux-gnu/sysroot/lib64")
    top = unpack("amd64", tmp_path)

    def launch(program, variables):
        return ["env", *assignments(variables), libraries / "ld-linux-x86-64.so.2", "--library-path", libraries, top / "bin" / program]

    assert "version 2.34" in run(libraries / "ld-linux-x86-64.so.2", "--version")
    for program in PROGRAMS:
        assert run(*launch(program, {}), "--version").startswith(program)
    with Launched(launch, tmp_path / "agent", THREADS=2) as agent:
        check_failover(launch, agent.start())
        with open(f"/proc/{agent.pid}/maps") as maps:
            assert str((libraries / "libc.so.6").resolve()) in maps.read()


@pytest.mark.parametrize("version", ["7.76.1", "7.81"])
def test_kubernetes_client_on_old_libcurl(version, tmp_path):
    # Only libcurl overrides the system's libraries, which the servers of the tests need.
    (tmp_path / "lib").mkdir()
    libraries = installed(f"libcurl={version}") / "lib"
    (tmp_path / "lib/libcurl.so.4").symlink_to(libraries / "libcurl.so.4")
    programs = ["tests/unit/kube/test_kube_" + name for name in ("client_transfer", "lease", "tls", "watch")]
    env = {**os.environ, "LD_LIBRARY_PATH": f"{tmp_path}/lib:/usr/lib/x86_64-linux-gnu:{libraries}",
           "LD_DEBUG": "files", "LD_DEBUG_OUTPUT": str(tmp_path / "loaded")}
    for program in programs:
        run(BUILD / program, env=env)
    run(BUILD / "tests/conformance/conformance", "kubernetes-3-lanes", env=env)
    assert any(f"calling init: {tmp_path}/lib/libcurl.so.4" in log.read_text() for log in tmp_path.glob("loaded.*"))
