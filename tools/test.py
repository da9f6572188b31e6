#!/usr/bin/python3
"""Builds what is to be tested and runs the tests; the last line is `N passed, N failed, N skipped`.

    tools/test.py                    the optimised build and all of its tests but the long ones; layout, include directions, documents
    tools/test.py --all              everything: also the long tests, chaos, ASan+UBSan and TSan builds, clang-tidy and cppcheck
    tools/test.py --rest             what CI runs behind the first line: all but what that has run, and but the longest rounds of chaos
    tools/test.py --only release     everything of one build (release, asan, tsan), or lint
    tools/test.py -k PATTERN         only tests whose name contains PATTERN

Builds follow each other, then lint; the tests of a build run while the next one is built. C tests run under `meson test`; every cmocka
function counts as a test. Integration tests and chaos run under pytest; tests/conftest.py knows which of them a build needs. Of a test
that fails the whole output is printed; of one that passes, nothing.
"""
import argparse
import concurrent.futures
import json
import os
import re
import signal
import sys
import threading
import time
from typing import Any

from steps import ROOT, interrupt, run

PYTHON = "/usr/bin/python3"
CORES = max(2, os.cpu_count() or 2)
UNIT_JOBS = str(2 * CORES)  # some wait for servers
JOBS_MAX = 18  # each has ports of its own: harness/agent.py
INTEGRATION_JOBS = {"quick": 4, "rest": 2, "all": 3}  # for each core; nearly all wait: for terms, for what must not happen
SANITIZED_JOBS = 3  # they wait less: for a processor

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

# What is built and linted while tests run gives way to them.
BEHIND = ["nice", "-n", "10"]

OK = re.compile(r"^\[       OK \] ", re.M)
FAILED = re.compile(r"^\[  FAILED  \] (?!tests?:|\d+ test)(\S+)", re.M)  # once where it fails, once in the summary
SKIPPED = re.compile(r"^\[  SKIPPED \] (?!\d+ test)(\S+)", re.M)

AGAIN_MAX = JOBS_MAX  # all that run when the machine stands still for some seconds
PYTEST_FAILED = re.compile(r"^(?:FAILED|ERROR) (\S+)", re.M)
LOG_LINE = re.compile(r'\{"time":.*')  # the words of a program under test, not of its judge
# Of a judge's findings (tests/integration/harness/history.py) all but that an answer was late.
FOUND = re.compile(r"Sanitizer|runtime error:|violations': [1-9]|ended with -(?!15)|^E +found: .*(two leaders|token \d+|given up|validity)", re.M)


class Tally:
    """again: what runs once more those that failed, and gives the names of those that fail still; nothing if they have no second chance."""

    def __init__(self):
        self.passed = self.failed = self.skipped = 0
        self.again = None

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
    command, env = [*BEHIND, "tools/build.sh", spec["dir"], *spec["options"]], {**os.environ, "CC": spec["cc"]}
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


def meson_test(name, arguments):
    """Runs C tests of a build; of each: its name, whether it was good, its output."""
    directory = ROOT / BUILDS[name]["dir"]
    log = directory / "meson-logs" / "testlog.json"
    log.unlink(missing_ok=True)
    run(["meson", "test", "-C", str(directory), "--no-rebuild", "--quiet", "--no-suite", "lint",
         "--timeout-multiplier", "4", *arguments], env={**os.environ, **SANITIZERS})  # a time-out is for what hangs, not for a busy machine
    if not log.exists():
        return [("meson test", False, "it wrote no log")]
    tests = map(json.loads, log.read_text().splitlines())
    return [(test["name"].rpartition(" / ")[2], test["result"] in ("OK", "EXPECTEDFAIL"), test.get("stdout", "") + test.get("stderr", "") + test["result"])
            for test in tests]


def run_units(name, pattern, part):
    """Unit tests, conformance, simulation, short fuzzing of one build, by meson."""
    arguments = ["--num-processes", UNIT_JOBS]
    if part != "all":
        arguments += ["--no-suite" if part == "quick" else "--suite", "long"]
    names = []
    if pattern or "tests" in BUILDS[name]:
        names = [test for test in tests_of(name) if (pattern or "") in test]
        if not names:
            return Tally()
    tally, bad = Tally(), {}
    for test, good, output in meson_test(name, [*arguments, *names]):
        passed, failed, skipped = count(output, good)
        tally.add(passed, failed, skipped)
        if failed:
            bad[test] = output
            say(f"--- {name}: {test}\n{output}\n---")

    def again():
        left = []
        for test, good, output in meson_test(name, ["--num-processes", "1", *bad]):
            if count(output, good)[1]:
                left.append(test)
                say(f"--- {name}: {test}, once more\n{output}\n---")
        return left

    if has_second_chance(tally, "".join(bad.values())):
        tally.again = again
    return tally


def count_pytest(result):
    tally = Tally()
    last = result.stdout.strip().splitlines()[-1] if result.stdout.strip() else ""
    numbers = {word: int(n) for n, word in re.findall(r"(\d+) (passed|failed|skipped|error)", last)}
    tally.add(numbers.get("passed", 0), numbers.get("failed", 0) + numbers.get("error", 0), numbers.get("skipped", 0))
    return tally


def run_pytest(name, pattern, what, *arguments, ports=20, part="all"):
    """`ports`: see port_range() in tests/integration/harness/agent.py; what runs at the same time has different ones."""
    directory = ROOT / BUILDS[name]["dir"]
    command = [PYTHON, "-m", "pytest", *arguments, "-q", "-o", f"cache_dir={directory}/pytest-{what}"]
    if pattern:
        command += ["-k", pattern]
    env = {**os.environ, **SANITIZERS, "EA_TEST_BUILD": str(directory), "EA_TEST_VARIANT": name, "EA_TEST_PORTS": str(ports),
           "EA_TEST_PART": "" if part == "all" or pattern else part, "PYTHONDONTWRITEBYTECODE": "1"}
    result = run(command, env=env)
    tally = count_pytest(result)
    if result.returncode == 0 or (result.returncode == 5 and pattern):  # 5: nothing has that name
        return tally
    say(f"--- {name}: {what}\n{result.stdout}\n---")
    tally.failed = max(tally.failed, 1)

    def again():
        second = run([*command, "-n", "0", "--last-failed", "--last-failed-no-failures", "none"], env=env)
        if second.returncode == 0 and count_pytest(second).passed > 0:
            return []
        say(f"--- {name}: {what}, once more\n{second.stdout}\n---")
        return PYTEST_FAILED.findall(second.stdout) or [what]

    if "-n" in arguments and has_second_chance(tally, result.stdout):
        tally.again = again
    return tally


def has_second_chance(tally, output):
    """Real servers, clients and clocks may be kept waiting for longer than a test bears. So the few that fail run once more, when nothing
    else is tested; both runs are told. What a judge or a sanitizer found has no second chance."""
    return 0 < tally.failed <= AGAIN_MAX and not FOUND.search(LOG_LINE.sub("", output))


def run_tests(name, pattern, part, chaos):
    with concurrent.futures.ThreadPoolExecutor(4) as beside:
        jobs = str(min(JOBS_MAX, CORES * (INTEGRATION_JOBS[part] if name == "release" else SANITIZED_JOBS)))
        parts = [beside.submit(run_units, name, pattern, part),
                 beside.submit(run_pytest, name, pattern, "integration", "tests/integration", "tests/kube", "-n", jobs, part=part)]
        concurrent.futures.wait(parts)
        for tally in [part.result() for part in parts]:
            if tally.again:
                left = tally.again()
                say(f"{name}: {tally.failed} failed beside others; alone, {', '.join(left) or 'none'} did")
                tally.passed, tally.failed = tally.passed + max(0, tally.failed - len(left)), len(left)
        if chaos:  # its judges allow for being kept waiting, and there is little to judge then
            long = "all" if part == "all" else "quick"
            parts.append(beside.submit(run_pytest, name, pattern, "chaos", "tests/chaos", "--ignore=tests/chaos/test_crowd.py", part=long))
            parts.append(beside.submit(run_pytest, name, pattern, "crowd", "tests/chaos/test_crowd.py", ports=19))
        return [part.result() for part in parts]


def lint(quick):
    result = run([*BEHIND, "tools/lint.sh", *(["quick"] if quick else [])], env={"TIDY_NODES": "40000", **os.environ})  # `make lint` looks deeper
    last = result.stdout.strip().splitlines()[-1] if result.stdout.strip() else ""
    match = re.match(r"lint: (\d+) passed, (\d+) failed", last)
    tally = Tally()
    tally.add(*((int(match[1]), int(match[2]), 0) if match else (0, 1, 0)))
    if result.returncode != 0:
        tally.failed = max(tally.failed, 1)
        say(result.stdout)
    return tally


def prepare(wanted, built, linted, quick):
    """Builds one after the other, then lints: each core is busy with this while tests wait for what they wait for."""
    try:
        for name in BUILDS:
            if name in wanted:
                built[name].set_result(build(name))
        if "lint" in wanted:
            linted.set_result(lint(quick))
    except BaseException as error:  # whoever waits for it must hear of it
        for future in (*built.values(), linted):
            if not future.done():
                future.set_exception(error)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--rest", action="store_true")
    parser.add_argument("--only", action="append", choices=[*BUILDS, "lint"])
    parser.add_argument("-k", dest="pattern")
    options = parser.parse_args()
    wanted = options.only or (["lint", *BUILDS] if options.all or options.rest else ["lint", "release"])
    quick = not options.all and not options.rest and not options.only
    # A shell's background job inherits an ignored SIGINT, and would hand it on to the programs that tests interrupt.
    signal.signal(signal.SIGINT, interrupt)
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, interrupt)

    total = Tally()
    began = time.monotonic()

    def report(name, tally, start):
        say(f"{name}: {tally} ({time.monotonic() - start:.0f} s)")
        total.add(tally.passed, tally.failed, tally.skipped)

    built = {name: concurrent.futures.Future() for name in BUILDS}
    linted = concurrent.futures.Future()
    threading.Thread(target=prepare, args=(wanted, built, linted, quick), daemon=True).start()
    for name in BUILDS:
        if name in wanted:
            good = built[name].result()
            start = time.monotonic()
            tally = Tally()
            if not good:
                tally.add(0, 1, 0)
            else:
                # What is thorough shows a sanitizer little more, and takes long.
                part = "quick" if quick or (name != "release" and not options.only) else "rest" if options.rest else "all"
                for result in run_tests(name, options.pattern, part, not quick):
                    tally.add(result.passed, result.failed, result.skipped)
            report(name, tally, start)
    if "lint" in wanted:
        report("lint", linted.result(), began)
    if total.passed + total.failed == 0:
        say("no test ran")
        total.failed = 1
    say(f"in {time.monotonic() - began:.0f} s")
    print(total)
    return 1 if total.failed else 0


if __name__ == "__main__":
    sys.exit(main())
