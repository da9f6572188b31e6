"""Runs the README's demo, and checks the manual's references.

test_readme.py runs the rest of the README, and test_operate.py the production guide.
"""
import functools
import os
import pathlib
import re
import signal
import subprocess

import pytest

from harness.agent import free_port
from harness.program import BUILD, Program, wait_for
from test_tour import ROOT

CODE_BLOCK = re.compile(r"^```(\w*)\n(.*?)^```", re.M | re.S)


def files(*directories):
    found = []
    for directory in directories:
        for parent, subdirectories, names in os.walk(ROOT / directory):
            subdirectories[:] = set(subdirectories) - {"node_modules", "__pycache__"}
            found += [pathlib.Path(parent, name) for name in names]
    return found


def documents():
    return [*ROOT.glob("*.md"), *(path for path in files("docs", "src", "tests", "clients") if path.suffix == ".md")]


@functools.cache
def prose(document):
    return CODE_BLOCK.sub("", document.read_text())


def blocks(document, language):
    return [code for name, code in CODE_BLOCK.findall((ROOT / document).read_text()) if name == language]


def command(document, start):
    (found,) = (code for code in blocks(document, "sh") if code.startswith(start))
    return found


def pointed_at(agent, text):
    return text.replace("localhost:8080", f"127.0.0.1:{agent.http_port}")


@pytest.fixture
def terminal(agent):
    started = []

    def run(line):
        started.append(Program().run("bash", "-c", "exec " + pointed_at(agent, line), cwd=BUILD, start_new_session=True))
        return started[-1]

    yield run
    for program in started:
        program.kill()


def test_readme_demo_fails_over_on_ctrl_c(agent, terminal):
    line = command("README.md", "curl").replace('"term":15000', '"term":600000')  # so that expiry cannot explain the failover
    first = terminal(line)
    wait_for(lambda: "event: elected" in first.output, "the first candidate to lead")
    second = terminal(line)
    wait_for(lambda: "event: standing" in second.output, "the second candidate to wait")
    assert "event: elected" not in second.output
    first.signal(signal.SIGINT)
    wait_for(lambda: "event: elected" in second.output, "the failover")


def test_the_protocol_pages_agent_starts_in_a_directory_that_has_only_the_program(tmp_path):
    (tmp_path / "election-agent").symlink_to(BUILD / "election-agent")
    port = free_port()
    env = {**os.environ, "EA_BIND": "127.0.0.1", "EA_HTTP_PORT": str(port), "EA_GRPC_PORT": "0"}
    line = re.search(r"`(election-agent --.*?)`", prose(ROOT / "docs/clients/protocol.md"))[1]
    agent = Program().run("bash", "-c", f"exec ./{line}", cwd=tmp_path, env=env)
    try:
        agent.wait_for(lambda: subprocess.run(["curl", "-fs", f"127.0.0.1:{port}/readyz"], capture_output=True).returncode == 0, "the agent")
        assert (tmp_path / "election-agent.db").is_dir()
    finally:
        agent.stop()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_a_command_fails_over_at_an_agent(agent, terminal, number):
    line = "./electctl run --host localhost:8080 worker -- sh -c 'while echo working; do sleep 1; done'"
    first = terminal(line)
    wait_for(lambda: "working" in first.log, "the command to start")
    second = terminal(line)
    wait_for(lambda: len(agent.json("GET", "/elections/default/worker")[1]["candidates"]) == 2, "the second candidate")
    assert "working" not in second.log
    first.signal(number)
    wait_for(lambda: "working" in second.log, "the failover")
    first.ended()


def test_documented_make_targets_exist():
    targets = set(re.findall(r"^([a-z0-9-]+):", (ROOT / "Makefile").read_text(), re.M))
    used = {target for document in documents() for words in re.findall(r"(?:^(?:sudo )?|`)make((?: [a-z0-9-]+)+)", "\n".join(
        blocks(document, "sh") + re.findall(r"`[^`]*`", prose(document))), re.M) for target in words.split()}
    assert {"run", "test"} <= used <= targets


@functools.cache
def resolves(path, anchor):
    if not anchor or not path.exists():
        return path.exists()
    return anchor in {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in re.findall(r"^#+ (.*)$", prose(path), re.M)}


def test_links_and_anchors_resolve():
    links = [(document, target, anchor) for document in documents()
             for target, anchor in re.findall(r'(?:\]\(|src(?:set)?=")([^)"#\s]*)(?:#([^)]*))?[)"]', prose(document)) if "://" not in target]
    assert len(links) > 100
    broken = [f"{document.relative_to(ROOT)}: {target}#{anchor}" for document, target, anchor in links
              if not resolves(document.parent / target if target else document, anchor)]
    assert not broken, "\n".join(broken)


def source_text(path):
    """The file's text, with adjacent C string literals joined."""
    return re.sub(r'"[\s\\]+"', "", path.read_text(errors="replace"))


def test_manual_paths_in_messages_alerts_and_comments_resolve():
    references = [(path, target, anchor) for path in files("src", "include", "api", "deploy", "examples", "clients", "web", "docs")
                  for target, anchor in re.findall(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?", re.sub(r"https?://\S+", "", source_text(path)))]
    assert len(references) > 30
    broken = [f"{path.relative_to(ROOT)}: {target}#{anchor}" for path, target, anchor in references if not resolves(ROOT / target, anchor)]
    assert not broken, "\n".join(broken)


def test_readme_links_to_every_page():
    readme = (ROOT / "README.md").read_text()
    assert [page.name for page in ROOT.glob("docs/**/*.md") if f"({page.relative_to(ROOT)})" not in readme] == []


def test_troubleshooting_quotes_existing_messages():
    code = "\n".join(re.sub(r"(?<!\S)/\*.*?\*/", "", source_text(path), flags=re.S) for path in files("src") if path.suffix in (".c", ".h", ".def"))
    first_column = re.findall(r"^\|([^|]*)", prose(ROOT / "docs/operations/troubleshooting.md"), re.M)
    messages = re.findall(r"`(.*?)`", "".join(first_column))
    assert len(messages) > 30
    assert [message for message in messages if message not in code] == []
