"""The names and declarations of the last release still exist, as "Stable interfaces" in docs/operations/upgrade.md promises."""
import json
import pathlib
import re
import subprocess
import sys

import pytest

from harness.previous import PREVIOUS, ROOT, extract_release, released, released_file
from harness.program import BUILD

pytestmark = pytest.mark.thorough

# Names that the manual of that release marks as deprecated. Empty this after the next release.
REMOVED = re.compile(r"thin_elections|\b([sS]tart|replicas|enable|extraVolumes|extraVolumeMounts)\b")
NAMES = {
    "src/base/error.def": r'^E\((\w+), "[^"]*", (\d+), (\d+), \d, (\d+)\)',  # name, and gRPC, HTTP and exit status
    "src/api/hold/session.h": r'^ +CODE\((\w+),',
    "src/core/event.h": r'^ +EVENT\(\w+, "(\w+)"',
    "src/config/config.def": r'^(?:SETTING|ALIAS|UNSUPPORTED)\([^"]*"(EA_\w+)",\s+("[\w.]+"|\w+)',
    "src/elector/options.def": r'^O\(\w+, \w+, "([\w-]+)"',
    "src/metrics/metrics.def": r'^\w+\(\w+, (\w+),\s+"(\w+)"(?:,\s+"\w*",\s+"([\w,]*)")?',  # type, name and labels
    "src/api/methods.def": r'"((?:[A-Z]+ )?/[^"]*|[A-Z]\w+)"',
    "deploy/prometheus/alerts.yaml": r"- alert: (\w+)",
}


def missing(old, new) -> list:
    return [one for one in old if one not in new and not REMOVED.search(str(one))]


@pytest.mark.parametrize("path", NAMES)
def test_a_table_keeps_its_released_names(path: str) -> None:
    old, new = (set(re.findall(NAMES[path], text, re.M)) for text in (released_file(PREVIOUS, path), (ROOT / path).read_text()))
    assert len(old) >= 5 and not missing(old, new)


def test_electctl_keeps_its_released_commands_and_flags() -> None:
    commands = re.findall(r'^C\("([^"]+)"', released_file(PREVIOUS, "src/electctl/commands.def"), re.M)

    def flags(program: pathlib.Path) -> set[tuple[str, str]]:
        return {(command, flag) for command in commands for flag in re.findall(
            r"(?<!\S)--?[a-z][\w-]*|ELECTCTL_\w+", subprocess.check_output([program, "help", *command.split()], text=True, timeout=60))}

    old = flags(released("electctl", PREVIOUS))
    assert ("run", "--schedule") in old and old - flags(BUILD / "electctl") == set()


def test_the_agent_keeps_its_released_flags() -> None:
    def flags(program: pathlib.Path) -> set[str]:
        return set(re.findall(r"(?<![\w-])--[a-z][\w.-]*\w", subprocess.check_output([program, "--help"], text=True, timeout=60)))

    old = flags(released("election-agent", PREVIOUS))
    assert "--check-config" in old and old - flags(BUILD / "election-agent") == set()


def api_declarations(text: str) -> set[tuple[str, str]]:
    """The package, and each method and field with its service or message."""
    blocks = re.findall(r"^(?:service|message) (\w+) \{\n(.*?)^\}", text, re.M | re.S)
    return {("package", re.search(r"^package (.*);", text, re.M)[1]),
            *((name, line) for name, body in blocks for line in re.findall(r"^ +(\w[^;\n]*);", body, re.M))}


def chart_values(text: str) -> set[tuple[str, ...]]:
    """The path of each value, and of each choice that a value has."""
    def paths(schema: dict, *path: str) -> set[tuple[str, ...]]:
        children = {**schema.get("properties", {}), **({"[]": schema["items"]} if "items" in schema else {})}
        return {path, *((*path, str(choice)) for choice in schema.get("enum", []))}.union(*(paths(child, *path, name) for name, child in children.items()))

    return paths(json.loads(text))


@pytest.mark.parametrize("path, parse", [("api/election_agent.proto", api_declarations), ("deploy/helm/election-agent/values.schema.json", chart_values)])
def test_a_schema_keeps_its_released_fields(path: str, parse) -> None:
    old = parse(released_file(PREVIOUS, path))
    assert len(old) > 50 and not missing(old, parse((ROOT / path).read_text()))


# The sources of each library, and its public declarations. A match that includes the closing brace forbids new members, which can
# break unkeyed literals, record patterns, exhaustive switches or implementations. The other types can grow at their end.
VARIABLE = r"\bELECTION_[A-Z_]+"
DECLARATIONS = {
    "c": ("include", "election.h", [
        r"ELECTION_API [\w *]+\(.*?\)", r"#define ELECTION_\w+ \d+ ", r"enum \w+ \{.*?\}", r"struct \w+ \{(?! size_t size;).*?\}",
        r"struct \w+ \{ size_t size;[^}]*"]),
    "go": ("clients/go/election", "*.go", [
        VARIABLE, r"func (?:\(\w+ \*?[A-Z]\w*\) )?[A-Z]\w*\(.*? \{", r"type [A-Z]\w* (?:struct \{(?= [A-Z])|interface \{).*?\}",
        r"type [A-Z]\w* func\(.*?\)", r"\bErr[A-Z]\w* ="]),
    "java": ("clients/java/src/main", "**/*.java", [VARIABLE, r"public (?:enum|interface) .*?\}", r"public (?!enum|interface)[^{;=]*[{;=]"]),
    "python": ("clients/python/src", "**/*.py", [VARIABLE]),  # and test_python_keeps_its_released_api
    "typescript": ("clients/typescript/src", "*.ts", [
        VARIABLE, r"export interface (?:Leader|\w*Status) .*?\}", r"export interface (?:Election|Jobs?|Shards)Options [^}]*",
        r"export type CancelReason = '\w+'(?: \| '\w+')* \w"]),
}


def source_code(directory: pathlib.Path, pattern: str) -> str:
    """On one line, without comments and tests. The members of Java's internal classes do not count as public."""
    texts = (path.read_text() for path in sorted(directory.glob(pattern)) if not path.name.endswith("_test.go"))
    text = "\n".join(text if "\npublic " in text else text.replace(" public ", " ") for text in texts)
    text = text.replace("public synchronized ", "public ")  # not part of a signature
    return " ".join(re.sub(r"(?<!\S)(/\*.*?\*/|//[^\n]*)", "", text, flags=re.S).split())


@pytest.mark.parametrize("language", DECLARATIONS)
def test_a_library_keeps_its_released_declarations(language: str, tmp_path: pathlib.Path) -> None:
    directory, files, patterns = DECLARATIONS[language]
    extract_release(PREVIOUS, tmp_path, directory)
    old, new = source_code(tmp_path / directory, files), source_code(ROOT / directory, files)
    for pattern in patterns:
        declarations = re.findall(pattern, old)
        assert declarations and not missing(declarations, new), pattern


def test_typescript_keeps_its_released_exports_and_methods(tmp_path: pathlib.Path) -> None:
    def names(root: pathlib.Path) -> set[tuple[str, str]]:
        directory = root / "clients/typescript/src"
        exports = re.findall(r"\w+", " ".join(re.findall(r"\{(.*?)\}", (directory / "index.ts").read_text(), re.S)))
        text = re.sub(r"@internal.*?\*/\n[^\n]*", "", "".join(path.read_text() for path in directory.glob("*.ts")), flags=re.S)
        return {("export", name) for name in exports} | {
            (name, member) for name, body in re.findall(r"^export class (\w+)(.*?)^\}", text, re.M | re.S) if name in exports
            for member in re.findall(r"^  (?:(?:async|readonly|get|override) )*(\w+)(?:[(<:]| =)", body, re.M)}

    extract_release(PREVIOUS, tmp_path, "clients/typescript/src")
    old = names(tmp_path)
    assert ("Election", "ifLeader") in old and not missing(old, names(ROOT))


PYTHON_API = """
import dataclasses, enum, inspect
import election_agent
for name in election_agent.__all__:
    value = getattr(election_agent, name)
    if isinstance(value, enum.EnumMeta):
        print(name, list(value))
    elif dataclasses.is_dataclass(value):
        print(name, [field.name for field in dataclasses.fields(value)])
    members = inspect.getmembers(value) if inspect.isclass(value) else [("", value)]
    for member, function in (one for one in members if not one[0].startswith("_") or one[0] == "__init__"):
        print(name, member)
        if inspect.isfunction(function):
            parameters = [one for one in inspect.signature(function).parameters.values() if not one.name.startswith("_")]
            print(name, member, "requires", [one.name for one in parameters if one.default is one.empty])
            for position, one in enumerate(parameters):
                print(name, member, one.name, "by name" if one.kind is one.KEYWORD_ONLY else position)
"""


def test_python_keeps_its_released_api(tmp_path: pathlib.Path) -> None:
    def api(root: pathlib.Path) -> set[str]:
        return set(subprocess.check_output([sys.executable, "-Bc", PYTHON_API], cwd=root / "clients/python/src", text=True, timeout=60).splitlines())

    extract_release(PREVIOUS, tmp_path, "clients/python/src")
    old = api(tmp_path)
    assert "Election run" in old and not missing(old, api(ROOT))
