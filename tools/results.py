"""Counts test results from cmocka output and pytest reports. In CI, a skip that is not expected counts as a failure."""
import collections
import dataclasses
import os
import pathlib
import re
import shlex
import xml.etree.ElementTree as ElementTree
from collections.abc import Mapping, Sequence

from progress import report

EXPECTED_SKIPS = pathlib.Path(__file__).resolve().parent.parent / os.environ.get("EA_TEST_EXPECTED_SKIPS", "tests/expected_skips.txt")

CMOCKA_OK = re.compile(r"^\[       OK \] ", re.M)
CMOCKA_FAILED = re.compile(r"^\[  FAILED  \] (?!tests?:|\d+ test)(\S+)", re.M)  # printed at the failure and again in the summary
CMOCKA_SKIPPED = re.compile(r"^\[  SKIPPED \] (?!tests?:|\d+ test)(\S+)", re.M)

skip_reasons: collections.Counter[str] = collections.Counter()


@dataclasses.dataclass
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    deferred: int = 0  # left to `make test-all`

    def __add__(self, other: "Counts") -> "Counts":
        return Counts(*(a + b for a, b in zip(dataclasses.astuple(self), dataclasses.astuple(other))))

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"


def report_failure(title: str, output: str, command: Sequence[str], variables: Mapping[str, str]) -> None:
    """Prints the output, and the command that repeats the test from the root of the checkout."""
    variables = {"EA_TEST_SEED": "1", **{name: value for name, value in os.environ.items() if name.startswith("EA_TEST_")}, **variables}
    assignments = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
    report(f"--- {title}\n{output}\nTo repeat: {assignments} {shlex.join(command)}\n---")


def count_skip(variant: str, test: str, reason: str) -> Counts:
    patterns = [line for line in EXPECTED_SKIPS.read_text().splitlines() if line.strip() and not line.startswith("#")]
    description = f"{variant}: {test}: {reason}"
    if os.environ.get("CI") and not any(re.fullmatch(pattern, description) for pattern in patterns):
        report(f"unexpected skip in CI (see tests/{EXPECTED_SKIPS.name}): {description}")
        return Counts(failed=1)
    skip_reasons[reason] += 1
    return Counts(skipped=1)


def count_program(variant: str, program: str, result: str, output: str) -> Counts:
    """`result` is meson's. A program that does not use cmocka counts as one test."""
    skipped = set(CMOCKA_SKIPPED.findall(output))
    counts = Counts(len(CMOCKA_OK.findall(output)), len(set(CMOCKA_FAILED.findall(output))))
    if result == "SKIP":
        skipped.add("the whole program")
    elif result not in ("OK", "EXPECTEDFAIL"):
        counts.failed = max(counts.failed, 1)  # a crash prints no result
    elif counts == Counts() and not skipped:
        counts.passed = 1
    return sum((count_skip(variant, program, name) for name in sorted(skipped)), counts)


def count_junit(variant: str, file: pathlib.Path) -> Counts:
    """A module that is skipped at import appears in the report as one skipped test."""
    counts = Counts()
    for case in ElementTree.parse(file).iter("testcase"):
        skip = case.find("skipped")
        if case.find("failure") is not None or case.find("error") is not None:
            counts.failed += 1
        elif skip is not None:
            reason = skip.get("message", "") if case.get("classname") else (skip.text or "").rpartition("Skipped: ")[2].rstrip("'\")")
            counts += count_skip(variant, f"{case.get('classname')}.{case.get('name')}".lstrip("."), reason)
        else:
            counts.passed += 1
    return counts
