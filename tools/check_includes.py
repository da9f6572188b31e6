#!/usr/bin/python3
"""Holds every #include "room/..." in src/ against the declared directions between rooms (ARCHITECTURE.md).

check_includes.py [ROOT] prints each violation as file:line and exits 1 if there is one. It also exits 1 when it found nothing to check,
since a gate that looks at no file proves nothing.
"""
import pathlib
import re
import sys

# room -> the rooms it may include, besides itself. The longest matching path names the room of a file.
MAY_USE: dict[str, list[str]] = {
    "base": [],
    "core": ["base"],
    "auth": ["base"],
    "config": ["base"],
    "jobs": ["base"],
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

# Subdirectories of a module, lowest layer first. A file in one may not include a file from a later one.
LAYERS: dict[str, list[str]] = {
    "api": ["codec", "call", "access", "transport", "observe", "service", "hold"],
    "store/redis": ["quorum", "conn", "schema"],
    "electctl": ["run", "bench", "doctor"],
}

# The only other files of its module that a layer may include.
SHARED_HEADERS: dict[str, list[str]] = {
    "api": ["methods.def", "embedded.h"],
    "store/redis": ["options.h"],
    "electctl": ["*.h"],
}

# Each store of src/store/stores.def is a room of its own: store/<name>.
A_STORE_MAY_USE = ["store/record", "store", "kube", "net", "config", "metrics", "core", "base"]
STORE = re.compile(r"^STORE\((\w+)\)", re.MULTILINE)

INCLUDE = re.compile(r'^\s*#\s*include\s+"([^"]+)"')


def room_of(path, rooms):
    parts = path.split("/")
    for n in (2, 1):
        name = "/".join(parts[:n])
        if len(parts) > n and name in rooms:
            return name
    return None


def breaks_layers(module: str, name: str, target: str) -> bool:
    layers = LAYERS.get(module, [])
    source, included = (pathlib.PurePath(path).relative_to(module) for path in (name, target))
    if source.parts[0] not in layers:
        return False
    if len(included.parts) == 1:
        return not any(included.match(pattern) for pattern in SHARED_HEADERS[module])
    return included.parts[0] not in layers[:layers.index(source.parts[0]) + 1]


def check(root):
    src = pathlib.Path(root) / "src"
    files = sorted([*src.rglob("*.c"), *src.rglob("*.h"), *src.rglob("*.def")])
    table = src / "store/stores.def"
    stores = STORE.findall(table.read_text()) if table.exists() else []
    rooms: dict[str, list[str]] = {**MAY_USE, **{f"store/{name}": A_STORE_MAY_USE for name in stores}}
    seen = 0
    wrong = []
    for file in files:
        name = file.relative_to(src).as_posix()
        room = room_of(name, rooms)
        for number, line in enumerate(file.read_text().splitlines(), 1):
            match = INCLUDE.match(line)
            if not match:
                continue
            seen += 1
            target = match.group(1)
            other = room_of(target, rooms)
            if room is None:
                wrong.append(f"src/{name}:{number}: is in no declared module")
            elif other is None:
                if "/" in target and not target.endswith(".pb-c.h"):
                    wrong.append(f'src/{name}:{number}: "{target}" is in no declared module')
            elif other != room and other not in rooms[room]:
                wrong.append(f'src/{name}:{number}: module {room} may not use module {other} ("{target}")')
            elif other == room and breaks_layers(room, name, target):
                wrong.append(f'src/{name}:{number}: includes "{target}" from a higher layer')
    if seen == 0:
        wrong.append(f"{src}: no #include found, so nothing was checked")
    return seen, wrong


def main():
    seen, wrong = check(sys.argv[1] if len(sys.argv) > 1 else ".")
    for line in wrong:
        print(line)
    if not wrong:
        print(f"{seen} includes go the declared way")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
