"""The portability check of `make release`, and the versions of Debian packages. tests/release checks a finished release."""
import os
import pathlib
import platform
import re
import shutil
import subprocess

import pytest

from test_tour import ROOT


def run(*command, **options):
    return subprocess.run(command, capture_output=True, text=True, timeout=120, **options)


@pytest.mark.parametrize("body, options, finding", [
    ('puts("")', [], None),
    ('puts("")', ["-Wl,--no-as-needed", "-ljansson"], "it needs libjansson.so.4"),
    ("arc4random()", [], "it needs GLIBC_2.36 for arc4random"),
])
def test_portability_check(tmp_path, body, options, finding):
    if "arc4random" in body and tuple(map(int, platform.libc_ver()[1].split("."))) < (2, 36):
        pytest.skip("this glibc has no arc4random()")
    program = tmp_path / "program"
    source = f"#include <stdio.h>\n#include <stdlib.h>\nint main(void) {{ return (int){body}; }}\n"
    assert run("cc", "-x", "c", "-", "-o", program, *options, input=source).returncode == 0
    checked = run(ROOT / "tools/check_portable.sh", program)
    assert (checked.returncode, checked.stderr) == ((1, f"{program} is not portable: {finding}\n") if finding else (0, ""))


def test_portability_check_rejects_a_file_that_is_no_program():
    assert run(ROOT / "tools/check_portable.sh", ROOT / "LICENSE").returncode != 0


@pytest.mark.thorough
def test_release_package_sorts_between_the_commits_before_and_after_its_tag(tmp_path):
    checkout = tmp_path / "checkout"
    (checkout / "tools").mkdir(parents=True)
    for tool in ("deb.sh", "dist.sh"):
        shutil.copy(ROOT / "tools" / tool, checkout / "tools")
    shutil.copytree(ROOT / "deploy/debian", checkout / "deploy/debian")
    (checkout / "meson.build").write_text("project('p', 'c',\n  version: '3.4.5',\n)\n")
    builder = tmp_path / "dpkg-buildpackage"
    builder.write_text("#!/bin/sh\ntouch ../$(sed -n 's/.*(\\(.*\\)).*/\\1/p;q' debian/changelog).deb\n")
    builder.chmod(0o755)

    def git(*words, **env):
        assert run("git", "-C", checkout, "-c", "user.name=a", "-c", "user.email=a@b", *words, env={**os.environ, **env}).returncode == 0

    def commit(day):
        git("commit", "--allow-empty", "-m", "m", GIT_COMMITTER_DATE=f"2026-01-{day:02}T00:00:00Z")

    def version(*options):
        built = run(checkout / "tools/deb.sh", tmp_path / "deb", *options, env={**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"})
        assert built.returncode == 0, built.stderr
        return pathlib.Path(built.stdout.strip()).stem

    git("init")
    git("add", ".")
    versions = ["3.4.4+20260101000000-1"]
    for day in (1, 2):
        commit(day)
        versions.append(version())
    versions.append(version("--release"))
    assert versions[-1] == "3.4.5-1"
    git("tag", "v3.4.5")
    commit(3)
    versions.append(version())
    for older, newer in zip(versions, versions[1:]):
        assert run("dpkg", "--compare-versions", older, "lt", newer).returncode == 0, versions


@pytest.fixture
def project(tmp_path):
    """A repository that has only the release scripts and a version."""
    top = tmp_path / "a project"
    (top / "tools").mkdir(parents=True)
    for tool in ("dist.sh", "release.sh"):
        shutil.copy(ROOT / "tools" / tool, top / "tools")
    (top / "meson.build").write_text("  version: '3.4.5',\n")
    for words in (["init"], ["add", "."], ["commit", "-m", "m"]):
        assert run("git", "-C", top, "-c", "user.name=a", "-c", "user.email=a@b", *words).returncode == 0
    return top


def test_source_tarball_has_the_committed_version(project):
    (project / "meson.build").write_text("  version: '3.5.0',\n")
    assert run(project / "tools/dist.sh", "out").stdout == "out/election-agent-3.4.5.tar.gz\n"


@pytest.mark.parametrize("tool", ["dist.sh", "release.sh"])
def test_source_tarball_in_another_repository_is_not_packaged(project, tool):
    assert run("tar", "-xzf", run(project / "tools/dist.sh", "out").stdout.strip(), cwd=project).returncode == 0
    refused = run(project / "election-agent-3.4.5/tools" / tool, "out")
    assert refused.returncode == 1 and "use a Git checkout" in refused.stderr


def test_release_does_not_replace_other_files(project, tmp_path):
    kept = tmp_path / "downloads/notes"
    kept.parent.mkdir()
    kept.touch()
    refused = run(project / "tools/release.sh", kept.parent)
    assert kept.exists() and refused.returncode == 1 and "cannot replace" in refused.stderr


def test_commit_during_the_build_leaves_no_release(project):
    commit = "git -c user.name=a -c user.email=a@b commit --allow-empty -m m"
    for tool, body in {"archive.sh": commit, "bundle.sh": "", "deb.sh": 'mkdir "$1"; touch "$1/a.deb"', "clients.sh": 'mkdir "$1/go"'}.items():
        (project / "tools" / tool).write_text(f"#!/bin/sh\n{body}\n")
        (project / "tools" / tool).chmod(0o755)
    for name in ("LICENSE", "clients/typescript/package.json", "deploy/helm/election-agent/Chart.yaml"):
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).touch()
    assert run("sh", "-c", f"git add . && {commit}", cwd=project).returncode == 0
    refused = run(project / "tools/release.sh", "out")
    assert refused.returncode == 1 and "HEAD changed" in refused.stderr, refused.stderr
    assert not (project / "out").exists()


@pytest.mark.thorough
def test_sysroot_replaces_a_package_that_has_a_security_update(tmp_path):
    """Debian keeps offering the old version, and its file name can sort after the new one."""
    script, repository, package = ROOT / "tools/sysroot.sh", tmp_path / "repository", tmp_path / "package"
    names = re.search(r"^packages=\((.*?)\)", script.read_text(), re.M | re.S)[1].split()
    for directory in (repository, package / "DEBIAN"):
        directory.mkdir(mode=0o755, parents=True)
    (tmp_path / "sources.list").write_text(f"deb [trusted=yes] copy:{repository} ./\n")
    (tmp_path / "config").write_text(f'Dir::Etc "{tmp_path}";\n')
    for version in ("1:15.9", "1:15.10"):
        (package / "DEBIAN/control").write_text(f"Package: libraries\nVersion: {version}\nArchitecture: all\nProvides: {', '.join(names)}\n")
        (package / "version").write_text(version)
        run("dpkg-deb", "--build", package, repository, check=True)
        (repository / "Packages").write_text(run("dpkg-scanpackages", "--multiversion", ".", cwd=repository, check=True).stdout)
        shutil.rmtree(tmp_path / "sysroot/apt/lists", ignore_errors=True)  # apt compares modification times in seconds
        done = run(script, tmp_path / "sysroot", "amd64", env={**os.environ, "APT_CONFIG": str(tmp_path / "config")})
        assert done.returncode == 0, done.stderr
        assert (tmp_path / "sysroot/root/version").read_text() == version
