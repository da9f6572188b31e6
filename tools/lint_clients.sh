#!/usr/bin/env bash
# Runs each language's linter and type checker on the client libraries and their test programs.
# Usage: lint_clients.sh [python] [typescript] [go] [java]   (default: all four)
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
PATH=$PWD/.deps/golangci-lint/bin:$PWD/.deps/venv/bin:$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
status=0

check() { # DIRECTORY COMMAND...
    local output
    output=$(cd "$1" && "${@:2}" 2>&1) || { printf '%s: %s\n%s\n' "$1" "$2" "$output"; status=1; }
}

# For tools that report findings but exit with status 0.
silent() {
    ! grep -v '^Starting audit\|^Audit done\|^log4j:WARN' <("$@" 2>&1 || echo "exit status $?")
}

test_files() { # PATTERN
    find tests/clients tests/soak bench/survival -name node_modules -prune -o -name "$1" -print
}

lint_python() {
    check clients/python ruff check --no-cache
    check clients/python ruff format --no-cache --diff
    check clients/python mypy --cache-dir /dev/null src tests
}

lint_typescript() {
    check clients/typescript npm run --silent lint
    mapfile -t files < <(test_files '*.js' && test_files '*.[cm]js')
    check . clients/typescript/node_modules/.bin/eslint --max-warnings 0 --config tests/clients/eslint.config.mjs "${files[@]}"
}

lint_go() {
    check . silent gofmt -d clients/go examples tests/clients tests/soak bench
    check clients/go golangci-lint run --allow-parallel-runners
    GOWORK=off check bench/loadgen golangci-lint run --allow-parallel-runners --config ../../clients/go/.golangci.yml
    # The test programs belong to no module. Named as files, they find the library through go.work.
    local directory
    for directory in $(test_files '*.go' | xargs dirname | sort -u); do
        check . golangci-lint run --allow-parallel-runners --config clients/go/.golangci.yml "$directory"/*.go
    done
}

lint_java() {
    local sources=(clients/java/src/main/java/electionagent/client/*.java)
    local jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC) # halves the CPU time of a short run
    mapfile -t files < <(test_files '*.java' && find clients/java/src/test -name '*.java')
    check . javac "${jvm[@]/#/-J}" --release 25 -Xlint:all -Xdoclint:all,-missing -Werror -d "$work" "${sources[@]}"
    JAVA_ARGS=${jvm[*]} check . silent checkstyle -c /google_checks.xml "${sources[@]}" "${files[@]}"
}

[ $# -gt 0 ] || set -- python typescript go java
for language; do
    "lint_$language" || status=1
done
exit $status
