"""libelection as `make install` leaves it: found by pkg-config, linked every way, used from C, C++ and Python."""
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

from harness.agent import BUILD, SLOW, wait_for
from harness.previous import SAMPLE, install_release, released_file
from harness.terminal import Terminal
from harness.version import VERSION
from test_tour import ROOT

pytestmark = pytest.mark.thorough

HEADER = ROOT / "include/election.h"


class Tree:
    """What was installed below a directory of the test's own."""

    def __init__(self, directory):
        subprocess.run(["meson", "install", "-C", BUILD, "--no-rebuild", "--quiet", "--destdir", directory], check=True, capture_output=True)
        self.directory = directory
        (self.pc,) = directory.rglob("election.pc")
        prefix = re.search(r"^prefix=(.*)$", self.pc.read_text(), re.M)[1]
        self.prefix = directory / prefix.lstrip("/")
        self.libraries = self.pc.parents[1]

    def flags(self, *options):
        """A staged tree is not where its .pc file says, which pkg-config is told as a packager tells it."""
        env = {**os.environ, "PKG_CONFIG_PATH": str(self.pc.parent)}
        return subprocess.run(["pkg-config", f"--define-variable=prefix={self.prefix}", *options, "election"], env=env, check=True,
                              capture_output=True, text=True).stdout.split()

    def build(self, compiler, source, program, *flags):
        subprocess.run([*compiler, "-Wall", "-Wextra", "-Wno-unused-parameter", "-Wshadow", "-Werror", source, "-o", program, *flags], check=True)
        return program


@pytest.fixture(scope="module")
def tree(tmp_path_factory):
    return Tree(tmp_path_factory.mktemp("installed"))


@pytest.fixture
def leads():
    """Runs a program that is elected, and ends it as its reader would."""
    made = []

    def run(*command, **env):
        terminal = Terminal(*command, **env)
        made.append(terminal)
        terminal.says(r"leading with token \d{16}")
        assert terminal.ctrl_c() == 0
        assert "stopped leading\n" in terminal.output
        return terminal

    yield run
    for terminal in made:
        terminal.end()


def needs(program):
    """The shared libraries that it loads by itself."""
    told = subprocess.run(["readelf", "-d", program], capture_output=True, text=True, check=True).stdout
    return re.findall(r"\(NEEDED\).*\[(.*)\]", told)


def test_the_library_is_where_linker_and_loader_look(tree):
    multiarch = subprocess.run(["cc", "-print-multiarch"], capture_output=True, text=True).stdout.strip()
    assert str(tree.libraries.relative_to(tree.prefix)) == (f"lib/{multiarch}" if multiarch else "lib64")


def test_the_unit_of_systemd_starts_the_installed_program(tree):
    unit = (tree.prefix / "lib/systemd/system/election-agent.service").read_text()
    program = re.search(r"^ExecStart=(/\S+)$", unit, re.M)[1]
    assert (tree.directory / program.lstrip("/")).exists()


def test_the_installed_documents_link_only_to_what_is_installed(tree):
    documents = list((tree.prefix / "share/doc/election-agent").rglob("*.md"))
    assert len(documents) > 10
    broken = {f"{document.name}: {target}" for document in documents for target in re.findall(r"\]\(([^)#\s]+)", document.read_text())
              if "://" not in target and not (document.parent / target).exists()}
    assert broken == set()


@pytest.mark.skipif(not shutil.which("cmake"), reason="CMake is not installed")
def test_cmake_finds_the_library_as_the_document_says(tree, tmp_path):
    lines = re.search(r"```cmake\n(.*?)```", (ROOT / "docs/clients/c.md").read_text(), re.S)[1]
    (tmp_path / "CMakeLists.txt").write_text("cmake_minimum_required(VERSION 4.4)\nproject(user C)\nadd_executable(minimal minimal.c)\n" + lines)
    shutil.copy(ROOT / "examples/c/minimal.c", tmp_path)
    # The tree is staged: it is not where its files say.
    (config,) = tree.directory.rglob("electionConfig.cmake")
    shutil.copytree(config.parent, tmp_path / "cmake")
    prefix = "/" + str(tree.prefix.relative_to(tree.directory))
    (tmp_path / "cmake" / config.name).write_text(config.read_text().replace(f'"{prefix}/', f'"{tree.prefix}/'))
    subprocess.run(["cmake", "-B", tmp_path / "build", f"-Delection_DIR={tmp_path}/cmake", tmp_path], check=True, capture_output=True)
    subprocess.run(["cmake", "--build", tmp_path / "build"], check=True, capture_output=True)
    assert "libelection.so.0" in needs(tmp_path / "build/minimal")


@pytest.mark.skipif(not shutil.which("cmake"), reason="CMake is not installed")
@pytest.mark.parametrize("wanted, found", [("0.1", True), ("0.1.0", True), (f"{VERSION} EXACT", True), ("99", False)])
def test_cmake_accepts_a_request_for_this_or_an_earlier_version(tree, tmp_path, wanted, found):
    (config,) = tree.directory.rglob("electionConfig.cmake")
    (tmp_path / "CMakeLists.txt").write_text(f"cmake_minimum_required(VERSION 4.4)\nproject(user NONE)\nfind_package(election {wanted} REQUIRED)\n")
    result = subprocess.run(["cmake", "-B", tmp_path / "build", f"-Delection_DIR={config.parent}", tmp_path], capture_output=True, text=True)
    assert (result.returncode == 0) == found, result.stderr


def test_pkg_config_accepts_a_request_for_an_earlier_version(tree):
    assert tree.flags("--modversion") == [VERSION]
    assert "-lelection" in tree.flags("--libs", "election >= 0.1.0")


@pytest.mark.parametrize("commit", SAMPLE)
def test_a_program_that_was_built_for_a_release_runs_with_this_library(tree, redis, tmp_path, commit):
    """The stub has the soname and the symbol versions of that release, so the program is the one that its library would have linked."""
    for path in ("include/election.h", "examples/c/minimal.c", "src/client/election.map"):
        (tmp_path / pathlib.Path(path).name).write_text(released_file(commit, path))
    functions = re.findall(r"(election_\w+);", (tmp_path / "election.map").read_text())
    (tmp_path / "stub.c").write_text("".join(f"void {name}(void) {{}}\n" for name in functions))
    subprocess.run(["cc", "-shared", "stub.c", "-o", "stub.so", "-Wl,-soname,libelection.so.0,--version-script=election.map"], cwd=tmp_path, check=True)
    subprocess.run(["cc", "-I.", "minimal.c", "stub.so", "-o", "program", "-Wl,-z,now"], cwd=tmp_path, check=True)
    tree.build(["cc"], tmp_path / "minimal.c", tmp_path / "rebuilt", *tree.flags("--cflags", "--libs"))
    terminal = Terminal(tmp_path / "program", "a", redis.url, LD_LIBRARY_PATH=str(tree.libraries))
    try:
        terminal.says(r"leading with token \d{16}")
        assert terminal.ctrl_c() == 0
    finally:
        terminal.end()


@pytest.mark.parametrize("commit", SAMPLE)
def test_a_program_loads_this_library_after_an_installation_over_a_release(tmp_path, commit):
    """The release's file stays in place, and ldconfig links the soname to the file with the highest version."""
    version = re.search(r"^## ([\d.]+)", released_file(commit, "CHANGELOG.md"), re.M)[1]
    root = tmp_path / "root"
    install_release(commit, root)
    (library,) = root.rglob("libelection.so")
    (root / "etc").mkdir(exist_ok=True)
    (root / "etc/ld.so.conf").write_text(f"/{library.parent.relative_to(root)}\n")
    (tmp_path / "version.c").write_text("#include <election.h>\n#include <stdio.h>\nint main(void) { puts(election_version()); }\n")
    subprocess.run(["cc", "-I", root / "usr/local/include", "version.c", library, "-o", "version"], cwd=tmp_path, check=True, timeout=120)

    def loaded_version():
        subprocess.run(["ldconfig", "-r", root], check=True, timeout=120)
        return subprocess.check_output([tmp_path / "version"], env={"LD_LIBRARY_PATH": str(library.parent)}, text=True, timeout=120).strip()

    assert loaded_version() == version
    Tree(root)
    assert loaded_version() == VERSION

    for file in library.parent.glob("libelection.so.0.*"):  # the rollback of docs/operations/upgrade.md
        file.unlink()
    install_release(commit, root)
    assert loaded_version() == version


def test_a_program_is_linked_to_the_shared_library(tree, redis, leads, tmp_path):
    program = tree.build(["cc"], ROOT / "examples/c/minimal.c", tmp_path / "program", *tree.flags("--cflags", "--libs"))
    assert "libelection.so.0" in needs(program)
    leads(program, "a", redis.url, LD_LIBRARY_PATH=str(tree.libraries))


def test_a_program_takes_the_library_with_it(tree, redis, leads, tmp_path):
    """The second way of docs/clients/c.md: libelection.a, and the other libraries as they come."""
    flags = [flag.replace("-lelection", "-l:libelection.a") for flag in tree.flags("--cflags", "--static", "--libs")]
    program = tree.build(["cc"], ROOT / "examples/c/minimal.c", tmp_path / "program", *flags)
    assert not [name for name in needs(program) if "election" in name]
    leads(program, "a", redis.url)


def test_a_program_is_linked_statically_altogether(tree, redis, leads, tmp_path):
    """The third: nothing is loaded at run time. The C library says that names of hosts want its own shared libraries, which is all it says."""
    program = tree.build(["cc", "-static"], ROOT / "examples/c/minimal.c", tmp_path / "program", *tree.flags("--cflags", "--static", "--libs"))
    assert needs(program) == []
    leads(program, "a", redis.url)


def test_the_document_says_how_to_link(tree):
    document = (ROOT / "docs/clients/c.md").read_text()
    for command in ("cc minimal.c -o minimal $(pkg-config --cflags --libs election)",
                    "cc minimal.c -o minimal \\\n"
                    "    $(pkg-config --cflags --static --libs election | sed s/-lelection/-l:libelection.a/)",
                    "cc -static minimal.c -o minimal $(pkg-config --cflags --static --libs election)"):
        assert f"\n{command}\n" in document


@pytest.mark.parametrize("compiler", ["g++", "clang++-22"])
def test_the_cplusplus_example_runs(tree, redis, leads, tmp_path, compiler):
    program = tree.build([compiler, "-std=c++2b", "-Wpedantic", "-Wconversion"], ROOT / "examples/c++/leader.cpp", tmp_path / "program",
                         *tree.flags("--cflags", "--libs"))
    env = {"LD_LIBRARY_PATH": str(tree.libraries)}
    leads(program, "a", redis.url, **env)
    wrong = subprocess.run([program, "a", "http://x"], capture_output=True, text=True, timeout=10 * SLOW, env={**os.environ, **env})
    assert wrong.returncode == 1 and "redis" in wrong.stderr


@pytest.fixture
def fenced_postgres(tree, tmp_path):
    source = ROOT / "examples/c/fenced_postgres.c"
    return tree.build(["cc", "-Wconversion"], source, tmp_path / "fenced", *tree.flags("--cflags", "--libs"),
                      *subprocess.run(["pkg-config", "--cflags", "--libs", "libpq"], check=True, capture_output=True, text=True).stdout.split())


def test_the_postgres_example_steps_down_when_there_is_no_database(tree, redis, fenced_postgres, tmp_path):
    terminal = Terminal(fenced_postgres, "a", f"host={tmp_path}", redis.url, LD_LIBRARY_PATH=str(tree.libraries))
    try:
        first = terminal.says(r".*No such file or directory")
        terminal.says(r".*No such file or directory", first.end())  # it stood again
        assert terminal.ctrl_c() == 0
    finally:
        terminal.end()


class Postgres:
    """A server that its test owns; it refuses to run as root."""

    def __init__(self, programs):
        self.programs = programs
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="election-postgres-"))
        self.user = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] if os.getuid() == 0 else []
        if self.user:
            shutil.chown(self.directory, "nobody", "nogroup")
        self.run("initdb", "-D", self.directory / "data", "-A", "trust", "-U", "test", "--no-sync")
        self.process = subprocess.Popen([*self.user, programs / "postgres", "-D", self.directory / "data", "-c", "listen_addresses=", "-c", "fsync=off",
                                         "-c", f"unix_socket_directories={self.directory}"], stderr=subprocess.DEVNULL, cwd="/")

    @property
    def connection(self):
        return f"host={self.directory} user=test dbname=postgres"

    def run(self, program, *arguments):
        return subprocess.run([*self.user, self.programs / program, *arguments], check=True, capture_output=True, text=True, cwd="/").stdout

    def sql(self, statement):
        return self.run("psql", self.connection, "-Atqc", statement).strip()

    def answers(self):
        return subprocess.run([self.programs / "pg_isready", "-q", "-h", self.directory]).returncode == 0

    def stop(self):
        self.process.terminate()
        self.process.wait(20)
        shutil.rmtree(self.directory)


# The tests need no PostgreSQL; where it is installed, they use it.
SERVERS = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"))[-1:]


@pytest.mark.skipif(not SERVERS, reason="PostgreSQL is not installed")
def test_a_row_of_postgres_refuses_a_former_leader(tree, redis, fenced_postgres):
    database = Postgres(SERVERS[0].parent)
    nodes = []
    try:
        wait_for(database.answers, "the database")
        head = (ROOT / "examples/c/fenced_postgres.c").read_text().split("*/")[0]
        database.sql(" ".join(re.findall(r"^ \*     ((?:CREATE|INSERT) .*;)$", head, re.M)))
        nodes = [Terminal(fenced_postgres, name, database.connection, redis.url, LD_LIBRARY_PATH=str(tree.libraries)) for name in ("a", "b")]
        wait_for(lambda: any(" leads with token " in node.output for node in nodes), "a leader")
        leader = next(node for node in nodes if " leads with token " in node.output)
        token = int(leader.says(r"(?:a|b) leads with token (\d+)")[1])
        wait_for(lambda: database.sql("SELECT token FROM shard") == str(token), "its write")
        database.sql(f"UPDATE shard SET token = {token + 10**12}, value = 'later'")
        assert int(leader.says(r"token (\d+): rejected, a newer leader has written")[1]) == token
        assert database.sql("SELECT value FROM shard") == "later"
        assert all(node.ctrl_c() == 0 for node in nodes)
    finally:
        for node in nodes:
            node.end()
        database.stop()


def test_the_python_example_runs_and_is_short(tree, redis, leads):
    example = ROOT / "examples/python/elected.py"
    assert len([line for line in example.read_text().splitlines() if line.strip()]) <= 50
    env = {"LD_LIBRARY_PATH": str(tree.libraries)}
    leads(example, "a", redis.url, **env)
    wrong = subprocess.run([example, "a", "http://x"], capture_output=True, text=True, timeout=10 * SLOW, env={**os.environ, **env})
    assert wrong.returncode == 1 and "redis" in wrong.stderr


def test_the_documents_settings_exist():
    """test_manuals.py checks that the man page has every setting."""
    fields = re.search(r"\nstruct election_config \{\n(.*?)\n\};", HEADER.read_text(), re.S)[1]
    names = set(re.findall(r"(?:\(\*(\w+)\)\(|(\w+);)", re.sub(r"/\*.*?\*/", "", fields, flags=re.S)))
    document = (ROOT / "docs/clients/c.md").read_text()
    listed = set(re.findall(r"`(\w+)`", "".join(re.findall(r"^\| (`[^|]*)", document, re.M))))
    assert len(listed) > 10
    assert listed <= {name for pair in names for name in pair}


def test_the_python_example_has_the_fields_of_the_header(tmp_path):
    """In its order, at its places: whoever adds a field to the header is told here."""
    source = (ROOT / "examples/python/elected.py").read_text()
    fields = re.search(r"\nclass Config.*?\n\n\n", source, re.S)[0]
    space = {}
    exec("import ctypes as c\nSTART = c.CFUNCTYPE(c.c_int, c.c_void_p, c.c_void_p)\n" + fields, space)
    config = space["Config"]
    names = [name for name, _ in config._fields_]
    program = tmp_path / "program.c"
    program.write_text("#include <election.h>\n#include <stdio.h>\nint main(void)\n{\n" + "".join(
        f'    printf("%zu %zu\\n", offsetof(struct election_config, {name}), sizeof(((struct election_config *)0)->{name}));\n' for name in names) +
        '    printf("%zu\\n", sizeof(struct election_config));\n    return 0;\n}\n')
    subprocess.run(["cc", "-I", HEADER.parent, program, "-o", tmp_path / "program"], check=True)
    told = subprocess.run([tmp_path / "program"], capture_output=True, text=True, check=True).stdout.splitlines()
    assert told == [*(f"{getattr(config, name).offset} {getattr(config, name).size}" for name in names), str(space["c"].sizeof(config))]
