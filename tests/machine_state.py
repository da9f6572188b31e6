"""Detects that a test run has changed the default directory of the embedded store. On a server, it holds the real agent's database."""
import contextlib
import os
import pathlib

DIRECTORY = pathlib.Path("/var/lib/election-agent")
Snapshot = dict[str, tuple[int, int, int]]


def snapshot() -> Snapshot:
    """The change time also reveals a new mode or owner. Files that the user cannot see are left out."""
    files = {}
    for path in [str(DIRECTORY), *(os.path.join(parent, name) for parent, _, names in os.walk(DIRECTORY) for name in names)]:
        with contextlib.suppress(OSError):
            status = os.stat(path)
            files[path] = status.st_ino, status.st_size, status.st_ctime_ns
    return files


def describe_change(before: Snapshot) -> str | None:
    changed = sorted({path for path, _ in before.items() ^ snapshot().items()})
    if not changed:
        return None
    return (f"the machine's own store changed during the tests: {', '.join(changed)}; "
            "set EA_EMBEDDED_PATH in the test that starts an agent without it, or stop the agent that runs on this machine")
