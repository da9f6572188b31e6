"""The next step that `make` prints on a system without apt, or on one that is too old. The package managers are mocks."""
import pathlib
import shlex

import pytest

from test_dependencies import OLD_CC, Machine

COMPOSE = "    docker compose -f deploy/compose.yaml up --build --wait"
FEDORA = ("gcc meson ninja-build pkgconf-pkg-config python3 protobuf-compiler protobuf-c-compiler glibc-devel hiredis-devel jansson-devel "
          "libcurl-devel libnghttp2-devel libpq-devel protobuf-c-devel openssl-devel libuv-devel xxhash-devel llhttp-devel lmdb-devel "
          "libyaml-devel zlib-devel")
ARCH = ("gcc meson ninja pkgconf python protobuf protobuf-c glibc hiredis jansson curl libnghttp2 postgresql-libs openssl libuv xxhash "
        "llhttp lmdb libyaml zlib")

# Each maps a program to its script, or to None if it is not installed.
NOTHING = dict.fromkeys(["cc", "meson", "ninja", "pkg-config", "python3", "protoc", "protoc-gen-c"])
TWO_MISSING = {"ninja": None, "pkg-config": '[ "$2" != libuv ]'}
OLD_LIBRARY = {"pkg-config": 'case $* in "--modversion libcurl") echo 7.76.1 ;; *libcurl) exit 1 ;; esac'}
OLD_GLIBC = {"getconf": "echo glibc 2.33", "apt-cache": "echo '  Candidate: 2.33-1'"}
USER = {"id": "echo 1000"}


def system(home: pathlib.Path, manager: str, programs: dict[str, str | None]) -> Machine:
    machine = Machine(home)
    (home / "bin/apt-get").rename(home / "bin" / manager)
    for name, script in {"getconf": "echo glibc 2.34", **programs}.items():
        if script is None:
            (home / "bin" / name).unlink()
        else:
            machine.program(name, script)
    return machine


@pytest.mark.parametrize("manager, programs, command", [
    ("dnf", NOTHING, f"dnf install {FEDORA}"),
    ("pacman", NOTHING, f"pacman -S --needed {ARCH}"),
    ("dnf", TWO_MISSING | USER, "sudo dnf install ninja-build libuv-devel"),
    ("pacman", TWO_MISSING | USER, "sudo pacman -S --needed ninja libuv"),
    ("zypper", TWO_MISSING, None),
], ids=["new Fedora", "new Arch", "Fedora user", "Arch user", "other"])
def test_one_command_installs_what_is_missing(tmp_path: pathlib.Path, manager: str, programs: dict[str, str | None], command: str | None) -> None:
    result = system(tmp_path, manager, programs).run("deps.sh", "build")
    lines = result.stderr.splitlines()
    assert (result.returncode, lines[-1]) == (1, COMPOSE) and "too old" not in result.stderr
    assert [line.strip() for line in lines if "dnf" in line or "pacman" in line] == ([command] if command else [])
    assert not (tmp_path / "calls").exists()


@pytest.mark.parametrize("manager, programs, finding", [
    ("dnf", OLD_LIBRARY, "libcurl >= 7.87 (found 7.76.1)"),
    ("dnf", NOTHING | OLD_GLIBC, "glibc >= 2.34 (found 2.33)"),
    ("dnf", {"cc": OLD_CC}, "GCC >= 16 or clang >= 22 (found 15)"),
    ("pacman", {"meson": "echo 0.63.3"}, "meson >= 1.0.0 (found 0.63.3)"),
    ("zypper", OLD_GLIBC, "glibc >= 2.34 (found 2.33)"),
    ("apt-get", OLD_GLIBC, "libc6-dev 2.34 or later is required, but this system offers 2.33-1"),
])
def test_a_system_that_is_too_old_is_offered_compose(tmp_path: pathlib.Path, manager: str, programs: dict[str, str | None], finding: str) -> None:
    machine = system(tmp_path, manager, programs)
    result = machine.run("deps.sh", "build")
    assert (result.returncode, result.stderr.splitlines()[-1], machine.installed()) == (1, COMPOSE, [])
    assert finding in result.stderr and "too old" in result.stderr and manager not in result.stderr


@pytest.mark.parametrize("manager", ["apt-get", "dnf", "pacman"])
def test_a_complete_system_gets_no_message(tmp_path: pathlib.Path, manager: str) -> None:
    result = system(tmp_path, manager, {}).run("deps.sh", "build")
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")


def test_the_command_for_root_quotes_its_path(tmp_path: pathlib.Path) -> None:
    home = tmp_path / "main (1)"
    result = system(home, "apt-get", {"ninja": None, **USER}).run("deps.sh", "build")
    assert shlex.split(result.stderr.splitlines()[1])[-2:] == [str(home / "tools/apt_install.sh"), "ninja-build"]
