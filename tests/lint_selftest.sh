#!/usr/bin/env bash
# The gates bite: each is shown a tree with one planted fault and must fail on it.
set -euo pipefail
cd "$(dirname "$0")/.."
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

fail() {
    echo "lint self-test: $1" >&2
    exit 1
}
includes() { python3 tools/check_includes.py "$tmp" >"$tmp/out"; }

mkdir -p "$tmp/src/base" "$tmp/src/net" "$tmp/src/store/embedded" "$tmp/src/api"
echo '#include "base/str.h"' >"$tmp/src/net/good.c"
includes || fail "a clean tree was refused"

echo '#include "net/loop.h"' >"$tmp/src/base/bad.c"
includes && fail "base may include net, says the check"
grep -q 'src/base/bad.c:1: module base may not use module net' "$tmp/out" || fail "the violation is not named"
rm "$tmp/src/base/bad.c"

echo 'STORE(embedded)' >"$tmp/src/store/stores.def"
echo '#include "store/embedded/record.h"' >"$tmp/src/api/bad.c"
includes && fail "api may see a store's private header, says the check"
rm "$tmp/src/api/bad.c"

mkdir "$tmp/src/api/call"
echo '#include "api/codec/pb.h"' >"$tmp/src/api/call/x.c"
includes || fail "an include from a lower layer was rejected"
echo '#include "api/service/election.h"' >"$tmp/src/api/call/x.c"
includes && fail "an include from a higher layer was accepted"
rm "$tmp/src/api/call/x.c"

echo 'STORE(redis)' >>"$tmp/src/store/stores.def"
mkdir -p "$tmp/src/store/redis/worker" "$tmp/src/store/redis/unlisted"
echo '#include "store/redis/options.h"' >"$tmp/src/store/redis/worker/x.c"
includes || fail "an include of a shared header was rejected"
echo '#include "store/redis/request.h"' >"$tmp/src/store/redis/worker/x.c"
includes && fail "an include from the top-level directory was accepted"
rm "$tmp/src/store/redis/worker/x.c"
echo '#include "store/redis/conn/conn.h"' >"$tmp/src/store/redis/unlisted/x.c"
includes && fail "a directory without a declared layer was accepted"
rm -r "$tmp/src/store/redis"

names() { # CONTENT
    printf '%s\n' "$1" >"$tmp/src/base/x.c"
    python3 tools/check_names.py "$tmp" >"$tmp/out"
}
names 'int min_tenure_ms; const char *key = "tenure"; /* Stored as `plea`. */' || fail "a public or stored name was rejected"
names 'int n_lanes;' && fail "a retired word in a name was accepted"
grep -q 'src/base/x.c:1: retired word "lanes" in n_lanes; write worker' "$tmp/out" || fail "the retired word is not reported"
names '/* Ends the tenure. */' && fail "a retired word in a comment was accepted"
names $'struct a {\n};\nstruct a {\n};' && fail "a duplicate struct name was accepted"
names 'void f(void) { fputs("x", stderr); }' && fail "stderr was accepted in a module of libelection"
grep -q 'src/base/x.c:1: stderr is null in libelection.so' "$tmp/out" || fail "the stand-in is not reported"
rm "$tmp/src/base/x.c"

rm -r "$tmp/src/net"
includes && fail "a tree with nothing to check passes"

printf 'int  main( void ){return 0;}\n' >"$tmp/bad.c"
clang-format-22 --style=file:.clang-format --dry-run -Werror "$tmp/bad.c" 2>/dev/null && fail "clang-format accepts anything"

printf 'int f(int *p) { int x; if (p) x = 1; return x; }\n' >"$tmp/bad.c"
printf '[{"directory": "%s", "file": "%s/bad.c", "arguments": ["cc", "-c", "bad.c"]}]\n' "$tmp" "$tmp" >"$tmp/compile_commands.json"
tools/tidy.sh "$tmp" "$tmp/bad.c" >"$tmp/out" && fail "the clang-tidy check accepts an uninitialised value"
grep -q 'bad.c:.*uninit\|bad.c:.*undefined\|bad.c:.*garbage' "$tmp/out" || fail "the clang-tidy check does not say what it found"
printf 'int f(int x) { return x + 1; }\n' >"$tmp/bad.c"
tools/tidy.sh "$tmp" "$tmp/bad.c" >/dev/null || fail "the clang-tidy check refuses a clean file"

printf 'void f(void) { char a[2]; a[2] = 0; (void)a; }\n' >"$tmp/bad.c"
cppcheck --quiet --error-exitcode=1 "$tmp/bad.c" 2>/dev/null && fail "cppcheck accepts a write out of bounds"

printf 'import os\nprint(undefined)\n' >"$tmp/bad.py"
pyflakes3 "$tmp/bad.py" >/dev/null && fail "pyflakes accepts a name that is none"
printf 'def f(n: int) -> str:\n    return n\n' >"$tmp/bad.py"
mypy --cache-dir "$tmp/mypy" "$tmp/bad.py" >/dev/null && fail "mypy accepts a number for a text"
mkdir -p "$tmp/bench/survival"
cp bench/ruff.toml "$tmp/bench"
for file in outages.py survival/bad.py; do
    printf 'x=1\n' >"$tmp/bench/$file"
    PATH=$PATH:$PWD/.deps/ruff/bin ruff format --no-cache --diff "$tmp/bench" >"$tmp/out" 2>&1 && fail "ruff accepts an unformatted $file"
    grep -q '^+x = 1' "$tmp/out" || fail "ruff does not report the layout of $file: $(cat "$tmp/out")"
    rm "$tmp/bench/$file"
done

printf '.Dd November 24, 2026\n.Dt X 3\n.Os\n.Sh NAME\n.Nm x\n.Nd y\n.Sh DESCRIPTION\n.Bl -tag\n.It a\nb\n' >"$tmp/x.3"
mandoc -T lint -W warning,stop "$tmp/x.3" >/dev/null && fail "mandoc accepts a list without an end"

# ESLint reads only files below the working directory.
mkdir -p build-lint
added=$(mktemp -d build-lint/selftest-XXXXXX)
trap 'rm -rf "$tmp" "$added"' EXIT
mkdir "$added/web"
rejects() { # FILE CONTENT EXPECTED
    printf '%s\n' "$2" >"$1"
    tools/lint_added.sh "$tmp" "$1" >"$tmp/out" 2>&1 && fail "lint_added.sh accepts: $2"
    grep -q "$3" "$tmp/out" || fail "lint_added.sh does not report $3: $(cat "$tmp/out")"
}
rejects "$tmp/bad.c" 'int f(int *p) { int x; if (p) x = 1; return x; }' clang-analyzer
rejects "$added/bad.sh" 'rm $1' SC2086
rejects "$added/bad.lua" 'return call("GET", KEY[1])' "undefined variable 'KEY'"
rejects "$added/web/bad.js" 'const unused = 1;' no-unused-vars
rejects "$added/web/bad.js" 'document.titel = "";' TS2551
tools/lint_added.sh "$tmp" src/store/redis/schema/scripts/checkpoint.lua >"$tmp/out" || fail "luacheck rejects a clean script: $(cat "$tmp/out")"

echo "lint self-test: every planted fault was found"
