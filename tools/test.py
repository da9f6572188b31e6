#!/usr/bin/python3
"""Builds the project and runs its tests. The last line is `N passed, N failed, N skipped`.

    tools/test.py                    the release build without the thorough tests, and the quick lint checks
    tools/test.py --all              everything: also thorough tests, chaos, ASan+UBSan and TSan builds, and all linters
    tools/test.py --rest             --all without the first line's tests and the longest chaos rounds
    tools/test.py --only release     all tests of one build (release, asan, tsan), or lint
    tools/test.py -k PATTERN         only tests whose name contains PATTERN
    tools/test.py --repeat 20 -k X   run the selected tests 20 times, to find a flaky one

Each build is tested in passes: C and ordinary Python tests in parallel, then the tests marked `timed`, one per core, then chaos.
Nothing is compiled or linted during a pass. A test that fails is never retried. Randomized tests derive their seeds from
EA_TEST_SEED, which is printed at the start.
"""
import argparse
import concurrent.futures
import json
import os
import random
import re
import sys
import time
from collections.abc import Callable
from typing import Any

from steps import ROOT, handle_signals, run

PYTHON = "/usr/bin/python3"
CORES = max(2, os.cpu_count() or 2)
JOBS_MAX = 18
# Ordinary Python tests spend most of their time waiting, so several share a core.
JOBS_PER_CORE = {"release": 4, "asan": 3, "tsan": 2}
# Thorough tests run compilers, JVMs and browsers, which would starve each other for seconds.
THOROUGH_JOBS_PER_CORE = 2

BUILDS: dict[str, dict[str, Any]] = {
    "release": {"dir": "build", "cc": "cc", "options": ["-Dbuildtype=release", "-Ddebug=true"]},
    "asan": {
        "dir": "build-asan",
        "cc": "clang",
        "options": ["-Dbuildtype=debugoptimized", "-Db_sanitize=address,undefined", "-Db_lundef=false"],
    },
    "tsan": {
        "dir": "build-tsan",
        "cc": "clang",
        "options": ["-Dbuildtype=debugoptimized", "-Db_sanitize=thread", "-Db_lundef=false"],
        # Elsewhere is one thread only, and nothing that this build could find.
        "tests": re.compile(r"unit-(base-(flight|log)|client-|kube-resolve|metrics-|net-(connect|lookup|loop)|store-(embedded|store))|conformance-.*-3-lanes"),
        # What the integration tests start.
        "programs": ["election_archive", "election-agent", "electctl", "elector", "agent-rig", "election_rig", "election_guest", "crowd_member",
                     "example-either", "example-fenced", "example-minimal", "example-priority", "example-service"],
    },
}

SANITIZERS = {
    "ASAN_OPTIONS": "abort_on_error=1:detect_leaks=1:detect_stack_use_after_return=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1:abort_on_error=1",
    "TSAN_OPTIONS": "halt_on_error=1:abort_on_error=1:second_deadlock_stack=1",
}

OK = re.compile(r"^\[       OK \] ", re.M)
FAILED = re.compile(r"^\[  FAILED  \] (?!tests?:|\d+ test)(\S+)", re.M)  # once where it fails, once in the summary
SKIPPED = re.compile(r"^\[  SKIPPED \] (?!\d+ test)(\S+)", re.M)


class Tally:
    def __init__(self):
        self.passed = self.failed = self.skipped = 0

    def add(self, passed, failed, skipped):
        self.passed += passed
        self.failed += failed
        self.skipped += skipped

    def __str__(self):
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"


def say(text):
    print(text, flush=True)


def tests_of(name):
    """Of a build that is configured: its C tests, and for each the program to be built."""
    known = json.loads(run(["meson", "introspect", "--tests", BUILDS[name]["dir"]]).stdout)
    wanted = BUILDS[name].get("tests", re.compile(""))
    return {test["name"]: os.path.relpath(test["cmd"][0], ROOT / BUILDS[name]["dir"])
            for test in known if "lint" not in "".join(test["suite"]) and wanted.search(test["name"])}


def build(name):
    spec = BUILDS[name]
    command, env = ["tools/build.sh", spec["dir"], "-Dwerror=true", *spec["options"]], {**os.environ, "CC": spec["cc"]}
    result = None
    if "programs" in spec:
        result = run(command, env={**env, "BUILD_TARGETS": "build.ninja"})
        if result.returncode == 0:
            known = json.loads(run(["meson", "introspect", "--targets", spec["dir"]]).stdout)
            paths = [os.path.relpath(target["filename"][0], ROOT / spec["dir"]) for target in known if target["name"] in spec["programs"]]
            env["BUILD_TARGETS"] = " ".join([*paths, *sorted(set(tests_of(name).values()))])
    if result is None or result.returncode == 0:
        result = run(command, env=env)
    if result.returncode != 0:
        say(f"{name}: does not build\n{result.stdout}")
    return result.returncode == 0


def count(output, good):
    """Of one program's output: passed, failed, skipped. A program that is no cmocka suite counts as one test."""
    passed, failed, skipped = len(OK.findall(output)), len(set(FAILED.findall(output))), len(set(SKIPPED.findall(output)))
    if passed + failed + skipped == 0:
        return (1, 0, 0) if good else (0, 1, 0)
    if not good and failed == 0:
        failed = 1  # it died on the way
    return passed, failed, skipped


def meson_test(name, arguments, niceness):
    """Runs C tests of a build; of each: its name, whether it was good, its output."""
    directory = ROOT / BUILDS[name]["dir"]
    log = directory / "meson-logs" / "testlog.json"
    log.unlink(missing_ok=True)
    run(["nice", "-n", str(niceness), "meson", "test", "-C", str(directory), "--no-rebuild", "--quiet", "--no-suite", "lint",
         "--timeout-multiplier", "4", *arguments], env={**os.environ, **SANITIZERS})  # a time-out is for what hangs, not for a busy machine
    if not log.exists():
        return [("meson test", False, "it wrote no log")]
    tests = map(json.loads, log.read_text().splitlines())
    return [(test["name"].rpartition(" / ")[2], test["result"] in ("OK", "EXPECTEDFAIL"), test.get("stdout", "") + test.get("stderr", "") + test["result"])
            for test in tests]


def run_units(name, pattern, part):
    """Unit tests, conformance, simulation, short fuzzing of one build, by meson."""
    arguments = ["--num-processes", str(CORES)]
    if part != "all":
        arguments += ["--no-suite" if part == "quick" else "--suite", "long"]
    names = []
    if pattern or "tests" in BUILDS[name]:
        names = [test for test in tests_of(name) if (pattern or "") in test]
        if not names:
            return Tally()
    tally = Tally()
    # The long simulations use virtual time, so they yield to the tests that use real time.
    for test, good, output in meson_test(name, [*arguments, *names], niceness=19 if part == "rest" else 0):
        passed, failed, skipped = count(output, good)
        tally.add(passed, failed, skipped)
        if failed:
            say(f"--- {name}: {test}\n{output}\n---")
    return tally


def count_pytest(result):
    tally = Tally()
    last = result.stdout.strip().splitlines()[-1] if result.stdout.strip() else ""
    numbers = {word: int(n) for n, word in re.findall(r"(\d+) (passed|failed|skipped|error)", last)}
    tally.add(numbers.get("passed", 0), numbers.get("failed", 0) + numbers.get("error", 0), numbers.get("skipped", 0))
    return tally


def run_pytest(name: str, pattern: str | None, what: str, *arguments: str, part: str = "all") -> Tally:
    directory = ROOT / BUILDS[name]["dir"]
    command = [PYTHON, "-m", "pytest", *arguments, "-q", "-p", "no:cacheprovider", f"--junitxml={directory}/pytest-{what}-{part}.xml"]
    if pattern:
        command += ["-k", pattern]
    env = {**os.environ, **SANITIZERS, "EA_TEST_BUILD": str(directory), "EA_TEST_VARIANT": name,
           "EA_TEST_PART": "" if part == "all" or pattern else part, "PYTHONDONTWRITEBYTECODE": "1"}
    result = run(command, env=env)
    tally = count_pytest(result)
    if result.returncode != 0 and not (result.returncode == 5 and pattern):  # 5: no test has that name
        say(f"--- {name}: {what}\n{result.stdout}\n---")
        tally.failed = max(tally.failed, 1)
    return tally


def passes(name: str, pattern: str | None, part: str, chaos: bool) -> dict[str, list[Callable[[], Tally]]]:
    """The passes of one build, in order. The jobs of a pass run concurrently."""
    def python(what: str, *arguments: str, part: str = part) -> Callable[[], Tally]:
        return lambda: run_pytest(name, pattern, what, *arguments, part=part)

    suites = ["tests", "--ignore=tests/chaos"]
    jobs = min(JOBS_MAX, CORES * (JOBS_PER_CORE[name] if part == "quick" else THOROUGH_JOBS_PER_CORE))
    result: dict[str, list[Callable[[], Tally]]] = {
        "parallel": [lambda: run_units(name, pattern, part), python("parallel", *suites, "-m", "not timed", "-n", str(jobs))],
        "timed": [python("timed", *suites, "-m", "timed", "-n", str(min(JOBS_MAX, CORES)))],
    }
    if chaos:
        result["chaos"] = [python("chaos", "tests/chaos", "--ignore=tests/chaos/test_crowd.py", part="all" if part == "all" else "quick"),
                           python("crowd", "tests/chaos/test_crowd.py", part="all")]
    return result


def run_pass(title: str, jobs: list[Callable[[], Tally]], total: Tally) -> None:
    start, tally = time.monotonic(), Tally()
    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
        for result in pool.map(lambda job: job(), jobs):
            tally.add(result.passed, result.failed, result.skipped)
    say(f"{title}: {tally} ({time.monotonic() - start:.0f} s)")
    total.add(tally.passed, tally.failed, tally.skipped)


def lint(quick):
    result = run(["tools/lint.sh", *(["quick"] if quick else [])], env={"TIDY_NODES": "40000", **os.environ})  # `make lint` looks deeper
    last = result.stdout.strip().splitlines()[-1] if result.stdout.strip() else ""
    match = re.match(r"lint: (\d+) passed, (\d+) failed", last)
    tally = Tally()
    tally.add(*((int(match[1]), int(match[2]), 0) if match else (0, 1, 0)))
    if result.returncode != 0:
        tally.failed = max(tally.failed, 1)
        say(result.stdout)
    return tally


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--rest", action="store_true")
    parser.add_argument("--only", action="append", choices=[*BUILDS, "lint"])
    parser.add_argument("-k", dest="pattern")
    parser.add_argument("--repeat", type=int, default=1, metavar="N")
    options = parser.parse_args()
    wanted = options.only or (["lint", *BUILDS] if options.all or options.rest else ["lint", "release"])
    quick = not options.all and not options.rest and not options.only
    handle_signals()

    total = Tally()
    began = time.monotonic()
    say(f"EA_TEST_SEED={os.environ.setdefault('EA_TEST_SEED', str(random.randrange(1, 1 << 24)))}")
    for name in BUILDS:
        if name not in wanted:
            continue
        if not build(name):
            total.add(0, 1, 0)
            continue
        # Thorough tests are slow under a sanitizer and cover little more code. Those marked `sanitized` run anyway.
        part = "quick" if quick or (name != "release" and not options.only) else "rest" if options.rest else "all"
        for _ in range(options.repeat):
            for title, jobs in passes(name, options.pattern, part, chaos=not quick).items():
                run_pass(f"{name}, {title}", jobs, total)
    if "lint" in wanted:
        run_pass("lint", [lambda: lint(quick)], total)
    if total.passed + total.failed == 0:
        say("no test ran")
        total.failed = 1
    say(f"in {time.monotonic() - began:.0f} s")
    print(total)
    return 1 if total.failed else 0


if __name__ == "__main__":
    sys.exit(main())
