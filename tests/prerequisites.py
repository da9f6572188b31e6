"""A pytest plugin that skips a test if a program that it needs is not installed.

`make test` cannot install packages without root or without apt, and then runs every test that it can. In CI such a skip is a failure.
"""
import os
import pathlib

import pytest

BUILD = pathlib.Path(os.environ.get("EA_TEST_BUILD", pathlib.Path(__file__).resolve().parents[1] / "build"))
PROGRAMS = {"curl", "g++", "git", "haproxy", "initdb", "nginx", "openssl", "pgbouncer", "pgrep", "postgres", "ps", "psql",
            "redis-cli", "redis-server", "spin", "systemd-analyze", "/usr/bin/grpc_python_plugin"}
LINKED_WITH_LIBELECTION = ("crowd_member", "election_", "example-", "library_worker")


def missing_libelection():
    unbuilt = BUILD / "unbuilt.txt"
    return "libelection is not built" if unbuilt.exists() and "libelection" in unbuilt.read_text() else None


def missing_program(path):
    name = os.path.basename(path)
    if os.fspath(path) in PROGRAMS:
        return f"{name} is not installed"
    return missing_libelection() if name.startswith(LINKED_WITH_LIBELECTION) else None


def skip(report, reason):
    if reason:
        report.outcome, report.longrepr = "skipped", (report.fspath, 0, f"Skipped: {reason}")


def pytest_runtest_setup(item):
    if item.path.name.startswith("test_library") and (reason := missing_libelection()):
        pytest.skip(reason)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call):
    report = (yield).get_result()
    error = call.excinfo and call.excinfo.value
    if isinstance(error, FileNotFoundError) and error.filename:
        skip(report, missing_program(error.filename))
