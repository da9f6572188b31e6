"""tools/deps.sh on simulated machines: what it installs, what it reports, and what it leaves behind."""
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
UTILITIES = "bash cat chmod cmp comm cp dirname echo find flock grep ln mkdir mv rm sed sort tail xargs".split()
PYTHON = """case $2 in
    "") echo Python 3.15.1 ;;
    venv) mkdir -p "$3/bin" && cp "$0" "$3/bin" ;;
    pip) echo installed >>pip-calls; [ ! -e offline ] || { echo "No matching distribution"; exit 1; } ;;
esac"""
OLD_CC = '[ "$1" != -dumpversion ] || exec echo 15; ! grep -q __GNUC__'
RUNTIMES = {"python3": PYTHON, "node": "echo v26.0.0", "go": "echo go version go1.27.2 linux/amd64", "javac": "echo javac 25.0.3",
            "mvn": "echo 'Apache Maven 3.10.3 (4234abd)'", "cmake": "echo cmake version 4.4.4"}


class Machine:
    """Every requirement is met until a test replaces a program. The file `absent` lists the packages that are not installed."""

    def __init__(self, home):
        self.home = home
        for directory in ("tools", "tests", "bin", "usr/sbin", "etc/systemd/system/multi-user.target.wants"):
            (home / directory).mkdir(parents=True)
        for script in ("deps.sh", "check_requirements.sh", "check_runtimes.sh", "compiler.sh", "python_packages.sh", "apt_install.sh"):
            shutil.copy(ROOT / "tools" / script, home / "tools")
        shutil.copy(ROOT / ".python-version", home)
        (home / "tests/requirements.txt").write_text("pytest==1\n")
        for copy in home / "tools/deps.sh", home / "tools/check_requirements.sh":  # hides this machine's servers and llhttp
            copy.write_text(re.sub("/usr/(?=sbin|lib|share)", "./usr/", copy.read_text()))
        for name in UTILITIES:
            (home / "bin" / name).symlink_to(shutil.which(name))
        for name in ("cc", "ninja", "pkg-config", "protoc", "protoc-gen-c", "npm"):
            self.program(name, "")
        for name, script in RUNTIMES.items():
            self.program(name, script)
        self.program("meson", "echo 1.10.0")
        self.program("id", "echo 0")
        self.program("apt-get", 'echo "apt-get $*" >>calls')
        self.program("apt-cache", "echo '  Candidate: 1:99.0-1'")
        self.program("dpkg-query", '[ $# = 4 ] && ! grep -qsx "$4" absent && echo install ok installed; exit 0')

    def program(self, name, script):
        (self.home / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.home / "bin" / name).chmod(0o755)

    def lack(self, *packages):
        (self.home / "absent").write_text("".join(f"{package}\n" for package in packages))

    def run(self, script, *arguments, **variables):
        return subprocess.run([self.home / "tools" / script, *arguments], cwd=self.home, capture_output=True, text=True, timeout=120,
                              env={"PATH": self.home / "bin", "EA_TEST_SYSTEM_ROOT": self.home, **variables})

    def installed(self):
        calls = self.home / "calls"
        return calls.read_text().partition("--no-remove")[2].split() if calls.exists() else []


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_without_apt_everything_that_is_missing_or_too_old_is_listed(machine):
    (machine.home / "bin/apt-get").unlink()
    result = machine.run("deps.sh", "build")
    assert (result.returncode, result.stderr) == (0, "")
    (machine.home / "bin/ninja").unlink()
    machine.program("meson", "echo 0.61.2")
    machine.program("pkg-config", '[ "$2" != libuv ]')
    result = machine.run("deps.sh", "build")
    assert result.returncode == 1
    assert result.stderr.splitlines()[1:-2] == ["    meson >= 1.0.0 (found 0.61.2)", "    ninja (program)", "    libuv >= 1.44 (development files)"]


def test_only_what_the_target_lacks_is_installed(machine):
    machine.lack("libcmocka-dev", "nginx-light", "clang-22")
    machine.program("pkg-config", '[ "$2" != libuv ] || grep -qs libuv1-dev calls')
    machine.program("nginx", "")  # another build of it
    for sets, expected in (["build"], ["libuv1-dev"]), (["build", "test"], ["libuv1-dev", "libcmocka-dev"]):
        (machine.home / "calls").unlink(missing_ok=True)
        result = machine.run("deps.sh", *sets)
        assert (result.returncode, machine.installed()) == (0, expected), result.stderr


@pytest.mark.parametrize("programs, variable, expected", [
    ({"cc": "", "clang-22": ""}, "", "cc"), ({"cc": OLD_CC, "gcc-16": "", "clang-22": ""}, "", "gcc-16"), ({"cc": OLD_CC, "clang": ""}, "", "clang"),
    ({"cc": OLD_CC, "clang": OLD_CC}, "", "clang-22"), ({"cc": ""}, "ccache gcc", "ccache gcc")])
def test_the_first_recent_compiler_is_selected(machine, programs, variable, expected):
    for name, script in programs.items():
        machine.program(name, script)
    assert machine.run("compiler.sh", CC=variable).stdout == f"{expected}\n"


def test_clang_is_installed_if_cc_is_too_old(machine):
    machine.program("cc", OLD_CC)
    machine.program("apt-get", 'echo "apt-get $*" >>calls; case $* in *clang-22*) ln -s ninja bin/clang-22 ;; esac')
    result = machine.run("deps.sh", "build")
    assert (result.returncode, machine.installed()) == (0, ["clang-22"]), result.stderr


def test_a_system_without_a_recent_compiler_is_told_where_to_get_one(machine):
    machine.program("cc", OLD_CC)
    machine.program("apt-cache", '[ "$2" = clang-22 ] || echo "  Candidate: 99"')
    result = machine.run("deps.sh", "build")
    assert (result.returncode, machine.installed()) == (1, [])
    assert "GCC 16 or clang 22 is required" in result.stderr and "bookworm-security" in result.stderr


def test_a_missing_compiler_in_cc_is_not_replaced(machine):
    result = machine.run("deps.sh", "build", CC="gcc-17")
    assert (result.returncode, machine.installed()) == (1, []) and '"gcc-17"; unset CC' in result.stderr


@pytest.mark.parametrize("sets, program, script, finding", [
    ("build", "python3", "echo Python 3.11.2", None), ("build", "node", None, None), ("build test", "go", None, None), ("build test", "javac", None, None),
    ("build test", "python3", "echo Python 3.9.2", "python3: Python 3.15 or later is required, found 3.9.2"),
    ("build test", "python3", "echo 'pyenv: version 3.15 is not installed' >&2; exit 1", "python3: Python 3.15 or later is required, found none"),
    ("build test", "node", "echo v18.19.0", "node: Node.js 26 or later is required, found 18.19.0"),
    ("build test all", "node", None, "node: Node.js 26 or later is required, found none"),
    ("build test all", "cmake", "echo cmake version 3.25.1", "cmake: CMake 4.4 or later is required, found 3.25.1"),
    ("build lint", "go", "echo go version go1.19.8 linux/amd64", "go: Go 1.27 or later is required, found 1.19.8"),
    ("clients", "javac", "echo javac 17.0.9", "javac: JDK 25 or later is required, found 17.0.9"),
    ("frameworks", "mvn", "echo Apache Maven 3.9.11", "mvn: Maven 3.10 or later is required, found 3.9.11")])
def test_a_runtime_that_the_target_lacks_is_reported_before_anything_is_installed(machine, sets, program, script, finding):
    machine.lack("curl", "git")
    machine.program(program, script)
    if script is None:
        (machine.home / "bin" / program).unlink()
    result = machine.run("deps.sh", *sets.split())
    assert (result.returncode, result.stderr.splitlines()[1:-1]) == ((1, [f"    {finding}"]) if finding else (0, []))
    assert bool(machine.installed()) == (finding is None)


def test_python_packages_are_installed_again_only_after_a_failure_or_a_change(machine):
    def install():
        result = machine.run("deps.sh", "test")
        return result.returncode, (machine.home / "pip-calls").read_text().count("\n"), "No matching distribution" in result.stderr

    (machine.home / "offline").touch()
    assert install() == (1, 1, True)
    (machine.home / "offline").unlink()
    assert install() == install() == (0, 2, False)
    (machine.home / "tests/requirements.txt").write_text("pytest==2\n")
    assert install() == (0, 3, False)
    machine.home = machine.home.rename(machine.home.with_name(f"{machine.home.name} moved"))
    assert install() == (0, 4, False)


@pytest.mark.parametrize("outdated, version, status", [(".deps/venv/bin/python3", 2, 0), ("bin/python3", 2, 1), ("bin/python3", 1, 0)])
def test_the_python_that_the_tests_would_use_is_checked(machine, outdated, version, status):
    assert machine.run("deps.sh", "test").returncode == 0
    (machine.home / outdated).write_text(f"#!/bin/sh\n{PYTHON.replace('3.15.1', '3.14.8')}\n")
    (machine.home / "tests/requirements.txt").write_text(f"pytest=={version}\n")
    assert machine.run("deps.sh", "test", PATH=f"{machine.home}/.deps/venv/bin:{machine.home}/bin").returncode == status
    assert "3.15.1" in (machine.home / ".deps/venv/bin/python3").read_text()


def test_a_system_that_is_too_old_learns_what_it_lacks_before_anything_is_installed(machine):
    machine.program("pkg-config", "exit 1")
    machine.program("apt-cache", 'case $2 in libuv1-dev) v=1.43.0-1 ;; libcurl4-*) v=1:7.81.0-1 ;; *) v=99 ;; esac; echo "  Candidate: $v"')
    result = machine.run("deps.sh", "build")
    assert (result.returncode, machine.installed()) == (1, [])
    assert result.stderr.splitlines()[1:-2] == ["    libcurl4-openssl-dev 7.87 or later is required, but this system offers 7.81.0-1",
                                                "    libuv1-dev 1.44 or later is required, but this system offers 1.43.0-1"]


def test_without_root_the_missing_packages_are_listed_and_only_those_of_the_build_stop_it(machine):
    machine.program("id", "echo 1000")
    machine.program("sudo", "exit 1")
    machine.lack("haproxy", "pgbouncer")
    result = machine.run("deps.sh", "build", "test")
    assert result.returncode == 0 and "apt_install.sh haproxy pgbouncer\n" in result.stderr and "skipped" in result.stderr
    (machine.home / "bin/ninja").unlink()
    result = machine.run("deps.sh", "build", "test")
    assert result.returncode == 1 and "apt_install.sh ninja-build haproxy pgbouncer\n" in result.stderr
    assert machine.installed() == []


@pytest.mark.parametrize("status", [0, 100])
def test_a_new_server_is_neither_started_nor_enabled_and_an_existing_one_is_left_alone(machine, status):
    wants, policy = machine.home / "etc/systemd/system/multi-user.target.wants", machine.home / "usr/sbin/policy-rc.d"
    cluster = machine.home / "etc/postgresql/15/main/start.conf"
    cluster.parent.mkdir(parents=True)
    for name in ("nginx", "postgresql"):
        (wants / f"{name}.service").symlink_to(f"/lib/systemd/system/{name}.service")
    policy.write_text("#!/bin/sh\nexit 0\n")
    policy.chmod(0o755)
    (machine.home / "packages").write_text("installed nginx\ninstalled postgresql-common\nconfig-files haproxy\n")
    machine.program("dpkg-query", 'if [ "$1" = -L ]; then printf "/etc/init.d/$2\\n/lib/systemd/system/$2.service\\n"; else cat packages; fi')
    machine.program("update-rc.d", 'echo "$*" >>calls')
    machine.program("apt-get", f"""
        printf 'installed haproxy\\ninstalled postgresql-15\\n' >>packages
        ln -s /lib/systemd/system/haproxy.service {wants}
        echo auto >{cluster}
        {policy} haproxy start && echo started >>calls
        exit {status}""")
    assert machine.run("apt_install.sh", "haproxy", "postgresql").returncode == status
    assert sorted(link.name for link in wants.iterdir()) == ["nginx.service", "postgresql.service"]
    assert (machine.home / "calls").read_text() == "haproxy disable\npostgresql-15 disable\n"
    assert cluster.read_text() == "manual\n"
    assert [(path.name, path.read_text()) for path in policy.parent.iterdir()] == [("policy-rc.d", "#!/bin/sh\nexit 0\n")]


def test_an_installation_that_was_killed_does_not_block_services_after_the_next_one(machine):
    machine.program("apt-get", "kill -KILL $PPID")
    assert machine.run("apt_install.sh", "haproxy").returncode == -signal.SIGKILL
    machine.program("apt-get", "")
    assert machine.run("apt_install.sh", "haproxy").returncode == 0
    assert list((machine.home / "usr/sbin").iterdir()) == []


def test_a_requirement_that_the_installation_did_not_meet_is_reported(machine):
    machine.program("meson", "echo 0.61.2")  # comes before the package's in PATH
    result = machine.run("deps.sh", "build")
    assert (result.returncode, machine.installed()) == (1, ["meson"]) and "meson >= 1.0.0" in result.stderr


def test_where_npm_cannot_install_only_the_javascript_tests_are_skipped(machine):
    (machine.home / "tests/integration/js").mkdir(parents=True)
    (machine.home / "tests/integration/js/package-lock.json").write_text("{}")
    machine.program("npm", "echo 'npm ERR! code SELF_SIGNED_CERT_IN_CHAIN' >&2; exit 1")
    result = machine.run("deps.sh", "build", "test")
    assert result.returncode == 0
    assert all(words in result.stderr for words in ("SELF_SIGNED_CERT_IN_CHAIN", "skipped", "NODE_EXTRA_CA_CERTS"))
