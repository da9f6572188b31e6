"""Selects the tests of a run, ends those that hang, and reports failures with their programs' logs.

EA_TEST_VARIANT names the build under test (release, asan, tsan, coverage). EA_TEST_PART=quick leaves out the tests marked `thorough`, and in
the release build also those marked `repetition`. EA_TEST_PART=rest runs the thorough tests, and all that the ASan build leaves out.
EA_TEST_PART=sample runs the few of those that CI needs for every change. EA_TEST_HANGS_S overrides the time limit of a test.
"""
import ctypes
import faulthandler
import gc
import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys

import pytest

import machine_state
import prerequisites

VARIANT = os.environ.get("EA_TEST_VARIANT", "release")
HERE = pathlib.Path(__file__).parent

# A developer's own settings must not reach the programs under test.
for variable in [name for name in os.environ if re.match("EA_(?!TEST_)|ELECTCTL_|ELECTOR_|ELECTION_|NOTIFY_SOCKET|WATCHDOG_", name)]:
    del os.environ[variable]
# An ordinary user's PATH on Debian lacks the directories of servers such as nginx.
os.environ["PATH"] += ":/usr/sbin:/sbin"
os.environ["PATH"] = f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"  # the tests' programs need the same Python and packages
os.environ["PATH"] += f":{HERE.parent}/.deps/kubernetes-client=1.34/bin"  # where `make test-all` installs kubectl
# A background job ignores SIGINT, and the programs under test would inherit that.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Nothing in them depends on how our programs were compiled.
ONCE = {"test_chart", "test_component", "test_checkout", "test_container", "test_dependencies", "test_hangs", "test_history", "test_isolation", "test_kubeapi", "test_library_installed", "test_manifests", "test_manuals",
        "test_metrics", "test_operate", "test_real_cluster",
        "test_redis_scripts", "test_runner", "test_tour", "test_version"}
# Only these start programs with several threads.
THREADS = {"test_library_options", "test_clock", "test_agent_leases", "test_agent_pods", "test_chaos", "test_crash", "test_crowd", "test_library", "test_library_examples",
           "test_library_safety", "test_library_servers", "test_program", "test_redis", "test_redis_cluster", "test_redis_history", "test_sessions",
           "test_access", "test_checkpoints", "test_scheduler", "test_postgres", "test_postgres_clients"}
# The sample has all tests of these files.
SAMPLE = {"test_checkpoint_chaos", "test_checkpoint_history", "test_linearizability", "test_released_names", "test_shipped_proxies"}

HANGS_S = 300
THOROUGH_HANGS_S = 600 if VARIANT == "release" else 1500
STDERR = pytest.StashKey[int]()  # the one that is not captured
MACHINE_STATE = pytest.StashKey[machine_state.Snapshot]()


class Progress:
    """Keeps the count of finished tests in a file."""

    def __init__(self, file: str, session: pytest.Session) -> None:
        self.file, self.session, self.finished = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666), session, 0

    def pytest_runtest_logfinish(self) -> None:
        self.finished += 1
        os.pwrite(self.file, f"{self.finished}/{self.session.testscollected} Python tests".encode(), 0)  # the text never gets shorter


def pytest_sessionstart(session: pytest.Session) -> None:
    session.stash[MACHINE_STATE] = machine_state.snapshot()
    if (file := session.config.getoption("progress_file")) and not hasattr(session.config, "workerinput"):
        session.config.pluginmanager.register(Progress(file, session))


@pytest.hookimpl(trylast=True)  # after the teardown of the last fixtures
def pytest_sessionfinish(session: pytest.Session) -> None:
    if not hasattr(session.config, "workerinput") and (change := machine_state.describe_change(session.stash[MACHINE_STATE])):
        print(f"\n{change}")
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_addoption(parser):
    parser.addoption("--progress-file", help="keep the count of finished tests here, for tools/test.py")
    parser.addoption("--selection-file", help="write the number of deferred tests and the files with timed or serial tests here, for tools/test.py")


def pytest_configure(config):
    config.stash[STDERR] = os.dup(2)
    config.pluginmanager.register(prerequisites)


def allow(config, seconds):
    """After so long this process tells where each of its threads is, and ends. That needs nothing of the interpreter, whose lock may be
    what is waited for."""
    faulthandler.dump_traceback_later(float(os.environ.get("EA_TEST_HANGS_S", seconds)), exit=True, file=config.stash[STDERR])


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item):
    allow(item.config, THOROUGH_HANGS_S if item.get_closest_marker("thorough") else HANGS_S)
    yield
    faulthandler.cancel_dump_traceback_later()


pytest_runtest_setup = pytest_runtest_teardown = pytest_runtest_call


def pytest_unconfigure(config):
    if not hasattr(config, "workerinput"):  # a worker waits for the others, and is ended with them
        allow(config, HANGS_S)  # Python waits for the threads that a failed test has left; pytest removes the files of earlier runs


@pytest.fixture(scope="session", autouse=True)
def no_fork():
    """Once a process has used grpcio 1.51, one fork() of some thousand hangs or aborts in its handlers, whatever GRPC_ENABLE_FORK_SUPPORT says.
    subprocess calls vfork(), which runs none, unless it is given one of these options."""
    start = subprocess.Popen.__init__

    def checked(self, *args, **options):
        forking = {"preexec_fn", "user", "group", "extra_groups"} & set(options)
        assert not forking, f"{forking} needs fork(), which may hang beside grpcio: let setsid, setpriv or prlimit start the command"
        start(self, *args, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(subprocess.Popen, "__init__", checked)
        yield


@pytest.fixture(scope="session", autouse=True)
def no_deadlock_detection():
    """Turns off Abseil's deadlock detector, which is active in Debian's grpcio but not in PyPI's.

    On Debian 13, its allocations can set errno between gRPC's connect() and the check of its result. The call then fails with
    UNAVAILABLE and "Invalid argument". Later versions of gRPC save errno: https://github.com/grpc/grpc/pull/35064
    """
    if extension := sys.modules.get("grpc._cython.cygrpc"):
        library = ctypes.CDLL(extension.__file__)
        for namespace in "debian3", "debian7":  # Debian 12 and 13
            if set_mode := getattr(library, f"_ZN4absl7{namespace}29SetMutexDeadlockDetectionModeENS0_15OnDeadlockCycleE", None):
                set_mode(0)  # absl::OnDeadlockCycle::kIgnore


def is_release_only(path):
    return path.stem in ONCE or path.is_relative_to(HERE / "clients")  # these test the libraries, not the agent


def pytest_ignore_collect(collection_path):
    name = collection_path.stem
    if VARIANT in ("asan", "tsan") and is_release_only(collection_path):
        return True
    if collection_path.is_file() and name.startswith("test_"):
        return (VARIANT == "tsan" and name not in THREADS) or None
    return None


def is_thorough(item):
    return bool(item.get_closest_marker("thorough")) and not (VARIANT == "asan" and item.get_closest_marker("sanitized"))


def is_repetition(item: pytest.Item) -> bool:
    mark = item.get_closest_marker("repetition")
    return mark is not None and not ("quick" in mark.kwargs and mark.kwargs["quick"] in item.name.partition("[")[2])


def needs_earlier_release(item: pytest.Item) -> bool:
    return is_thorough(item) and not vars(item.module).keys().isdisjoint({"released", "previous"})


def is_in_sample(item: pytest.Item) -> bool:
    """Besides SAMPLE: the cases for the previous release, and the quick tests that need Go, Java or a Git checkout."""
    parameters = {value for value in item.callspec.params.values() if isinstance(value, str)} if hasattr(item, "callspec") else set()
    previous = sys.modules.get("harness.previous")
    if item.path.stem in SAMPLE or (previous and parameters & set(previous.SAMPLE)):
        return True
    return is_selected(item, "quick") and (item.path.stem == "test_version" or bool(parameters & {"go", "java"}))


def is_selected(item, part):
    """CI runs the quick tests in a minimal root, which skips those that need Go, Java or privileges. "rest" and ASan make up for that."""
    if part == "sample":
        return is_in_sample(item)
    if part == "quick":
        return not is_thorough(item) and not (VARIANT == "release" and is_repetition(item))
    return is_thorough(item) or is_release_only(item.path)


@pytest.hookimpl(tryfirst=True)  # before -m and -k remove tests
def pytest_collection_modifyitems(config, items):
    part, collected = os.environ.get("EA_TEST_PART"), len(items)
    if part:
        config.hook.pytest_deselected(items=[item for item in items if not is_selected(item, part)])
        items[:] = [item for item in items if is_selected(item, part)]
    # The longest units of work start first. Meanwhile, tools/test.py builds the previous release.
    items.sort(key=lambda item: (needs_earlier_release(item), not item.get_closest_marker("xdist_group")))
    file = config.getoption("selection_file")
    if file and os.environ.get("PYTEST_XDIST_WORKER", "gw0") == "gw0":
        files = {mark: sorted({str(item.path) for item in items if item.get_closest_marker(mark)}) for mark in ("timed", "serial")}
        pathlib.Path(file).write_text(json.dumps({"deferred": collected - len(items), "files": files}))


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """Keeps the garbage collector from traversing thousands of collected tests, during their collection and afterward."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def pytest_runtest_logstart() -> None:
    if programs := sys.modules.get("harness.program"):
        programs.forget_earlier_tests()


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef, request):
    """Records the programs of a shared fixture, which keep running during tests that do not use it."""
    programs = sys.modules.get("harness.program")
    before = set(programs.logs) if programs else set()
    yield
    if programs and request.scope != "function":
        for output in set(programs.logs) - before:
            programs.fixture_of.setdefault(output, fixturedef.argname)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and (programs := sys.modules.get("harness.program")):
        # Unlike the item, its request also lists the results of getfixturevalue(). Any shared fixture can fail in a test's teardown.
        report.sections.extend(programs.log_tails(None if report.when == "teardown" else item._request.fixturenames))


def pytest_terminal_summary(terminalreporter, config) -> None:
    """Prints the command that repeats each failed test."""
    variables = {"EA_TEST_SEED": "1", **os.environ}
    assignments = [f"{name}={shlex.quote(value)}" for name, value in sorted(variables.items())
                   if (name.startswith("EA_TEST_") and name != "EA_TEST_PART") or (name.endswith("SAN_OPTIONS") and VARIANT != "release")]
    for test in sorted({report.nodeid for outcome in ("failed", "error") for report in terminalreporter.stats.get(outcome, [])}):
        file, separator, name = re.sub(r"@[^\[\]]*$", "", test).partition("::")  # xdist appends the group
        command = [sys.executable, "-m", "pytest", os.path.relpath(config.rootpath / file, config.invocation_params.dir) + separator + name]
        terminalreporter.write_line(f"To repeat: {' '.join(assignments)} {shlex.join(command)}")


def pytest_assertrepr_compare(op, left, right):
    """Prints every finding of a history checker, which pytest would truncate."""
    if op == "==" and right == [] and isinstance(left, list):
        return [f"{len(left)} where none should be", *(f"found: {one}" for one in left[:100])]
    return None
