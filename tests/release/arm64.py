"""The arm64 archive under qemu-user, for `make test-arm64`."""
import pytest

from archives import PROGRAMS, ROOT, Launched, assignments, check_failover, run, unpack
from harness.postgres import Postgres

pytestmark = pytest.mark.thorough


@pytest.fixture(scope="module")
def launch(tmp_path_factory):
    top = unpack("arm64", tmp_path_factory.mktemp("archive"))
    return lambda program, variables: ["env", *assignments(variables), "qemu-aarch64", "-L", ROOT / "build-sysroot/root", top / "bin" / program]


def test_programs_start(launch):
    for program in PROGRAMS:
        assert run(*launch(program, {}), "--version").startswith(program)


def test_command_fails_over_on_the_embedded_store(launch, tmp_path):
    with Launched(launch, tmp_path, THREADS=2) as agent:
        check_failover(launch, agent.start())


def test_command_fails_over_on_postgresql(launch, tmp_path):
    with Postgres() as database, Launched(launch, tmp_path, DRIVER=None, EMBEDDED_PATH=None) as agent:
        check_failover(launch, agent.start(f"--store={database.start().url()}"))
