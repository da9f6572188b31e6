"""The libraries' side of a run file. A shared agent ignores the file, as an older private agent does, so the test takes the keeper's part."""
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Sequence

import pytest

from fault_proxy import forward, unavailable
from harness.agent import wait_for
from job_programs import Replica
from job_scenario import has_result, is_vacant, job_of, owed, revoke, with_asyncio
from rig_fixtures import Rig
from scenario import TERM

pytestmark = with_asyncio
Start = Callable[..., Replica]
HEADER_BYTES = 8
NAMESPACE = ("unshare", "--map-root-user", "--mount")
NO_RUN_FILE = "cannot create a run file"


def start_private(rig: Rig, start: Start, prefix: Sequence[str] = (), **options: object) -> Replica:
    return start("a", rig.proxy.url, [*prefix, "env", f"ELECTION_PRIVATE_ENDPOINT={rig.proxy.url}"], **options)


def first_renewal(rig: Rig, job: str = "report") -> dict:
    return next(request.body for request in rig.proxy.sent("PATCH") if job_of(request) == job)


def path_of(reference: str, directory: str = "fd") -> pathlib.Path:
    pid, descriptor, _ = reference.split(":")
    return pathlib.Path(f"/proc/{pid}/{directory}/{descriptor}")


def is_open(reference: str) -> bool:
    try:
        return path_of(reference).is_file() and path_of(reference).read_bytes()[HEADER_BYTES:].startswith(reference.encode())
    except OSError:
        return False


def set_deadline(reference: str, milliseconds: int) -> None:
    with path_of(reference).open("r+b") as file:
        file.write(milliseconds.to_bytes(HEADER_BYTES))


def keep_first_lease(rig: Rig) -> None:
    """Grants an hour before the first response, because Node.js closes a file that the agent has not written."""
    def write_and_forward(exchange) -> None:
        set_deadline(first_renewal(rig)["run_file"], 3600000)
        forward(exchange)

    rig.proxy.faults["PATCH"].append(write_and_forward)


@pytest.mark.repetition(quick="python")
def test_the_file_is_open_from_the_first_renewal_until_the_resignation(bare_rig: Rig, start: Start, language: str) -> None:
    proxy, was_open = bare_rig.proxy, []
    keep_first_lease(bare_rig)
    proxy.faults["DELETE"].append(lambda exchange: (was_open.append(is_open(reference)), forward(exchange)))
    replica = start_private(bare_rig, start).add("report", owed(bare_rig.agent).schedule, "ignores", timeout=90000).supervise()
    replica.expect("started")
    reference = first_renewal(bare_rig)["run_file"]
    status = path_of(reference).stat()
    assert is_open(reference) and (status.st_nlink, status.st_mode & 0o777) == (0, 0o600) and first_renewal(bare_rig)["run_timeout"] == 90000
    fields = dict(line.split(":", 1) for line in path_of(reference, "fdinfo").read_text().splitlines())
    assert int(fields["flags"], 8) & os.O_CLOEXEC or language == "java"  # which has no exec, and closes the descriptors of a child
    replica.send("end report return")
    replica.ask("close", "closed")
    changes = [request.method for request in proxy.requests if request.method != "GET"]
    assert (was_open, changes, replica.messages) == ([False], ["POST", "PATCH", "PUT", "PUT", "DELETE"], [])


@pytest.mark.thorough
@pytest.mark.timed
@pytest.mark.parametrize("ending", ["deadline", "rejection"])
def test_the_lease_follows_the_file_until_it_is_rejected(bare_rig: Rig, start: Start, ending: str) -> None:
    proxy = bare_rig.proxy
    keep_first_lease(bare_rig)
    replica = start_private(bare_rig, start, term=TERM).add("report", owed(bare_rig.agent).schedule, "obeys", attempts=1).supervise()
    replica.expect("started")
    proxy.default = unavailable
    wait_for(lambda: is_vacant(bare_rig.agent), "the library's own deadline to pass", 60)
    time.sleep(1)
    assert not replica.all("stopped")
    if ending == "deadline":
        set_deadline(first_renewal(bare_rig)["run_file"], 0)
        replica.expect("stopped")
    proxy.default = forward
    has_result(bare_rig.agent, "aborted")


@pytest.mark.thorough
def test_a_run_takes_its_lease_back_from_an_agent_that_ignores_the_file(bare_rig: Rig, start: Start) -> None:
    replica = start_private(bare_rig, start, term=TERM).add("report", owed(bare_rig.agent).schedule, "ignores").supervise()
    replica.expect("started")
    revoke(bare_rig.agent)
    replica.wait_for(lambda: "lease taken back" in replica.output, "a new lease", 60)
    replica.send("end report return")
    has_result(bare_rig.agent, "succeeded", 0, 1, "a")


@pytest.mark.thorough
def test_the_file_is_closed_after_a_timeout_although_after_run_continues(bare_rig: Rig, start: Start) -> None:
    keep_first_lease(bare_rig)
    replica = start_private(bare_rig, start, after_run="hang").add("report", owed(bare_rig.agent).schedule, "gate", timeout=100).supervise()
    replica.expect("after_run")
    has_result(bare_rig.agent, "timeout")
    wait_for(lambda: not is_open(first_renewal(bare_rig)["run_file"]), "the file to be closed", 5)


@pytest.mark.thorough
def test_a_timeout_beyond_the_range_of_the_agent_is_no_limit(bare_rig: Rig, start: Start) -> None:
    start_private(bare_rig, start).add("report", owed(bare_rig.agent).schedule, timeout=9_100_000_000_000).supervise()
    has_result(bare_rig.agent, "succeeded")
    assert first_renewal(bare_rig)["run_timeout"] == 0


def with_mounts(script: str) -> list[str]:
    if subprocess.run([*NAMESPACE, "true"], capture_output=True, timeout=60).returncode != 0:
        pytest.skip("cannot create a mount namespace")
    return [*NAMESPACE, "sh", "-ec", f'{script}; exec "$@"', "sh"]


@pytest.mark.thorough
def test_a_full_dev_shm_leaves_the_temporary_directory(bare_rig: Rig, start: Start) -> None:
    keep_first_lease(bare_rig)
    prefix = with_mounts("mount -t tmpfs -o size=4k none /dev/shm; echo full >/dev/shm/full")
    replica = start_private(bare_rig, start, prefix).add("report", owed(bare_rig.agent).schedule, "ignores").supervise()
    replica.expect("started")
    reference = first_renewal(bare_rig)["run_file"]
    in_shm = [link for link in path_of(reference).parent.iterdir() if os.path.realpath(link).startswith("/dev/shm/")]
    assert is_open(reference) and (in_shm, replica.messages) == ([], [])


@pytest.mark.thorough
def test_jobs_run_with_one_warning_if_no_directory_is_writable(bare_rig: Rig, start: Start) -> None:
    """Python also tries /var/tmp and the working directory."""
    read_only = 'cd /; for path in /dev/shm /tmp /var/tmp "$PWD"; do mount --rbind "$path" "$path"; mount -o remount,bind,ro "$path"; done; unset TMPDIR'
    slot = owed(bare_rig.agent, "first", "second")
    replica = start_private(bare_rig, start, with_mounts(read_only), max_runs=1).add("first", slot.schedule).add("second", slot.schedule).supervise()
    for job in "first", "second":
        has_result(bare_rig.agent, "succeeded", job=job)
    replica.ask("close", "closed")
    assert "run_file" not in first_renewal(bare_rig, "first") and sum(NO_RUN_FILE in line for line in replica.messages) == 1
