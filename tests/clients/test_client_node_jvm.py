"""Packages, compatibility and runtime behavior of the TypeScript and Java libraries."""
import re
import signal
import tarfile
import zipfile

import pytest

from harness import certificates, sdk
from harness.agent import wait_for
from scenario import java_program

pytestmark = pytest.mark.thorough



def node_project(directory):
    """Makes the installed package importable in the directory."""
    (directory / "node_modules").mkdir()
    (directory / "node_modules/election-agent-client").symlink_to(sdk.project("typescript") / "node_modules/election-agent-client")
    return directory


def compile_java(directory, *sources):
    """Returns the command that runs a class from these sources."""
    class_path = f"{sdk.project('java')}/client.jar:{directory}"
    sdk.execute(*sdk.JAVAC, "-cp", class_path, "-d", ".", *sources, cwd=directory)
    return [*sdk.JAVA, "-cp", class_path]


def readme_example(text):
    return re.search(r"^```\w+\n(.*?)^```", text, re.M | re.S)[1]


def leads_and_resigns(rig, stop, *command):
    program = rig.spawn(*command, ELECTION_ENDPOINTS=rig.agent.url)
    wait_for(lambda: "with token" in program.output or not program.running(), "the work")
    assert rig.agent.json("GET", "/election/scheduler")[0] == 200, program.output
    program.signal(stop)
    assert program.ended(60) in (0, 128 + signal.SIGTERM), program.output  # the JVM reports the signal
    assert rig.agent.json("GET", "/election/scheduler")[0] == 404


def test_the_npm_readme_works_as_an_esm_bundle(bare_rig, tmp_path):
    with tarfile.open(next((sdk.project("typescript") / "packages").glob("*.tgz"))) as package:
        (node_project(tmp_path) / "main.mjs").write_text(readme_example(package.extractfile("package/README.md").read().decode()))
    sdk.execute(sdk.node_tools() / ".bin/esbuild", "main.mjs", "--bundle", "--platform=node", "--format=esm", "--outfile=bundle.mjs", cwd=tmp_path)
    (tmp_path / "node_modules/election-agent-client").unlink()
    leads_and_resigns(bare_rig, signal.SIGINT, "node", "bundle.mjs")


def test_import_and_require_load_the_same_classes(tmp_path):
    sdk.execute("node", "--input-type=module", "-e", """
        import assert from 'node:assert/strict'
        import { createRequire } from 'node:module'
        import client, * as named from 'election-agent-client'
        const required = createRequire(import.meta.url)('election-agent-client')
        for (const name of ['Election', 'Lease', 'AuthError']) assert.ok(required[name] && named[name] === required[name] && client[name] === required[name])
    """, cwd=node_project(tmp_path))


def test_the_jars_contain_sources_javadoc_and_a_working_readme(bare_rig, tmp_path):
    packages = sdk.project("java") / "packages"
    assert "electionagent/client/Election.java" in zipfile.ZipFile(next(packages.glob("*-sources.jar"))).namelist()
    assert b"supervise" in zipfile.ZipFile(next(packages.glob("*-javadoc.jar"))).read("electionagent.client/electionagent/client/Election.html")
    (tmp_path / "Service.java").write_text(readme_example(zipfile.ZipFile(sdk.project("java") / "client.jar").read("META-INF/README.md").decode()))
    leads_and_resigns(bare_rig, signal.SIGTERM, *compile_java(tmp_path, "Service.java"), "Service")


@pytest.mark.parametrize("language", ["typescript", "java"])
def test_a_second_address_needs_a_certificate_for_the_name(rig, tmp_path):
    """Java reaches the second address through a URL that contains the address."""
    def candidate(names):
        (tmp_path / names).mkdir()
        pki = certificates.make(tmp_path / names, names)
        url = rig.secure_agent(pki).replace("localhost", "agents.test")
        return rig.candidate(url, resolve="127.0.0.2,127.0.0.1", ca_file=pki / "ca.crt")

    error = candidate("IP:127.0.0.1").expect("error")
    assert error["type"] == "auth" and "agents.test" in error["message"], error
    candidate("DNS:agents.test").expect("started")


@pytest.mark.parametrize("language", ["java"])
@pytest.mark.parametrize("names, accepted", [("DNS:agents.test", True), ("IP:127.0.0.1", False)], ids=["name", "address"])
def test_a_host_name_with_a_trailing_dot_is_verified_without_the_dot(rig, tmp_path, names, accepted):
    pki = certificates.make(tmp_path, names)
    url = rig.secure_agent(pki).replace("localhost", "agents.test.")
    candidate = rig.candidate(url, resolve="127.0.0.1", ca_file=pki / "ca.crt")
    assert candidate.expect("started") if accepted else candidate.expect("error")["type"] == "auth"


def test_system_exit_in_the_work_runs_on_stop_and_resigns(bare_rig):
    program = bare_rig.spawn(*java_program("Exit"), bare_rig.agent.url)
    assert program.ended(60) == 3 and "on_stop leader=true" in program.output, program.output
    assert not bare_rig.lease()


def test_node_exits_after_close_although_the_work_never_settles(bare_rig, tmp_path):
    program = bare_rig.spawn("node", "--input-type=module", "-e", """
        import { Election } from 'election-agent-client'
        const election = new Election('job', { termMs: 3000 })
        election.supervise(() => new Promise(() => election.close({ timeoutMs: 1 })))
    """, cwd=node_project(tmp_path), ELECTION_ENDPOINTS=bare_rig.agent.url)
    assert program.ended(60) == 0 and "close timed out" in program.output, program.output
