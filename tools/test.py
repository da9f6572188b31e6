#!/usr/bin/env python3
"""Builds the project and runs its tests. The last line is `N passed, N failed, N skipped`.

    tools/test.py                    the release build without thorough tests and repetitions, and the quick lint checks
    tools/test.py --all              everything: also thorough tests, chaos, ASan+UBSan and TSan builds, and all linters
    tools/test.py --rest             --all without the longest chaos rounds, and the release build's C and quick tests that ASan repeats
    tools/test.py --sample           the part of --rest that CI runs for every change: all linters, the libraries, the quick C tests
                                     under ASan, Porcupine, checkpoint chaos, and compatibility with the previous release
    tools/test.py --build-only       only the builds of the run that the other options select
    tools/test.py --frameworks       only tests/frameworks and `mvn test`, which no other run includes; `make test-frameworks` prepares them
    tools/test.py --only release     all tests of one build (release, asan, tsan), the suites in clients/ (libraries), or lint
    tools/test.py --only archive     the release archive of the last commit, in a new Debian root
    tools/test.py --only coverage    the quick tests in a build that counts branches; `make coverage` reports them
    tools/test.py -k PATTERN         only those in tests/ whose name contains PATTERN, without lint and the archive unless --only names them
    tools/test.py --repeat 20 -k X   run the selected tests 20 times, to find a flaky one

Each build is tested in passes: C and ordinary Python tests in parallel, then the tests marked `timed`, a few at a time, then those
marked `serial`, one at a time, then chaos. --all and --rest test the release archive last. Meanwhile, the
build of the previous release, the sanitizer builds, the linters and the long simulations run at idle priority.
A test that fails is never retried. Randomized tests derive their seeds from EA_TEST_SEED, which is printed at the start.
"""
import argparse
import concurrent.futures
import functools
import glob
import json
import os
import pathlib
import random
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

import library_tests
import progress
from progress import report
from results import Counts, count_junit, count_program, count_skip, report_failure, skip_reasons
from steps import ROOT, SILENCE_S, handle_signals, run

sys.path.append(str(ROOT / "tests"))
import machine_state  # noqa: E402

MACHINE_STATE = machine_state.snapshot()
PYTHON = sys.executable
CORES = max(2, os.cpu_count() or 2)
JOBS_MAX = 18
# Python tests spend much of their time waiting, so several share a core. Each worker costs two CPU seconds to start.
JOBS_PER_CORE = {"release": 3, "asan": 2, "tsan": 2, "coverage": 2}
# Thorough tests run compilers, JVMs and browsers, which would starve each other for seconds.
THOROUGH_JOBS_PER_CORE = 2
# Timed tests sleep most of the time, but need a free core when they wake up.
TIMED_JOBS = {"release": CORES * 3 // 2}
# Hands out tests one at a time, so that all workers finish together. Tests of one xdist_group share a worker and its fixtures.
# A hung test ends its worker, and then the pass. This scheduler would give a replacement the finished tests, and wait for them forever.
DISTRIBUTION = ["--dist", "loadgroup", "--max-worker-restart=0"]
# Uses only the CPU time that the tests leave, so it cannot delay them.
IDLE = ["chrt", "--idle", "0"]
IDLE_SILENCE_S = 4 * SILENCE_S
ORDINARY_TESTS = ["tests", "--ignore=tests/chaos", "--ignore=tests/frameworks"]
NO_TESTS_STATUS = 5  # pytest's exit status if no test matches

# Line tables are enough for a sanitizer's stack traces, and compile and link faster than full debug information.
SANITIZED = ["-Doptimization=1", "-Ddebug=false", "-Dc_args=-gline-tables-only", "-Db_lundef=false"]
BUILDS: dict[str, dict[str, Any]] = {
    "release": {"dir": "build", "options": ["-Dbuildtype=release", "-Ddebug=true"]},
    "asan": {
        "dir": "build-asan",
        "cc": "clang-22",
        "options": [*SANITIZED, "-Db_sanitize=address,undefined"],
    },
    "tsan": {
        "dir": "build-tsan",
        "cc": "clang-22",
        "options": [*SANITIZED, "-Db_sanitize=thread"],
        # The other tests run a single thread.
        "tests": re.compile(r"unit-(base-(flight|log)|client-|kube-client_resolve|metrics-|net-(connect|dns|loop)|store-(embedded_(?!table)|store))|conformance-.*-3-lanes"),
        # What the integration tests start.
        "programs": ["election_archive", "election-agent", "electctl", "elector", "agent-rig", "election_rig", "election_guest", "crowd_member", "server_clock",
                     "example-child", "example-either", "example-fenced", "example-minimal", "example-priority", "example-service"],
    },
    "coverage": {
        "dir": "build-coverage",
        "options": ["-Doptimization=0", "-Ddebug=false", "-Db_coverage=true", f"-Dc_args=-D_GNU_SOURCE -include '{ROOT}/tools/coverage.h'"],
    },
}
# Takes the place of the release build with --sample, because it compiles several times as fast. `make test` covers the optimized code.
SAMPLE_BUILD = {"dir": "build-sample", "options": ["-Doptimization=0", "-Ddebug=false"], "targets": "installed tests/conformance/server_clock.so tests/volatile_disk.so"}

# C tests that start another program, by the beginning of their names. tests/conftest.py skips the Python tests that lack one.
C_TEST_PROGRAMS = {"conformance-redis": "redis-server", "conformance-postgres": "postgres", "unit-kube-tls": "openssl"}

SANITIZERS = {
    "ASAN_OPTIONS": "abort_on_error=1:detect_leaks=1:detect_stack_use_after_return=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1:abort_on_error=1",
    "TSAN_OPTIONS": "halt_on_error=1:abort_on_error=1:second_deadlock_stack=1",
}


def has_program(name: str) -> bool:
    return bool(shutil.which(name) or glob.glob(f"/usr/lib/postgresql/*/bin/{name}"))


def c_tests(name: str, suites: set[str], pattern: str | None = None) -> dict[str, list[str]]:
    """Maps the selected C tests of a configured build to their commands.

    Meson's suites are "long" (simulations), "scripts" (long ones with a Redis server), "thorough" and "lint". Every other suite counts as "quick".
    """
    known = json.loads(run(["meson", "introspect", "--tests", BUILDS[name]["dir"]]).stdout)
    wanted = BUILDS[name].get("tests", re.compile(""))
    return {test["name"]: test["cmd"] for test in known
            if ({suite.partition(":")[2] for suite in test["suite"]} & {"long", "scripts", "thorough", "lint"} or {"quick"}) & suites
            and wanted.search(test["name"]) and (pattern or "") in test["name"]}


def build(name: str, priority: Sequence[str]) -> bool:
    spec = BUILDS[name]
    command = [*priority, "tools/build.sh", spec["dir"], *spec["options"]]
    env = {**os.environ, "CC": spec.get("cc", os.environ.get("CC", "")), "BUILD_TARGETS": spec.get("targets", "")}
    result = None
    if "programs" in spec:
        result = run(command, {**env, "BUILD_TARGETS": "build.ninja"}, IDLE_SILENCE_S)
        if result.returncode == 0:
            known = json.loads(run(["meson", "introspect", "--targets", spec["dir"]]).stdout)
            paths = [os.path.relpath(target["filename"][0], ROOT / spec["dir"]) for target in known if target["name"] in spec["programs"]]
            paths += {os.path.relpath(test[0], ROOT / spec["dir"]) for test in c_tests(name, {"quick", "thorough"}).values()}
            env["BUILD_TARGETS"] = " ".join(sorted(paths))
    if result is None or result.returncode == 0:
        with progress.task(f"{name}, build"), tempfile.TemporaryDirectory() as work:
            log = pathlib.Path(work, "log")
            progress.follow(log, lambda text: "".join(f"{count} steps" for count in re.findall(r"^\[(\d+/\d+)\]", text, re.M)[-1:]))
            result = run(command, {**env, "BUILD_LOG": str(log)}, IDLE_SILENCE_S)
    if result.returncode != 0:
        report(f"{name}: does not build\n{result.stdout}")
    return result.returncode == 0


def run_c_tests(name: str, pattern: str | None, suites: set[str]) -> Counts:
    tests = c_tests(name, suites, pattern)
    total = Counts()
    for prefix, program in C_TEST_PROGRAMS.items():
        for skipped in [test for test in tests if test.startswith(prefix) and not has_program(program)]:
            total += count_skip(name, skipped, f"{program} is not installed")
            del tests[skipped]
    if not tests:
        return total
    directory, base = ROOT / BUILDS[name]["dir"], "-".join(sorted(suites))
    log = directory / "meson-logs" / f"{base}.json"
    log.unlink(missing_ok=True)
    progress.follow(log, lambda text: f"{len(text.splitlines())}/{len(tests)} C programs")
    # Timeouts are meant for hangs, not for a busy machine.
    result = run(["meson", "test", "-C", str(directory), "--no-rebuild", "--quiet", "--logbase", base, "--timeout-multiplier", "8",
                  "--num-processes", str(CORES), *tests], {**os.environ, **SANITIZERS}, IDLE_SILENCE_S)
    results = [json.loads(line) for line in log.read_text().splitlines()] if log.exists() else []
    for test in results:
        program, output = test["name"].rpartition(" / ")[2], test.get("stdout", "") + test.get("stderr", "")
        counts = count_program(name, program, test["result"], output)
        if counts.failed:
            names = ["MALLOC_PERTURB_", *(SANITIZERS if name != "release" else [])]  # Meson sets the first to a random value
            report_failure(f"{name}: {program}", output + test["result"], ["env", "-C", BUILDS[name]["dir"], *test["command"]],
                           {variable: test["env"][variable] for variable in names if variable in test["env"]})
        total += counts
    if len(results) < len(tests):
        report(f"--- {name}: meson ran only {len(results)} of {len(tests)} programs\n{result.stdout}\n---")
        total.failed += 1
    return total


def run_simulations(pattern: str | None) -> Counts:
    """Does not use Meson, which starts a session for each test: idle priority has no effect between sessions."""
    variables = {"MALLOC_PERTURB_": str(random.randint(1, 255))}  # as Meson does

    def simulate(test: str, command: list[str]) -> Counts:
        result = run([*IDLE, "prlimit", "--cpu=1800", *command], {**os.environ, **variables}, IDLE_SILENCE_S)
        counts = count_program("release", test, "FAIL" if result.returncode else "OK", result.stdout)
        if counts.failed:
            report_failure(f"release: {test}", f"{result.stdout}exit status {result.returncode}", command, variables)
        return counts

    tests = c_tests("release", {"long"}, pattern)
    with concurrent.futures.ThreadPoolExecutor(CORES) as pool:
        return sum(pool.map(simulate, tests, tests.values()), Counts())


def build_previous_release() -> None:
    """Only saves time. A test builds the release if it is still missing, and reports the error if that fails."""
    run([*IDLE, "env", "-C", "tests/integration", PYTHON, "-m", "harness.previous"], silence_s=IDLE_SILENCE_S)


def pytest_env(name: str, part: str) -> dict[str, str]:
    env = {**os.environ, **SANITIZERS, "EA_TEST_BUILD": str(ROOT / BUILDS[name]["dir"]), "EA_TEST_VARIANT": name, "EA_TEST_PART": part}
    env.pop("PYTHONDONTWRITEBYTECODE", None)  # without the cache, every worker compiles every test
    return env


def run_pytest(name: str, pattern: str | None, what: str, *arguments: str, part: str = "all") -> Counts:
    directory = ROOT / BUILDS[name]["dir"]
    junit, selection, count = (directory / f"pytest-{what}-{part}.{suffix}" for suffix in ("xml", "json", "progress"))
    for file in junit, selection, count:
        file.unlink(missing_ok=True)
    progress.follow(count)
    command = [PYTHON, "-m", "pytest", *arguments, "-q", "-p", "no:cacheprovider", f"--junitxml={junit}", f"--selection-file={selection}",
               f"--progress-file={count}"]
    if pattern:
        command += ["-k", pattern]
    env = pytest_env(name, "" if part == "all" or pattern else part)
    if what == "parallel" and not any(ROOT.glob("tests/integration/__pycache__/test_*")):
        run([*command, "--collect-only"], env)  # fills the cache in one process
        junit.unlink(missing_ok=True)
    result = run(command, env)
    counts = count_junit(name, junit) if junit.exists() else Counts()
    if result.returncode != 0 and not (result.returncode == NO_TESTS_STATUS and pattern):
        report(f"--- {name}: {what}\n{result.stdout}\n---")
        counts.failed = max(counts.failed, 1)
    return counts


@functools.cache
def find_tests(name: str, pattern: str) -> list[str] | None:
    """Returns the file of each matching Python test, so that the workers need not import all the others.

    Returns None if the collection fails. The run of the whole directory then reports the error.
    """
    result = run([PYTHON, "-m", "pytest", *ORDINARY_TESTS, "--collect-only", "-q", "-p", "no:cacheprovider", "-k", pattern], pytest_env(name, ""))
    files = [f"tests/{file}" for file in re.findall(r"^(\S+?\.py)::", result.stdout.partition("\n\n")[0], re.M)]
    return files if result.returncode in (0, NO_TESTS_STATUS) else None


def workers(count: int) -> list[str]:
    """pytest's arguments for that many processes."""
    return ["-n", str(min(JOBS_MAX, count)), *DISTRIBUTION]


def run_pass(title: str, *jobs: Callable[[], Counts]) -> Counts:
    """Runs the jobs concurrently and prints their sum."""
    def run_job(job: Callable[[], Counts]) -> Counts:
        with progress.task(title):
            return job()

    start = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
        counts = sum(pool.map(run_job, jobs), Counts())
    report(f"{title}: {counts} ({time.monotonic() - start:.0f} s)")
    return counts


def test_build(name: str, pattern: str | None, part: str, chaos: bool) -> Counts:
    """Runs the passes of one build. `part` is "quick", "sample", "rest" or "all"."""
    def python(what: str, *arguments: str, part: str = part) -> Callable[[], Counts]:
        return lambda: run_pytest(name, pattern, what, *arguments, part=part)

    if part == "sample" and name != "release":
        return run_pass(f"{name}, C tests", lambda: run_c_tests(name, pattern, {"quick"}))
    # The thorough C tests are further store configurations. --rest runs them only in the sanitizer builds.
    suites = set() if part in ("sample", "rest") else {"quick", "thorough"} if chaos or pattern else {"quick"}
    if part in ("rest", "all"):
        suites.add("scripts")
    jobs = CORES * (JOBS_PER_CORE[name] if part == "quick" else THOROUGH_JOBS_PER_CORE)
    found = find_tests(name, pattern) if pattern else None
    arguments = [*sorted(set(found)), *workers(min(jobs, len(found)))] if found else [*ORDINARY_TESTS, *workers(jobs)]
    file = ROOT / BUILDS[name]["dir"] / f"pytest-parallel-{part}.json"
    file.unlink(missing_ok=True)
    total = run_pass(f"{name}, parallel", lambda: run_c_tests(name, pattern, suites),
                     *([] if found == [] else [python("parallel", *arguments, "-m", "not timed and not serial")]))
    # The file is missing only if no Python test matches, or after a reported failure or skip.
    selection: dict[str, Any] = json.loads(file.read_text()) if file.exists() else {"files": {}, "deferred": 0}
    total.deferred = selection["deferred"]
    for mark in ("timed", "serial"):
        files: list[str] = selection["files"].get(mark, [])
        if files:
            total += run_pass(f"{name}, {mark}", python(mark, *files, "-m", mark, *(workers(TIMED_JOBS.get(name, CORES)) if mark == "timed" else [])))
    if chaos:
        total += run_pass(f"{name}, chaos", python("chaos", "tests/chaos", *workers(3), part="quick" if part == "rest" else part))
    return total


def lint(quick: bool) -> Counts:
    if quick and not (has_program("git") and (ROOT / ".git").exists()):
        return count_skip("lint", "quick checks", "the lint checks need a git checkout")
    # At idle priority, the quick checks would outlast the tests on a busy machine.
    command = ["tools/lint.sh", "quick"] if quick else [*IDLE, "tools/lint.sh"]
    # `make lint` sets no limit for the analyzer.
    result = run(command, {"TIDY_NODES": "10000", **os.environ}, IDLE_SILENCE_S)
    match = re.search(r"^lint: (\d+) passed, (\d+) failed\n\Z", result.stdout, re.M)
    counts = Counts(int(match[1]), int(match[2])) if match else Counts(failed=1)
    if result.returncode != 0:
        counts.failed = max(counts.failed, 1)
        report(result.stdout)
    return counts


def summarize(total: Counts, *notes: str) -> int:
    """Prints the last lines, and returns the exit status."""
    if total.passed + total.failed == 0:
        report("no test ran")
        total.failed = 1
    # pytest checks only its own sessions, not the C tests and the libraries' tests.
    if change := machine_state.describe_change(MACHINE_STATE):
        report(change)
        total.failed = max(total.failed, 1)
    for reason, count in skip_reasons.most_common():
        report(f"{count} skipped: {reason}")
    report("\n".join([*notes, str(total)]))
    return 1 if total.failed else 0


@progress.display()
def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--rest", action="store_true")
    parser.add_argument("--sample", action="store_true")
    parser.add_argument("--build-only", action="store_true")
    parser.add_argument("--frameworks", action="store_true")
    parser.add_argument("--only", action="append", choices=[*BUILDS, "archive", "libraries", "lint"])
    parser.add_argument("-k", dest="pattern")
    parser.add_argument("--repeat", type=int, default=1, metavar="N")
    options = parser.parse_args()
    if options.pattern and "libraries" in (options.only or []):
        parser.error("-k does not apply to --only libraries; select tests with the library's own test command")
    options.all &= not options.sample  # `make test-all` always passes --all
    wanted = options.only or (["release", "asan", "tsan"] if options.all or options.rest else ["release", "asan"] if options.sample else ["release"])
    if not options.only and not options.pattern:
        wanted += ["lint", "libraries", *(["archive"] if options.all or options.rest else [])]
    names = [name for name in BUILDS if name in wanted]
    quick = not (options.all or options.rest or options.sample) and options.only in (None, ["coverage"])
    handle_signals()
    os.environ["PATH"] = f"{os.path.dirname(PYTHON)}:{os.environ['PATH']}"  # some C tests and tools start python3
    if options.sample:
        BUILDS["release"] = SAMPLE_BUILD
    if options.build_only:
        return 0 if all(build(name, []) for name in names) else 1
    if options.frameworks:
        frameworks = functools.partial(run_pytest, "release", options.pattern, "frameworks", "tests/frameworks", *workers(CORES * THOROUGH_JOBS_PER_CORE))
        maven = Counts() if options.pattern else run_pass("mvn test", library_tests.maven)
        return summarize(sum((run_pass("frameworks", frameworks) for _ in range(options.repeat)), maven))

    total = Counts()
    began = time.monotonic()
    report(f"EA_TEST_SEED={os.environ.setdefault('EA_TEST_SEED', str(random.randrange(1, 1 << 24)))}")
    background, library_runner = (concurrent.futures.ThreadPoolExecutor(1) for _ in range(2))
    try:
        is_thorough = "release" in wanted and not quick
        built = {name: background.submit(build, name, []) for name in names[:1]}
        if is_thorough and not options.pattern:
            background.submit(build_previous_release)
        built |= {name: background.submit(build, name, IDLE) for name in names[1:]}
        linted = background.submit(run_pass, "lint", functools.partial(lint, quick)) if "lint" in wanted else None
        # These run during the build, or while pytest collects its tests.
        libraries = [library_runner.submit(run_pass, "libraries", *library_tests.SUITES) for _ in range(options.repeat) if "libraries" in wanted]
        simulated = None
        if is_thorough and not options.sample and built["release"].result():
            simulated = background.submit(run_pass, "long simulations", functools.partial(run_simulations, options.pattern))
        for name in names:
            if not built[name].result():
                total.failed += 1
                continue
            report(f"{name}: built after {time.monotonic() - began:.0f} s")
            for reason in filter(None, (ROOT / BUILDS[name]["dir"] / "unbuilt.txt").read_text().splitlines()):
                total += count_skip(name, "build", reason)
            # Thorough tests are slow under a sanitizer and cover little more code. Those marked `sanitized` run anyway.
            part = "quick" if quick or (name != "release" and not options.only) else "rest" if options.rest else "all"
            for _ in range(options.repeat):
                counts = test_build(name, options.pattern, "sample" if options.sample else part, chaos=not quick)
                total += counts
            if quick and not options.pattern:
                total.deferred = counts.deferred + len(c_tests(name, {"thorough", "scripts", "long"}))
        if "archive" in wanted and ("release" not in built or built["release"].result()):
            (ROOT / BUILDS["release"]["dir"]).mkdir(exist_ok=True)
            files = [f"tests/release/{name}.py" for name in ("roots", "bundle", "example_image")]
            total += run_pass("release archive", functools.partial(run_pytest, "release", options.pattern, "archive", *files))
        total = sum((future.result() for future in [*libraries, linted, simulated] if future), total)
    finally:
        library_runner.shutdown(cancel_futures=True)
        background.shutdown(cancel_futures=True)
    notes = [f"{total.deferred} tests were left to `make test-all`, which also runs chaos tests, sanitizers and static analysis"]
    return summarize(total, *(notes if quick and total.deferred else []), f"in {time.monotonic() - began:.0f} s")


if __name__ == "__main__":
    if pathlib.Path(sys.prefix).resolve() != (ROOT / ".deps/venv").resolve():
        sys.exit("the tests need their Python environment; run `make deps-test && . .deps/venv/bin/activate`")
    sys.exit(main())
