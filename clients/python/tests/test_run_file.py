"""tests/clients/test_client_job_run_files.py has the cases that apply to every library."""

import os
from pathlib import Path

import pytest

from election_agent._run_file import RunFile

HOUR = (3_600_000).to_bytes(8)


def descriptor_of(file: RunFile) -> int:
    return int(file.reference.split(":")[1])


def test_a_closed_file_has_no_deadline(tmp_path: Path) -> None:
    file = RunFile(str(tmp_path), None)
    os.pwrite(descriptor_of(file), HOUR, 0)
    assert 3000 < file.remaining() <= 3600
    file.close()
    assert file.remaining() == 0


def test_another_file_with_the_same_descriptor_has_no_deadline(tmp_path: Path) -> None:
    """One thread can close the file after another has obtained its descriptor."""
    file = RunFile(str(tmp_path), None)
    (tmp_path / "other").write_bytes(HOUR * 10)
    with (tmp_path / "other").open() as other:
        os.dup2(other.fileno(), descriptor_of(file))
    assert file.remaining() == 0
    file.close()


@pytest.mark.parametrize("timeout, expected", [(None, 0), (0.0001, 1), (90, 90_000), (1e10, 0)])
def test_only_a_very_long_timeout_is_no_limit(
    tmp_path: Path, timeout: float | None, expected: int
) -> None:
    file = RunFile(str(tmp_path), timeout)
    file.close()
    assert file.timeout_ms == expected
