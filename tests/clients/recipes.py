"""Shared by the tests of the manual's recipes."""
import contextlib
import os
import re

from harness import sdk

STARTUP = 30
DEFAULT_TERM_S = 15


def write_files(page, directory, *names):
    """Writes the code blocks of docs/clients/PAGE.md whose first line is a comment with one of these file names."""
    text = (sdk.ROOT / f"docs/clients/{page}.md").read_text()
    for name in names:
        (directory / name).write_text(re.search(rf"^```\w+\n((?:#|//) {re.escape(name)}\n.*?)^```", text, re.M | re.S)[1])


def descendants(pid):
    """Returns the process and all processes below it."""
    found = [pid]
    for task in os.listdir(f"/proc/{pid}/task") if os.path.exists(f"/proc/{pid}") else ():
        with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{task}/children") as file:
            found += [one for child in file.read().split() for one in descendants(int(child))]
    return found
