"""Programs that were written against a release work with today's libraries, and its libraries and agent work beside today's."""
import re
import shutil
import sys
import time

import pytest

import job_programs
from harness import sdk
from harness.agent import BUILD, wait_for
from harness.electctl import Electctl
from harness.previous import SAMPLE, extract_release, released, released_file
from harness.shard_workers import SOURCES, VARIANTS, Group
from harness.version import VERSION
from job_programs import Replica, Slot, checkpoint
from job_scenario import completions, has_result, lease, listed, owed, stored, timestamp
from scenario import TERM, ask

pytestmark = pytest.mark.thorough


def released_program(release, path, language, directory, base="tests/clients"):
    """Builds the release's test program, which calls the functions of that release, against the current package."""
    source = directory / path.rpartition("/")[2]
    source.write_text(released_file(release, f"{base}/{path}"))
    home = sdk.project("python" if language == "asyncio" else language)
    if language == "go":
        sdk.execute(sdk.go(), "build", "-ldflags=-s -w", "-o", directory / "adapter", source, cwd=home, GOMODCACHE=home / "modules")
        return [directory / "adapter"]
    if language == "java":
        sdk.execute(*sdk.JAVAC, "-cp", home / "client.jar", "-d", ".", source, cwd=directory)
        return [*sdk.JAVA, "-cp", f"{home}/client.jar:{directory}", source.stem]
    if language == "typescript":
        (directory / "node_modules").symlink_to(home / "node_modules")
        return ["node", source]
    return [home / "venv/bin/python", source]


@pytest.mark.parametrize("release", SAMPLE)
def test_the_released_example_works(bare_rig, language, release, tmp_path):
    path = str(sdk.EXAMPLES[language].relative_to(sdk.ROOT / "examples"))
    example = bare_rig.spawn(*released_program(release, path, language, tmp_path, "examples"), "old", "job", bare_rig.agent.url)
    example.wait_for(lambda: "working, with token" in example.output, "the work")


@pytest.mark.parametrize("variant", VARIANTS)
@pytest.mark.parametrize("release", SAMPLE)
def test_the_released_shard_worker_works(bare_rig, variant, release, tmp_path):
    command = released_program(release, f"shard_workers/{SOURCES[variant]}", variant, tmp_path)
    with Group([bare_rig.agent.url], term=600000) as group:
        worker = group.worker(variant, [*command, *(["asyncio"] if variant == "asyncio" else [])])
        group.balanced(worker.join())
        assert worker.call("state")["held"] == list(range(6)) and worker.call("owner", 0)["token"]
        worker.leave()


def programs_with_released_library(release, language, directory, *paths):
    """Builds test programs of the release against the library of that release, and returns their commands."""
    sdk.require_toolchain(language)
    programs = [f"tests/clients/{path}" for path in paths]
    extract_release(release, directory, f"clients/{language}", *programs)
    library, programs = directory / "clients" / language, [directory / program for program in programs]
    if language == "go":
        for program in programs:
            sdk.execute(sdk.go(), "build", "-ldflags=-s -w", "-o", program.with_suffix(""), program, cwd=library)
        return [[program.with_suffix("")] for program in programs]
    if language == "java":
        sdk.execute(*sdk.JAVAC, "-Xlint:-deprecation", "-d", "classes", *library.glob("src/main/java/electionagent/**/*.java"), *programs, cwd=directory)
        return [[*sdk.JAVA, "-cp", directory / "classes", next(directory.glob(f"classes/**/{program.stem}.class")).relative_to(directory / "classes").with_suffix("")]
                for program in programs]
    if language == "typescript":
        package = directory / "node_modules/election-agent-client"
        sdk.execute(sdk.TSC, "--noCheck", "--noResolve", "--isolatedModules", "--lib", "es5", "--target", "es2025", "--module", "nodenext",
                    "--outDir", package / "dist", *library.glob("src/*ts"), cwd=directory)
        shutil.copy(library / "package.json", package)
        return [["node", program] for program in programs]
    return [["env", f"PYTHONPATH={library}/src", sys.executable, program] for program in programs]


@pytest.mark.parametrize("release", SAMPLE)
def test_released_and_current_libraries_cooperate_on_either_agent(rig, language, release, tmp_path):
    old_adapter, old_worker = programs_with_released_library(release, language, tmp_path, f"adapters/{sdk.ADAPTERS[language]}", f"shard_workers/{SOURCES[language]}")
    for program in released("election-agent", release), "election-agent":
        agent = rig.new_agent()
        agent.program = program
        agent.start()
        old = rig.leader(agent, command=old_adapter, mode="supervise", name="worker", exact_name=1, term=60000)
        ask(old, "write_checkpoint old", "written")
        withdrawn, new = (rig.candidate(agent, mode="supervise", name="worker", exact_name=1, term=60000) for _ in range(2))
        for follower in withdrawn, new:
            follower.logs("waiting for leadership")
        withdrawn.close()
        assert ask(new, "leader")["fencing_token"] == old.token
        old.close()
        assert new.expect("started")["token"] > old.token and ask(new, "read_checkpoint", "checkpoint")["value"] == "old"
        ask(new, "write_checkpoint new", "written")
        old.send("run")
        old.logs("waiting for leadership")
        new.close()
        old.expect("started")
        assert ask(old, "read_checkpoint", "checkpoint")["value"] == "new"
        old.close()
        assert not [one.output for one in (old, new, withdrawn) if "failed" in one.output]
        for adapter in old, new, withdrawn:
            rig.retire(adapter)

        with Group([agent.url], term=TERM) as group:
            members = [group.worker(language, old_worker).join(), group.worker(language).join()]
            group.balanced(*members)
            members[1].leave()
            group.balanced(members[0])


def replica_path(language):
    return f"jobs/replica/{job_programs.source('replica', language).name}"


@pytest.mark.parametrize("release", SAMPLE)
def test_the_released_service_with_jobs_works(bare_rig, language, release, tmp_path):
    replica = Replica(released_program(release, replica_path(language), language, tmp_path), bare_rig.agent.url, name="old")
    bare_rig.programs.append(replica)
    replica.add("report", "@every 1s", "checkpoint", attempts=2, timeout=60000).supervise().expect("after_run")
    assert replica.ask("status")["store_reached"] and completions([replica]) and replica.messages == []
    has_result(bare_rig.agent, "succeeded", 0, 1, "old")


@pytest.mark.parametrize("release", SAMPLE)
def test_released_and_current_libraries_share_jobs(bare_rig, language, release, start, tmp_path):
    """An upgrade and its rollback."""
    agent, later = bare_rig.agent, Slot(3600)
    (command,) = programs_with_released_library(release, language, tmp_path, replica_path(language))
    old, rolled_back = (Replica(command, agent.url, name="old") for _ in range(2))
    bare_rig.programs += [old, rolled_back]
    new = start("new")
    for replica in old, new, rolled_back:
        replica.add("report", "@every 1s").add("later", later.schedule)
    old.supervise().expect("completed")
    wait_for(lambda: checkpoint(agent, "later"), "the registration")

    new.supervise()
    shared_until = time.time() + 3
    wait_for(lambda: max(old.times("completed") + new.times("completed")) > shared_until, "runs for which both compete")
    wait_for(lambda: stored(agent, "later").get("runner"), "the new registration")
    assert Electctl(agent).run("jobs", "run", "later")[0] == 0
    completions([old])
    has_result(agent, "succeeded", 0, 1, "new")
    completions([new])
    rolled_back.supervise().expect("completed")

    replicas = [old, new, rolled_back]
    times = completions(replicas)
    assert len(times) == len(set(times)) and len(completions(replicas, "later")) == 1
    assert [replica.messages for replica in replicas] == [[], [], []] and {row["state"] for row in listed(agent).values()} == {"ok"}


@pytest.mark.parametrize("release", SAMPLE)
def test_a_rollback_after_deadlines_triggers_and_removals_starts_no_run(bare_rig, language, release, start, tmp_path):
    """The released library would take an early `due_at` for a missed run."""
    agent, slot, jobs = bare_rig.agent, Slot(3600), ("unused", "triggered", "removed", "new")
    (command,) = programs_with_released_library(release, language, tmp_path, replica_path(language))
    old, rolled_back = (Replica(command, agent.url, name="old") for _ in range(2))
    bare_rig.programs += [old, rolled_back]
    new = start("new")
    new.send("overdue 60000")
    for replica in old, new, rolled_back:
        for job in jobs[:3] if replica is old else jobs:
            replica.add(job, slot.schedule)
    old.supervise()
    wait_for(lambda: len(listed(agent)) == 3, "the registrations")
    assert [completions([old], job) for job in jobs] == [[]] * 4

    assert new.supervise().remove("removed").trigger("triggered")["error"] is None
    has_result(agent, "succeeded", job="triggered")
    wait_for(lambda: [job["due_at"] for job in listed(agent).values()] == [timestamp(slot.at + 60)] * 3, "the changes")
    completions([new])
    rolled_back.add("tick", "@every 1s").supervise()
    rolled_back.wait_for(lambda: len(rolled_back.times("completed", "tick")) >= 2 and len(listed(agent)) == 5, "the checks")
    assert [completions([rolled_back], job) for job in jobs] == [[]] * 4 and rolled_back.messages == []


@pytest.mark.timed
@pytest.mark.parametrize("release", SAMPLE)
def test_a_run_outlasts_its_term_under_exec_if_only_the_library_or_the_agent_is_current(bare_rig, language, release, start, tmp_path):
    (command,) = programs_with_released_library(release, language, tmp_path, replica_path(language))
    [agent] = bare_rig.cluster(1)
    options = ["exec", f"--store={agent.settings['REDIS_URLS']}", "--"]
    slot = owed(agent, "old", "new")
    bare_rig.programs.append(Replica([BUILD / "election-agent", *options, *command], "unused", name="old", term=TERM))
    replicas = {"old": bare_rig.programs[-1], "new": start("new", "unused", [released("election-agent", release), *options], term=TERM)}
    for job, replica in replicas.items():
        replica.add(job, slot.schedule, "gate").supervise().expect("started")
    tokens = {job: lease(agent, job)["token"] for job in replicas}
    time.sleep(TERM / 1000 + 1)
    assert {job: lease(agent, job)["token"] for job in replicas} == tokens
    for job, replica in replicas.items():
        replica.send("open")
        has_result(agent, "succeeded", 0, 1, job, job=job)
        assert completions([replica], job) == [slot.at] and not re.search("exec:|failed|stepping down", replica.output)


@pytest.mark.parametrize("release", SAMPLE)
def test_go_get_upgrades_a_program_that_requires_the_released_module(tmp_path, release):
    """The module cache is empty, and go.sum has the checksums of that release."""
    extract_release(release, tmp_path, "CHANGELOG.md", "LICENSE", "meson.build", "tools/clients.sh", "clients/go")
    required = re.search(r"^## ([\d.]+)", (tmp_path / "CHANGELOG.md").read_text(), re.M)[1]
    app = tmp_path / "app"
    app.mkdir()
    (app / "main.go").write_text(f'package main\nimport _ "{sdk.GO_MODULE}/election"\nfunc main() {{}}\n')
    sdk.execute(sdk.go(), "mod", "init", "app", cwd=app)
    for checkout, version in ((tmp_path, required), (sdk.ROOT, VERSION)):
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
    sdk.execute(sdk.TSC, "--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2025", "status.mts", cwd=tmp_path)
