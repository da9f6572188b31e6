#!/usr/bin/env python3
"""Checks that the C source uses the manual's vocabulary, that no struct name is defined twice, and that libelection avoids its stand-ins.

Usage: check_names.py [ROOT]. Prints each violation as file:line, and exits with status 1 if there is one or if no source was found.
Strings are not checked, and neither is text in `backticks` in a comment, because stored and public names cannot change.
"""
import collections
import pathlib
import re
import sys
from collections.abc import Iterator

# Rejected in file names, identifiers and comments: the words, and what to write instead.
RETIRED = {
    "lane lanes": "worker",
    "plea pleas": "peer message",
    "tenure tenures": "lease, or grant in Redis code",
    "book ledger": "lease table, or reference model",
    "memo memories": "standby state, or journal",
    "question questions": "request",
    "mend mends mended mending": "restore",
    "restock restocks restocked restocking": "resync",
    "standings": "leader cache",
    "judge judges judged verdict verdicts": "evaluate, result",
    "tally tallies": "counts",
    "survey scout lesson census": "probe, poll or update",
    "patience": "timeout",
    "guest guests": "caller",
    "deaf": "disconnected",
    "sick": "unhealthy",
    "amnesiac": "recovering",
    "toil leisure": "time budget, deferred",
    "seat seats": "member",
    "bid bids heir rival rivals": "candidacy, successor, challenger",
    "contest contender": "lease election, backend",
    "news": "event",
    "lest anew": "so that, again",
}

# Ordinary English in a comment, but too vague in a name.
RETIRED_IN_NAMES = {
    "ask asks asked asking": "send, request",
    "answer answers answered": "response, result, or reply for Redis",
    "look looks looked looking": "renew, poll, check",
    "tell tells told telling say says said": "notify, report, publish, log",
    "hear heard": "receive",
    "why": "reason",
    "words": "message, args, names",
    "beat beats": "heartbeat",
    "room": "capacity, buffer",
    "trail": "history",
    "turn turns": "iteration",
    "spell": "time budget",
    "thin": "under_replicated",
    "bare": "uncommitted",
    "near": "suggest",
    "hop": "forward",
}

# Public names, and names that protobuf-c derives from them (which also contain two underscores).
PUBLIC = re.compile(r"min_tenure\w*|store_why|ELECTION_WORDS_BYTES|\w*__\w*|beat_(request|response)|METHOD_BEAT|BEAT")

# libelection.so replaces these variables of the C library with null stand-ins (src/client/environ.c).
STAND_INS = {"environ", "in6addr_any", "stdin", "stdout", "stderr"}
LIBRARY = re.compile(r"src/(agent_client|base|client|core|http|net|store)/(?!embedded/|kubernetes/)")

TOKEN = re.compile(r"""(?P<comment>/\*.*?\*/|//[^\n]*)|#\s*include[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|(?P<name>\w+)""", re.DOTALL)
COMMENT_WORD = re.compile(r"`[^`\n]*`|[\w-]+\.lua|(?P<name>\w+)")
STRUCT = re.compile(r"^\s*(?:static |const )*struct (\w+) \{", re.MULTILINE)


def by_word(table: dict[str, str]) -> dict[str, str]:
    return {word: advice for words, advice in table.items() for word in words.split()}


IN_COMMENTS = by_word(RETIRED)
IN_NAMES = IN_COMMENTS | by_word(RETIRED_IN_NAMES)


def check_name(name: str, retired: dict[str, str]) -> Iterator[str]:
    if not retired.keys().isdisjoint(name.lower().split("_")) and not PUBLIC.fullmatch(name):
        yield from (f'retired word "{word}" in {name}; write {retired[word]}' for word in name.lower().split("_") if word in retired)


def check_text(text: str) -> Iterator[tuple[int, str]]:
    """Yields the offset and description of each violation."""
    if IN_NAMES.keys().isdisjoint(re.findall(r"[^\W_]+", text.lower())):  # most files, and much faster
        return
    for token in TOKEN.finditer(text):
        if token["name"]:
            yield from ((token.start(), problem) for problem in check_name(token["name"], IN_NAMES))
        for word in COMMENT_WORD.finditer(token["comment"] or ""):
            yield from ((token.start() + word.start(), problem) for problem in check_name(word["name"] or "", IN_COMMENTS))


def line_of(text: str, offset: int) -> int:
    return text.count("\n", 0, offset) + 1


def check(root: pathlib.Path) -> list[str]:
    files = sorted(file for pattern in ("*.c", "*.h", "*.def") for file in (root / "src").rglob(pattern))
    problems = [] if files else [f"{root}/src: no source found"]
    structs = collections.defaultdict(list)
    for file in files:
        path, text = file.relative_to(root), file.read_text()
        problems += [f"{path}:1: {problem}" for problem in check_name(file.stem, IN_NAMES)]
        problems += [f"{path}:{line_of(text, offset)}: {problem}" for offset, problem in check_text(text)]
        if LIBRARY.match(path.as_posix()) and any(name in text for name in STAND_INS):
            problems += [f"{path}:{line_of(text, token.start())}: {token['name']} is null in libelection.so; see src/client/environ.c"
                         for token in TOKEN.finditer(text) if token["name"] in STAND_INS]
        for match in STRUCT.finditer(text):
            structs[match[1]].append(f"{path}:{line_of(text, match.start(1))}")
    for name, places in structs.items():
        problems += [f"{place}: struct {name} is defined {len(places)} times" for place in places if len(places) > 1]
    return problems


def main() -> int:
    problems = check(pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else "."))
    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
