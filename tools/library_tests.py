"""Runs the test suite in the directory of each client library, and counts its results. None of them needs a C build.

As a program, it runs one suite.
"""
import argparse
import os
import pathlib
import re
import shutil
import sys
import tempfile
from collections.abc import Callable

from results import Counts, count_junit, count_skip, report_failure
from steps import ROOT, handle_signals, run

JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]  # halves the CPU time of a short run
JUNIT_JARS = ["junit-jupiter-api", "junit-jupiter-engine", "junit-platform-commons", "junit-platform-console", "junit-platform-engine",
              "junit-platform-launcher", "junit-platform-reporting", "apiguardian-api", "opentest4j", "picocli",
              "opentest4j-reporting-events", "opentest4j-reporting-schema"]
SILENCE_S = 600


def skip(language: str, reason: str) -> Counts:
    return count_skip("release", f"clients/{language}", reason)


def run_suite(language: str, count: Callable[[str], Counts], *commands: list[str], suite: str = "") -> Counts:
    """Runs the commands until one fails. `count` gets the last output. A suite in which no test passed has failed."""
    env = {name: value for name, value in os.environ.items() if not name.startswith("ELECTION_")}
    for command in commands:
        result = run(["env", "-C", f"clients/{language}", *command], env, SILENCE_S)
        if result.returncode != 0:
            break
    counts = count(result.stdout)
    if result.returncode != 0 or not counts.passed:
        report_failure(f"clients/{language}", result.stdout, [sys.executable, "tools/library_tests.py", suite or language], {})
        counts.failed = max(counts.failed, 1)
    return counts


def from_reports(directory: str | pathlib.Path) -> Callable[[str], Counts]:
    return lambda _: sum((count_junit("release", file) for file in pathlib.Path(directory).glob("*.xml")), Counts())


def count_go(output: str) -> Counts:
    passed, failed, skipped = (re.findall(rf"^ *--- {result}: (\S+)", output, re.M) for result in ("PASS", "FAIL", "SKIP"))
    return sum((skip("go", name) for name in skipped), Counts(len(passed), len(failed)))


def count_node(output: str) -> Counts:
    """Reads the summary of the spec reporter."""
    def total(names: str) -> int:
        return sum(map(int, re.findall(rf"^ℹ (?:{names}) (\d+)$", output, re.M)))

    skips = (skip("typescript", "skipped by npm test") for _ in range(total("skipped|todo")))
    return sum(skips, Counts(total("pass"), total("fail|cancelled")))


def version(pattern: str, *command: str) -> int:
    """Returns 0 if the program is not installed."""
    found = re.search(pattern, run(command).stdout) if shutil.which(command[0]) else None
    return int(found[1]) if found else 0


def python() -> Counts:
    with tempfile.TemporaryDirectory() as work:
        return run_suite("python", from_reports(work), [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", f"--junitxml={work}/report.xml"])


def typescript() -> Counts:
    if not (ROOT / "clients/typescript/node_modules/.bin/tsc").exists():
        return skip("typescript", "the TypeScript compiler is not installed; run tools/deps.sh clients")
    return run_suite("typescript", count_node, ["FORCE_COLOR=0", "npm", "test"])


def go() -> Counts:
    if version(r"go1\.(\d+)", "go", "version") < 27:
        return skip("go", "Go 1.27 or later is not installed")
    return run_suite("go", count_go, ["GOWORK=off", "go", "test", "-v", "-count=1", "-vet=off", "-timeout=5m", "./..."])  # `make lint` runs vet


def java() -> Counts:
    """Uses Debian's JUnit, because Maven would download its plugins."""
    javac, jars = ["javac", *(f"-J{flag}" for flag in JVM)], [f"/usr/share/java/{name}.jar" for name in JUNIT_JARS]
    if version(r"javac (\d+)", *javac, "-version") < 25:
        return skip("java", "JDK 25 or later is not installed")
    if not os.path.exists(jars[0]):
        return skip("java", "junit5 is not installed")
    sources = map(str, ROOT.glob("clients/java/src/*/java/electionagent/client/*.java"))
    with tempfile.TemporaryDirectory() as work:
        path = ":".join([work, *jars])
        return run_suite("java", from_reports(work), [*javac, "-Xlint:all,-path", "-Werror", "-encoding", "UTF-8", "-cp", path, "-d", work, *sources],
                         ["java", *JVM, "-cp", path, "org.junit.platform.console.ConsoleLauncher", "--disable-ansi-colors", "--details=summary",
                          f"--scan-classpath={work}", f"--reports-dir={work}"])


def maven() -> Counts:
    reports = ROOT / "clients/java/target/surefire-reports"
    shutil.rmtree(reports.parent, ignore_errors=True)
    return run_suite("java", from_reports(reports), ["mvn", "--batch-mode", f"-Dmaven.repo.local={ROOT}/.deps/maven", "test"], suite="maven")


SUITES = [python, typescript, go, java]


def main() -> int:
    suites = {suite.__name__: suite for suite in [*SUITES, maven]}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("suite", choices=suites)
    handle_signals()
    counts = suites[parser.parse_args().suite]()
    print(counts)
    return 1 if counts.failed else 0


if __name__ == "__main__":
    sys.exit(main())
