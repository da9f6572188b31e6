"""The example candidates in examples/."""
import re
import signal
import sys

import pytest

from harness import sdk
from harness.agent import wait_for

EXAMPLES = sdk.ROOT / "examples"
FROM_CHECKOUT = {"python": [sys.executable, "-B", EXAMPLES / "python/leader.py"], "hold": [sys.executable, "-B", EXAMPLES / "python/hold.py"]}
STEPS_PER_TERM = 30  # in hold.py


def tokens(program):
    assert program.running(), program.output
    return [int(token) for token in re.findall(r"^working, with token (\d+)$", program.output, re.M)]


def works(program, steps=1):
    before = len(tokens(program))
    wait_for(lambda: len(tokens(program)) >= before + steps, "the example to work")
    return tokens(program)[-1]


def waits(program, leader):
    program.wait_for(lambda: re.search(f"waiting for leadership.*{leader}", program.output), "the example to wait")


@pytest.mark.parametrize("example", ["python", "hold", *(pytest.param(name, marks=pytest.mark.thorough) for name in ("typescript", "go", "java"))])
@pytest.mark.repetition(quick="hold")
def test_an_example_hands_over_on_a_secured_agent(bare_rig, pki, example):
    url = bare_rig.secure_agent(pki, AUTH_TOKENS_FILE=bare_rig.tokens_file(s3cret="candidate *"))
    agent, command = bare_rig.servers[-1], FROM_CHECKOUT.get(example) or sdk.command(example, "leader")
    endpoint = url if example in ("go", "java") else f"localhost:{agent.grpc_port}"

    def start(name):
        return bare_rig.spawn(*command, name, "the job/1", endpoint, ELECTION_BEARER="s3cret", ELECTION_TLS_CA=pki / "ca.crt")

    first = start("first")
    token = works(first)
    second = start("second")
    waits(second, "first")
    assert not tokens(second)
    first.signal(signal.SIGTERM)
    assert works(second) > token
    assert first.ended() in (0, 128 + signal.SIGTERM)
    history = sdk.execute("curl", "-sS", "--cacert", "ca.crt", "-H", "Authorization: Bearer s3cret", f"{url}/elections/default/the%20job%2F1", cwd=pki)
    assert '"resigned"' in history and '"expired"' not in history


def test_the_readme_snippet_leads(bare_rig):
    snippet = re.search(r"^```python\n(.*?)^```", (sdk.ROOT / "README.md").read_text(), re.M | re.S)[1]
    snippet = re.sub(r"https?://[\w.:-]+", bare_rig.agent.url, snippet)
    program = bare_rig.spawn(sys.executable, "-Buc", snippet, PYTHONPATH=sdk.ROOT / "clients/python/src", ELECTION_ENDPOINTS=bare_rig.agent.url)
    token = wait_for(lambda: re.search(r"token (\d+)", program.output), "the snippet to lead")[1]
    assert bare_rig.agent.json("GET", "/election/scheduler")[1]["token"] == token
    if "SIGTERM" in snippet:
        program.signal(signal.SIGTERM)
        assert program.ended() == 0 and bare_rig.agent.json("GET", "/election/scheduler")[0] == 404


def test_the_shell_example_works_on_a_secured_agent(bare_rig, pki, tmp_path):
    url = bare_rig.secure_agent(pki, AUTH_TOKENS_FILE=bare_rig.tokens_file(s3cret="candidate *"))
    (tmp_path / "bearer").write_text("\ufeffs3cret\r\n")
    for credentials, status in [({"ELECTION_BEARER": "s3cret"}, 7), ({"ELECTION_BEARER_FILE": "bearer"}, 7), ({}, 1)]:
        script = bare_rig.spawn(EXAMPLES / "shell/only-leader.sh", "job", 60000, "--", "sh", "-c", "exit 7",
                                AGENT=url, ELECTION_TLS_CA=pki / "ca.crt", **credentials)
        assert script.ended() == status, script.output


@pytest.mark.thorough
def test_the_hold_example_keeps_leading_through_a_rolling_restart(bare_rig):
    """tests/production does the same for the examples that use a library."""
    agents = bare_rig.cluster(3)
    targets = [agent.grpc_target for agent in agents]
    leader = bare_rig.spawn(*FROM_CHECKOUT["hold"], "first", "job", *targets)
    token = works(leader)
    follower = bare_rig.spawn(*FROM_CHECKOUT["hold"], "second", "job", *targets)
    waits(follower, "first")
    for agent, stop in zip(agents, ("stop", "kill", "stop")):
        getattr(agent, stop)()
        works(leader, STEPS_PER_TERM // 3 + 2)
        agent.start()
    assert set(tokens(leader)) == {token} and not tokens(follower)


@pytest.mark.thorough
def test_the_hold_example_stops_in_time_when_its_agent_freezes(bare_rig):
    frozen, _ = bare_rig.cluster(2)
    leader = bare_rig.spawn(*FROM_CHECKOUT["hold"], "first", "job", frozen.grpc_target)
    token = works(leader)
    frozen.pause()
    bare_rig.rival_wins()
    steps = len(tokens(leader))
    frozen.kill()
    frozen.start()
    waits(leader, "rival")
    assert len(tokens(leader)) <= steps + 1  # a pause can delay the line of the last step
    bare_rig.rival_resigns()
    assert works(leader) > token
