#!/usr/bin/env python3
"""Checks every #include in src against the declared dependencies between modules and layers (ARCHITECTURE.md).

Usage: check_includes.py [ROOT]. Prints each violation as file:line, and exits with status 1 if there is one or if no #include was found.
"""
import pathlib
import re
import sys
from collections.abc import Container

# The other modules that each module may include. A file belongs to the module with the longest matching path.
MAY_USE: dict[str, list[str]] = {
    "base": [],
    "core": ["base"],
    "auth": ["base"],
    "config": ["base"],
    "jobs": ["core", "base"],
    "metrics": ["jobs", "core", "base"],
    "net": ["base"],
    "http": ["net", "base"],
    "kube": ["net", "base"],
    "store": ["core", "base"],
    "store/record": ["store", "net", "core", "base"],
    "scheduler": ["store", "net", "core", "base"],
    "api": ["scheduler", "jobs", "auth", "store", "kube", "http", "net", "metrics", "core", "base"],
    "agent_client": ["http", "net", "core", "base"],
    "client": ["agent_client", "http", "store/postgres", "store/redis", "store", "net", "core", "base"],
    "elector": ["agent_client", "kube", "http", "net", "config", "core", "base"],
    "electctl": ["client", "jobs", "store/postgres", "store/redis", "store", "agent_client", "http", "net", "config", "core", "base"],
    "agent": ["api", "jobs", "auth", "store", "kube", "http", "net", "config", "metrics", "core", "base"],
}

# The directories of a module, lowest layer first. A file may include only its own layer and lower ones. "." is the module's
# top-level directory, and directories in one string form one layer. net is not listed, because net and net/tls use each other.
LAYERS: dict[str, list[str]] = {
    "api": ["codec", "call", "access", "transport", "observe", "service", "hold", "."],
    "client": ["failover", "."],
    "core": [".", "shards"],
    "electctl": ["destination", "direct", "job_commands", "run", "bench", "doctor", "pause", "checkpoints", "."],
    "http": [".", "h1", "h2", "grpc", "client"],
    "kube": [". auth client", "pods"],
    "store/embedded": ["table", "."],
    "store/redis": ["quorum", "conn", "schema", "worker", "topology", "metadata", "events", "catalog", "doctor", "."],
}

# Files in a module's top-level directory that all of its layers may include.
SHARED_HEADERS: dict[str, list[str]] = {
    "api": ["methods.def", "embedded.h"],
    "electctl": ["*.h"],
    "store/redis": ["options.h"],
}

# Each store in src/store/stores.def is a module named store/<name>.
STORE_MAY_USE = ["store/record", "store", "kube", "net", "config", "metrics", "core", "base"]
STORE = re.compile(r"^STORE\((\w+)\)", re.MULTILINE)

INCLUDE = re.compile(r'^\s*#\s*include\s+"([^"]+)"')


def module_of(path: str, modules: Container[str]) -> str | None:
    parts = path.split("/")
    for n in (2, 1):
        name = "/".join(parts[:n])
        if len(parts) > n and name in modules:
            return name
    return None


def layer_of(module: str, path: str) -> int | None:
    """Returns the position of a file's directory in LAYERS, or None if the directory is not listed."""
    parts = pathlib.PurePath(path).relative_to(module).parts
    directory = parts[0] if len(parts) > 1 else "."
    return next((i for i, layer in enumerate(LAYERS[module]) if directory in layer.split()), None)


def check_layers(module: str, path: str, target: str) -> str | None:
    own, included = layer_of(module, path), layer_of(module, target)
    if own is None:
        return "is in no declared layer"
    if included is None:
        return f'"{target}" is in no declared layer'
    shared = any(pathlib.PurePath("/", target).match(f"/{module}/{pattern}") for pattern in SHARED_HEADERS.get(module, []))
    return f'includes "{target}" from a higher layer' if included > own and not shared else None


def check_include(path: str, target: str, modules: dict[str, list[str]]) -> str | None:
    """Returns the violation if the file `path` must not include `target`."""
    module, other = module_of(path, modules), module_of(target, modules)
    if module is None:
        return "is in no declared module"
    if other is None:
        generated = "/" not in target or target.endswith(".pb-c.h")
        return None if generated else f'"{target}" is in no declared module'
    if other != module:
        return None if other in modules[module] else f'module {module} may not use module {other} ("{target}")'
    return check_layers(module, path, target) if module in LAYERS else None


def check(root: pathlib.Path) -> tuple[int, list[str]]:
    """Returns the number of includes and the violations."""
    src = root / "src"
    files = sorted([*src.rglob("*.c"), *src.rglob("*.h"), *src.rglob("*.def")])
    table = src / "store/stores.def"
    stores = STORE.findall(table.read_text()) if table.exists() else []
    modules = MAY_USE | {f"store/{name}": STORE_MAY_USE for name in stores}
    count = 0
    problems = []
    for file in files:
        path = file.relative_to(src).as_posix()
        for number, line in enumerate(file.read_text().splitlines(), 1):
            if match := INCLUDE.match(line):
                count += 1
                if problem := check_include(path, match[1], modules):
                    problems.append(f"src/{path}:{number}: {problem}")
    if count == 0:
        problems.append(f"{src}: no #include found, so nothing was checked")
    return count, problems


def main() -> int:
    count, problems = check(pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else "."))
    for problem in problems:
        print(problem)
    if not problems:
        print(f"{count} includes follow the declared dependencies")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
