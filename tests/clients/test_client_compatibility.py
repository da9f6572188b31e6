"""Programs that were written against a release work with today's libraries."""
import subprocess

import pytest

from harness import sdk
from scenario import ask, with_asyncio

pytestmark = pytest.mark.thorough

RELEASE = "833ce96"


def released_adapter(language, directory):
    """Builds the release's adapter, which calls every function of that release, against the current package."""
    source = directory / sdk.ADAPTERS["python" if language == "asyncio" else language]
    shown = subprocess.run(["git", "-C", sdk.ROOT, "show", f"{RELEASE}:tests/clients/adapters/{source.name}"], capture_output=True, timeout=60)
    if shown.returncode != 0:
        pytest.skip(f"commit {RELEASE} is not in this checkout")
    source.write_bytes(shown.stdout)
    home = sdk.project("python" if language == "asyncio" else language)
    if language == "go":
        sdk.execute(sdk.go(), "build", "-ldflags=-s -w", "-o", directory / "adapter", source, cwd=home, GOMODCACHE=home / "modules")
        return [directory / "adapter"]
    if language == "java":
        sdk.execute(*sdk.JAVAC, "-cp", home / "client.jar", "-d", ".", source, cwd=directory)
        return [*sdk.JAVA, "-cp", f"{home}/client.jar:{directory}", "Adapter"]
    if language == "typescript":
        (directory / "node_modules").symlink_to(home / "node_modules")
        return ["node", source]
    return [home / "venv/bin/python", source, *(["asyncio=1"] if language == "asyncio" else [])]


@with_asyncio
def test_the_released_adapter_works(rig, language, tmp_path):
    rig.command = released_adapter(language, tmp_path)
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
