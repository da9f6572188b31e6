"""Programs that were written against a release work with today's libraries."""
import subprocess

import pytest

from harness import sdk
from harness.shard_workers import SOURCES, VARIANTS, Group
from harness.version import VERSION
from scenario import ask, with_asyncio

pytestmark = pytest.mark.thorough


def released_program(release, path, language, directory):
    """Builds the release's test program, which calls the functions of that release, against the current package."""
    source = directory / path.rpartition("/")[2]
    shown = subprocess.run(["git", "-C", sdk.ROOT, "show", f"{release}:tests/clients/{path}"], capture_output=True, timeout=60)
    if shown.returncode != 0:
        pytest.skip(f"commit {release} is not in this checkout")
    source.write_bytes(shown.stdout)
    home = sdk.project("python" if language == "asyncio" else language)
    if language == "go":
        sdk.execute(sdk.go(), "build", "-ldflags=-s -w", "-o", directory / "adapter", source, cwd=home, GOMODCACHE=home / "modules")
        return [directory / "adapter"]
    if language == "java":
        sdk.execute(*sdk.JAVAC, "-Xlint:-deprecation", "-cp", home / "client.jar", "-d", ".", source, cwd=directory)
        return [*sdk.JAVA, "-cp", f"{home}/client.jar:{directory}", source.stem]
    if language == "typescript":
        (directory / "node_modules").symlink_to(home / "node_modules")
        return ["node", source]
    return [home / "venv/bin/python", source]


@with_asyncio
@pytest.mark.parametrize("release", ["833ce96", "4a1def79"])
def test_the_released_adapter_works(rig, language, release, tmp_path):
    source = sdk.ADAPTERS["python" if language == "asyncio" else language]
    rig.command = [*released_program(release, f"adapters/{source}", language, tmp_path), *(["asyncio=1"] if language == "asyncio" else [])]
    assert rig.candidate(term=10).expect("error")["type"] == "config"
    leader = rig.leader(name="old", metadata="text", priority=2, grace=1000)
    assert leader.query()["leader"] and {"fencing_token": leader.token, "metadata": "text"}.items() <= ask(leader, "leader").items()
    ask(leader, "return", "finished")
    assert not rig.lease()
    ask(leader, "run", "started")
    assert "work failed" in ask(leader, "fail", "error")["message"] and not rig.lease()
    ask(leader, "run", "started")
    leader.close()
    assert leader.expect("canceled")["reason"] == "closed" and leader.expect("finished") and not rig.lease()
    if release != "833ce96":
        service = rig.leader(mode="supervise")
        ask(service, "fail", "on_stop")
        service.expect("started")
        assert "work failed" in ask(service, "status")["last_error"]
        ask(service, "job", "job_started")
        assert ask(service, "release", "job_done")["ran"]
        service.close()


@pytest.mark.parametrize("variant", VARIANTS)
def test_the_released_shard_worker_works(bare_rig, variant, tmp_path):
    command = released_program("4a1def79", f"shard_workers/{SOURCES[variant]}", variant, tmp_path)
    with Group([bare_rig.agent.url], term=600000) as group:
        worker = group.worker(variant, [*command, *(["asyncio"] if variant == "asyncio" else [])])
        group.balanced(worker.join())
        assert worker.call("state")["held"] == list(range(6)) and worker.call("owner", 0)["token"]
        worker.leave()


def test_go_get_upgrades_a_program_that_requires_the_released_module(tmp_path):
    """The module cache is empty, and go.sum has the checksums of that release."""
    archive = subprocess.run(["git", "-C", sdk.ROOT, "archive", "-o", tmp_path / "released.tar", "4a1def79", "LICENSE", "meson.build",
                              "tools/clients.sh", "clients/go"], capture_output=True, timeout=60)
    if archive.returncode != 0:
        pytest.skip("commit 4a1def79 is not in this checkout")
    sdk.execute("tar", "-xf", "released.tar", cwd=tmp_path)
    app = tmp_path / "app"
    app.mkdir()
    (app / "main.go").write_text(f'package main\nimport _ "{sdk.GO_MODULE}/election"\nfunc main() {{}}\n')
    sdk.execute(sdk.go(), "mod", "init", "app", cwd=app)
    for checkout, version in ((tmp_path, "0.1.0"), (sdk.ROOT, VERSION)):
        home = tmp_path / version
        sdk.execute(checkout / "tools/clients.sh", home, "go", cwd=tmp_path)
        for step in (["get", sdk.GO_MODULE], ["mod", "tidy"], ["list", "-deps"]):
            sdk.execute(sdk.go(), *step, cwd=app, GOPROXY=(home / "go").as_uri(), GOMODCACHE=home / "modules")
        assert f"require {sdk.GO_MODULE} v{version}\n" in (app / "go.mod").read_text()


def test_typescript_code_can_construct_a_released_status(tmp_path):
    sdk.require_toolchain("typescript")
    (tmp_path / "node_modules").symlink_to(sdk.project("typescript") / "node_modules")
    (tmp_path / "status.mts").write_text("""
        import { Election, Shards, type Status } from 'election-agent-client'
        export const statuses: Status[] = [{ running: false, leading: false }, new Election('job').status()]
        export const failures: number[] = [new Election('job'), new Shards('job', 1)].map((one) => one.status().consecutiveFailures)
    """)
    sdk.execute(sdk.TSC, "--noEmit", "--strict", "--skipLibCheck", "--module", "node16", "--target", "es2022", "status.mts", cwd=tmp_path)
