"""Follows docs/tutorial.md in Go and TypeScript, from an empty directory. Each step has only the files of the steps before it."""
import os
import re
import shutil
import time

import pytest

from harness import sdk
from harness.ports import free_port
from harness.postgres import Postgres
from harness.program import BUILD, keep_log, wait_for
from harness.transcript import Shell, steps
from test_docs import CODE_BLOCK
from test_tutorial import PAGE, URL

pytestmark = [pytest.mark.thorough, pytest.mark.timed]

CHECK = {"go": "go vet .", "typescript": "npx tsc"}
UNIT_TEST = {"go": "go test .", "typescript": "node scheduler.test.js"}
# Stands in for the registry: `npm install NAME` links the version that the library's own tests use.
NPM = """
npm() {
    if [[ $1 != install || $2 == *.tgz ]]; then command npm "$@"; return; fi
    mkdir -p node_modules/{@types,.bin}
    for name in "${@:2}"; do
        name=${name%@[0-9]*}
        ln -s "$REGISTRY/$name" "node_modules/$name"
        [ "$name" != typescript ] || ln -s "$REGISTRY/.bin/tsc" node_modules/.bin/
    done
}
"""


class Reader:
    def __init__(self, language, directory):
        self.language, self.home = language, directory / "shop"
        self.home.mkdir()
        shutil.copytree(sdk.project(language) / "packages", directory / "checkout/build/clients")
        page = (sdk.ROOT / f"docs/clients/{language}.md").read_text().partition("\n## Recipes\n")[0]
        self.unread = {text.partition("\n")[0].lower().replace(" ", "-"): text for text in page.split("\n## ")[1:]}
        path = f"{sdk.go().parent}:{BUILD}" if language == "go" else BUILD
        self.env = {"CHECKOUT": directory / "checkout", "PATH": f"{path}:{os.environ['PATH']}", "GOMODCACHE": directory / "modules",
                    "REGISTRY": sdk.ROOT / "clients/typescript/node_modules", "npm_config_offline": "true", "npm_config_audit": "false",
                    "ELECTCTL_HOST": "none"}

    def run(self, script):
        sdk.execute("bash", "-ec", NPM + script, cwd=self.home, **self.env)

    def follow(self, anchor):
        """Carries out a section's instructions, checks that the project still compiles, and returns the section's text on one line."""
        section = self.unread.pop(anchor).partition("\nOr install")[0]
        text, blocks = " ".join(section.split()), CODE_BLOCK.findall(section)
        for command in re.findall(r"first run `(.*?)`", text):
            self.run(command)
        for name in re.findall(r"Delete `(.*?)`", text):
            (self.home / name).unlink()
        for kind, code in blocks:
            if kind == "sh":
                self.run(code)
            else:
                (self.home / re.match(r"// (\S+)\n", code)[1]).write_text(code)
        if blocks and blocks[-1][0] != "sh":
            self.run(CHECK[self.language])
        return text


def run_two_replicas(shell):
    export, start_first, first_works, start_second, health, second_waits, *inspection = steps(PAGE, "Run two replicas")
    # A scheduled run would change the output, and Go does not follow the movable clock.
    wait_for(lambda: (2 * 3600 - time.time()) % 86400 > 120, "02:00 UTC to pass", 120)
    first_token = int(shell.follow(export, start_first, first_works).split()[-1])
    shell.follow(start_second, health)
    shell.follow(second_waits, status=1)
    shell.follow(*inspection)

    kill, second_works, history, stop, no_leader = steps(PAGE, "Kill the leader")
    assert int(shell.follow(kill, second_works).split()[-1]) > first_token
    shell.follow(history, stop)
    assert shell.execute(no_leader.command) == (1, no_leader.output)


@pytest.mark.parametrize("language", CHECK)
def test_the_tutorial_works_from_an_empty_directory(request, bare_rig, language, tmp_path):
    reader = Reader(language, tmp_path)
    installation, loop, job, health_check = re.findall(rf"\(clients/{language}\.md#(.*?)\)", (sdk.ROOT / PAGE).read_text())
    reader.follow(installation)
    [without_agent] = re.findall(r"`(ELECTION_ENDPOINTS=local:// .*?)`", reader.follow(loop))
    program = bare_rig.spawn("bash", "-c", f"exec env {without_agent}", cwd=reader.home, **reader.env)
    program.wait_for(lambda: "scheduling with token" in program.output, "the loop", 60)
    reader.follow(job)
    [(build, service)] = re.findall(r"Build it with `(.*?)`, and run `(.*?)`", reader.follow(health_check))
    reader.run(build)

    ports = {port: str(free_port()) for port in ("8001", "8002")}
    commands = {f"python service.py {shown}": service.replace("8001", port) for shown, port in ports.items()}
    with Postgres() as database:
        shell = Shell(reader.home, sdk.environment(**reader.env), {URL: database.start().url(), **commands, **ports})
        request.addfinalizer(shell.close)
        for name in "first.log", "second.log":
            keep_log(shell.process, name, (reader.home / name).read_text)
        run_two_replicas(shell)

    for anchor in list(reader.unread):
        reader.follow(anchor)
    reader.run(UNIT_TEST[language])
