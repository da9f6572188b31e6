#!/usr/bin/env bash
# Runs each language's linter and type checker on the client libraries.
# Usage: lint_clients.sh [python] [typescript] [go] [java]   (default: all four)
set -uo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/.deps/go-nocgo/bin:$PATH:$PWD/.deps/ruff/bin:$PWD/.deps/golangci-lint/bin
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
status=0

check() { # DIRECTORY COMMAND...
    local output
    output=$(cd "$1" && "${@:2}" 2>&1) || { printf '%s: %s\n%s\n' "$1" "$2" "$output"; status=1; }
}

# For tools that report findings but exit with status 0.
silent() {
    ! grep -v '^Starting audit\|^Audit done' <("$@" 2>&1 || echo "exit status $?")
}

lint_python() {
    check clients/python ruff check --no-cache
    check clients/python ruff format --no-cache --diff
    check clients/python mypy --python-version 3.9 --cache-dir /dev/null src
}

lint_typescript() {
    check clients/typescript npm run --silent lint
}

lint_go() {
    check . silent gofmt -d clients/go examples tests/clients
    check clients/go golangci-lint run --allow-parallel-runners
}

lint_java() {
    local sources=(clients/java/src/main/java/electionagent/client/*.java)
    check . javac --release 17 -Xlint:all -Xdoclint:all,-missing -Werror -d "$work" "${sources[@]}"
    check . silent checkstyle -c /google_checks.xml "${sources[@]}"
}

[ $# -gt 0 ] || set -- python typescript go java
for language; do
    "lint_$language" || status=1
done
exit $status
