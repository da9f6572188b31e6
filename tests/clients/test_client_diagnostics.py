"""The libraries name the cause of a mistake in the setup, and report nothing about a correct one."""
import functools
import re
import subprocess

import pytest

from fault_proxy import replace
from harness.shard_workers import VARIANTS, Group
from scenario import ask, java_program

LOCAL_ONLY = "value works only with local://"
HINT = "ELECTION_ENDPOINTS is not set, so set it or start the program with election-agent exec"
DAY = 86400000
# Each option with a value that some agent accepts, and values that every agent rejects.
LIMITS = {
    "kind": ("Az09._-" * 9, ["billing:prod", "k" * 64]),
    "election": ("é/" * 84 + "e", ["é" * 127, "a\tb", "a\x85b"]),
    "name": ("n" * 240, ["n" * 241, "a\x7fb"]),
    "priority": (1000000, [-1, 1000001]),
    "term": (12 * DAY, [99, 24 * DAY + 1000]),
    "fail_back_delay": (3600000, [3601000]),
    "min_tenure": (3600000, [3601000]),
    "lock_delay": (3600000, [3601000]),
}


def names(option, text):
    """Each language spells the option in its own way."""
    return bool(re.search(option.replace("_", "_?") + "(ms)?: must be", text, re.IGNORECASE))


@functools.cache
def empty_network():
    """Returns a command prefix under which the default endpoint cannot be another program's socket."""
    prefix = ["unshare", "--map-root-user", "--net"]
    if subprocess.run([*prefix, "true"], capture_output=True, timeout=60).returncode != 0:
        pytest.skip("cannot create a network namespace")
    return prefix


@pytest.mark.repetition(quick="python")
def test_the_first_error_without_an_endpoint_names_exec(rig):
    command = [*empty_network(), *rig.command]
    candidate = rig.candidate(command=command, endpoints=None, env={"EA_STORE": "postgres://app:hunter2@127.0.0.1:1/app"})
    candidate.logs(HINT)
    assert HINT in next(line for line in candidate.log if "request to agent failed" in line) and "hunter2" not in candidate.output
    status = ask(candidate, "status")
    assert status["running"] and HINT in status["last_error"] and HINT in ask(candidate, "leader", "error")["message"]


@pytest.mark.thorough
def test_the_hint_is_omitted_if_the_variable_has_the_default_value(rig):
    explicit = rig.candidate(command=[*empty_network(), *rig.command], endpoints=None, env={"ELECTION_ENDPOINTS": "localhost:8080"})
    explicit.logs("request to agent failed")
    assert HINT not in explicit.output


def test_a_leader_with_the_token_zero_can_be_looked_up(rig):
    """The agent reports such a leader for a Lease that client-go has created."""
    observer = rig.candidate(mode="none")
    rig.proxy.faults["GET"] = [replace(200, '{"leader":"go","token":"0"}'), replace(200, '{"leader":"go"}'), replace(200, "{}")]
    for _ in range(2):
        assert {"name": "go", "fencing_token": 0}.items() <= ask(observer, "leader").items()
    assert ask(observer, "leader", "error")["type"] == "unavailable"


def test_local_warns_about_a_kind_and_a_priority_but_leads(rig):
    leader = rig.leader(endpoints="local://", kind="billing:prod", priority=-1)
    ask(leader, "write_checkpoint fine", "written")
    for _ in range(2):
        ask(leader, "write_checkpoint a\0b", "written")
    leader.logs("checkpoint: must be valid Unicode without NUL")
    assert leader.output.count(LOCAL_ONLY) == 3 and all(names(option, leader.output) for option in ("kind", "priority"))


@pytest.mark.thorough
def test_local_warns_about_exactly_the_options_that_every_agent_rejects(rig, language):
    agent = rig.new_agent(LEASE_MIN_TERM="100ms", LEASE_MAX_TERM="576h").start()

    def warnings(**options):
        local = rig.candidate(endpoints="local://", mode="none", **options)
        ask(local, "status")
        found = [line for line in local.log if LOCAL_ONLY in line]
        rig.retire(local)
        return found

    accepted = {option: value for option, (value, _) in LIMITS.items()}
    assert warnings(**accepted) == [] and warnings(term=100, priority=0, name="n" * 253, exact_name=1) == []
    rig.leader(agent, **accepted).close()
    for option, (_, values) in LIMITS.items():
        for value in values[:1] if (language, option) == ("typescript", "term") else values:  # it rejects such a long term itself
            assert [names(option, line) for line in warnings(**{option: value})] == [True], (option, value)
            remote = rig.candidate(agent, **{option: value})
            assert remote.expect("error")["type"] == "config", (option, value)
            rig.retire(remote)


@pytest.mark.thorough
@pytest.mark.parametrize("variant", VARIANTS)
def test_local_warns_about_a_group_that_every_agent_rejects(variant):
    with Group(["local://"], count=2, term=600000, tick=20) as group:
        worker = group.worker(variant)
        for name, options in ("n" * 227, {"group": "g" * 230}), ("n", {"group": "a/b"}), ("n", {"group": "g" * 231}), ("n" * 228, {}):
            group.balanced(worker.join(name, metadata="text", **options))
            worker.leave()
        worker.logs("ame: must be 1 to 227 bytes")
        assert worker.output.count(LOCAL_ONLY) == 3 and worker.output.count("group: must be at most 230 bytes") == 2


@pytest.mark.thorough
def test_java_prints_warnings_during_the_shutdown_of_the_jvm(bare_rig):
    program = bare_rig.spawn(*java_program("SlowShutdown"), ELECTION_ENDPOINTS="local://")
    program.ended(60)
    assert program.output.count("close timed out") == 1 and program.output.count("using local://") == 1, program.output
