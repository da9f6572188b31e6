#!/usr/bin/env python3
"""Runs the quick tests in an instrumented build, and prints their coverage by directory. Arguments go to tools/test.py.

A process that is killed by a signal writes no counters, so the code that only such a process runs is reported as untested.
"""
import collections
import json
import os
import subprocess
import sys
from typing import Any

from steps import ROOT

BUILD = ROOT / "build-coverage"
REPORT = BUILD / "report"


def format_table(files: list[dict[str, Any]]) -> str:
    """Adds up the files of gcovr's summary for each directory in src."""
    sums: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
    for file in files:
        for name in "/".join(file["filename"].split("/")[:2]), "total":
            sums[name].update({key: value for key, value in file.items() if key.endswith(("_covered", "_total"))})

    def cell(name: str, unit: str) -> str:
        covered, total = sums[name][f"{unit}_covered"], sums[name][f"{unit}_total"]
        return f"{covered}/{total} {covered / total:6.1%}" if total else "-"

    rows = [("directory", "branches", "lines"), *((name, cell(name, "branch"), cell(name, "line")) for name in sorted(sums))]
    return "\n".join(f"{name:<18}{branches:>20}{lines:>22}" for name, branches, lines in rows)


def report() -> None:
    REPORT.mkdir(exist_ok=True)
    summary = REPORT / "summary.json"
    compiler = json.loads((BUILD / "meson-info/intro-compilers.json").read_text())["host"]["c"]
    gcov = os.environ.get("GCOV", "llvm-cov-22 gcov" if compiler["id"] == "clang" else "gcov")
    # No passing test can take the failing branch of an assertion.
    subprocess.run(["gcovr", "--root", ROOT, "--filter", "src/", "--object-directory", BUILD, "--exclude-branches-by-pattern", r"\s*assert\(.*",
                    "--gcov-executable", gcov, "--json-summary", summary, "--html-details", REPORT / "index.html",
                    BUILD / "src", *BUILD.glob("elect*.p")], cwd=ROOT, check=True)
    print(format_table(json.loads(summary.read_text())["files"]))
    print(f"{REPORT.relative_to(ROOT)}/index.html shows the branches that no test takes")


def main() -> int:
    for counters in BUILD.rglob("*.gcda"):
        counters.unlink()
    # Some tests run a program that cannot write files, and compare its standard error.
    env = {**os.environ, "GCOV_ERROR_FILE": os.devnull, "EA_TEST_BUILD": str(BUILD)}
    status = subprocess.run([sys.executable, ROOT / "tools/test.py", "--only", "coverage", *sys.argv[1:]], env=env).returncode
    if any(BUILD.rglob("*.gcda")):
        report()
    return status


if __name__ == "__main__":
    sys.exit(main())
