"""Types the commands of a page's `console` blocks into one Bash session, and compares their output with the page's."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
from collections.abc import Callable
from typing import NamedTuple

from harness import clock
from harness.program import BUILD, SANITIZER, NotYet, Program, wait_for
from harness.sdk import ROOT, environment

DURATION = r"[\d.]+ (?:[mµu]?s|min|h)\b(?: \d+ (?:s|min)\b)?"
# The parts of a page's output that differ between runs, and what each stands for. All other text must be equal.
VARIABLE_PARTS = {
    r" ?\.\.\.": r".*",
    r"web-\d(?:\.\w+)?": r"\S+",
    r"(?:db|localhost):\d+": r"\S+:\d+",
    r"\d{4}-\d\d-\d\d(?:T[\d:.]+Z)?": r"\d{4}-\d\d-\d\d(?:T[\d:.]+Z)?",
    r"\d{16}": r"\d{16}",
    r"PostgreSQL [\d.]+": r"PostgreSQL \S+",
    DURATION: DURATION,
}
# A reader types more slowly than a test, so a command that only reads is repeated until it prints the expected output.
READS = re.compile(r"(grep|curl|electctl elect (info|leaders?)) |electctl (jobs|doctor)$")
# Whether and when these lines appear depends on timing.
NOTICES = re.compile(r"bash: line \d+: +\d+ Killed|electctl: \S+: (waiting|running on)")


class Step(NamedTuple):
    command: str
    output: str

    def matches(self, output: str) -> bool:
        def pattern(line: str) -> str:
            if line == "...":
                return r"(?:.*\n)*"
            parts = re.split(f"({'|'.join(VARIABLE_PARTS)})", " ".join(line.split()))
            return "".join(next((stands_for for shown, stands_for in VARIABLE_PARTS.items() if re.fullmatch(shown, part)), re.escape(part))
                           for part in parts) + "\n"

        actual = "".join(" ".join(line.split()) + "\n" for line in output.splitlines())
        return bool(re.fullmatch("".join(map(pattern, self.output.splitlines())), actual))


def sections(page: str) -> dict[str, list[Step]]:
    """The steps under each heading that has any. A backslash continues a command."""
    found: dict[str, list[Step]] = {}
    for section in re.split(r"^##+ ", (ROOT / page).read_text(), flags=re.M):
        for block in re.findall(r"^```console\n(.*?)^```", section, re.M | re.S):
            for step in re.split(r"^\$ ", block.replace("\\\n", ""), flags=re.M)[1:]:
                found.setdefault(section.partition("\n")[0], []).append(Step(*step.split("\n", 1)))
    return found


def steps(page: str, heading: str) -> list[Step]:
    return sections(page)[heading]


def save_python_files(page: str, directory: pathlib.Path) -> None:
    """Saves each block that begins with a file name."""
    for code, name in re.findall(r"^```python\n(# (\S+\.py)\n.*?)^```", (ROOT / page).read_text(), re.M | re.S):
        (directory / name).write_text(code)


def installed_environment(directory: pathlib.Path) -> dict[str, str]:
    """The variables of a reader who has the programs and the Python library, on the test's clock."""
    (directory / "python").symlink_to(sys.executable)
    return environment(PATH=f"{directory}:{BUILD}:/usr/bin:/bin", PYTHONPATH=ROOT / "clients/python/src", PYTHONDONTWRITEBYTECODE=1,
                       **clock.environment())


class Shell(Program):
    """`addresses` replaces text in the commands. Each of `stand_ins` is called in place of the command of that name, with its arguments."""

    name = "the shell"

    def __init__(self, directory: pathlib.Path, env: dict[str, str], addresses: dict[str, str],
                 stand_ins: dict[str, Callable[..., object]] | None = None) -> None:
        super().__init__()
        self.addresses, self.stand_ins, self.lines_read = addresses, stand_ins or {}, 0
        self.run("bash", cwd=directory, env=env, stdin=subprocess.PIPE, start_new_session=True)
        for name in self.stand_ins:
            self.write_line(f'{name}() {{ echo "@call {name} $*"; read -r; }}')

    def execute(self, command: str, wait: Callable[..., object] = wait_for) -> tuple[int, str]:
        """Returns the exit status and both output streams."""
        if self.addresses:  # in one pass, because a test's port can contain the digits of a page's
            command = re.sub("|".join(map(re.escape, self.addresses)), lambda found: self.addresses[found[0]], command)
        self.write_line(f'{{ {command}\n}}; echo "@status $?"')
        output = ""
        while True:
            self.wait_for(lambda: len(self.log) > self.lines_read, command, 60, wait)
            line = self.log[self.lines_read]
            self.lines_read += 1
            if line.startswith("@status "):
                assert not SANITIZER.search(output), output
                return int(line.split()[1]), output
            if line.startswith("@call "):
                _, name, *arguments = line.split()
                self.stand_ins[name](*arguments)
                self.write_line("")
            elif not NOTICES.match(line):
                output += line + "\n"

    def follow(self, *page_steps: Step, status: int = 0, wait: Callable[..., object] = wait_for) -> str:
        """Requires the page's output and this exit status from each step. Returns the last step's output."""
        output = ""

        def attempt() -> bool | NotYet:
            nonlocal output
            actual, output = self.execute(step.command, wait)
            if actual == status and step.matches(output):
                return True
            difference = f"$ {step.command}\n{output}(exit status {actual})\nThe page shows:\n{step.output}"
            assert READS.match(step.command), difference
            return NotYet(difference)

        for step in page_steps:
            wait_for(attempt, "the output on the page")
        return output

    def close(self) -> None:
        """Also ends the commands in the background."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGKILL)
        self.ended()
