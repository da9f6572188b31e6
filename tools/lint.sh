#!/usr/bin/env bash
# Everything that reads the code without running it. Prints what is wrong; the last line counts the checks.
# lint.sh quick: only what takes seconds, on the optimised build.
set -uo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/.deps/venv/bin:$PATH
failed=0
passed=0

check() { # name, command...
    local name=$1 out
    shift
    if out=$("$@" 2>&1); then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        printf 'lint: %s\n%s\n' "$name" "$out"
    fi
}

mapfile -t files < <(git ls-files 'src/*.c' 'src/*.h' 'include/*.h' 'tests/*.c' 'tests/*.h' 'bench/*.c' 'tools/*.c' 'examples/*.c' 'examples/*.cpp')
mapfile -t sources < <(git ls-files 'src/*.c')
[ ${#sources[@]} -gt 20 ] || { echo "lint: only ${#sources[@]} sources found, something is wrong"; exit 1; }

tidy() { tools/tidy.sh build-lint "${sources[@]}"; }

manuals() {
    local pages
    mapfile -t pages < <(git ls-files 'docs/man/*.[1-8]' | xargs grep -L '^\.so ')
    [ ${#pages[@]} -gt 10 ] || { echo "only ${#pages[@]} manual pages found"; return 1; }
    mandoc -T lint -W warning,stop "${pages[@]}"
}

mapfile -t pythons < <(git ls-files 'tools/*.py' 'bench/*.py' 'src/*.py' 'examples/*.py')
[ ${#pythons[@]} -gt 10 ] || { echo "lint: only ${#pythons[@]} Python files found"; exit 1; }

# Where a function says no types, its calls are checked all the same, but a variable may begin as an empty list.
types() {
    MYPYPATH=bench:tools:tests/integration mypy --cache-dir build-lint/mypy --explicit-package-bases --scripts-are-modules --ignore-missing-imports \
        --follow-imports=silent --check-untyped-defs --no-strict-optional --disable-error-code var-annotated "$@"
}

porcupine() (
    export PATH=$PWD/.deps/golangci-lint/bin:$PATH GOWORK=off
    cd tests/chaos/porcupine && ! grep . <(gofmt -d . 2>&1) && golangci-lint run --allow-parallel-runners --config ../../../clients/go/.golangci.yml
)

too_long() {
    local long
    long=$(wc -l "${files[@]}" | awk '$2 != "total" && $2 ~ /^src/ && $1 > 800 { print $2 ": " $1 " lines" }')
    [ -z "$long" ] || { echo "$long"; return 1; }
}

# Documents are read on screens, and beside the code.
wide() {
    local pages
    mapfile -t pages < <(git ls-files '*.md')
    [ ${#pages[@]} -gt 20 ] || { echo "only ${#pages[@]} documents found"; return 1; }
    ! LC_ALL=C.UTF-8 grep -nP '^(?!\|).{101}' "${pages[@]}"
}

finish() {
    echo "lint: $passed passed, $failed failed"
    [ "$failed" = 0 ]
    exit
}

check "include directions" tools/check_includes.py .
check "vocabulary and struct names" tools/check_names.py .
check "files over 800 lines" too_long
check "documents wider than 100 columns" wide
if [ "${1:-}" = quick ]; then
    check "generated documents" meson test -C build --no-rebuild --suite lint --logbase lintlog --quiet # tests run at the same time, and have the other one
    finish
fi
# Each version of clang-format lays out macros differently. Debian 12 and 13 both have this one.
check "layout (make format)" clang-format-22 --dry-run -Werror "${files[@]}"
check "every gate bites" bash tests/lint_selftest.sh
# Nothing of it is run but what checks the documents: to read the sources, generated headers suffice.
check "what the analysers read" env CC=clang-22 BUILD_TARGETS="gen_docs gen_docs_electctl src/agent/version.h src/electctl/version.h src/elector/version.h" \
    tools/build.sh build-lint -Doptimization=0 -Ddebug=false
check "clang-tidy" tidy
check "new C tests, shell scripts, Lua and JavaScript" tools/lint_added.sh build-lint
check "cppcheck" cppcheck --quiet --error-exitcode=1 --inline-suppr --std=c11 --force --max-configs=1 -j "$(nproc)" \
    --suppress=missingIncludeSystem --suppress=unusedFunction --suppress=normalCheckLevelMaxBranches \
    --enable=warning,performance,portability -I src "${sources[@]}"
check "Python (ruff)" ruff check --no-cache --isolated --target-version py315 --select E9,F "${pythons[@]}"
# F811 is reported for every test that uses an imported fixture.
check "Python tests (ruff)" ruff check --no-cache --isolated --target-version py315 --select E9,F --ignore F811 tests
check "Python (mypy)" types "${pythons[@]}"
check "layout of the outage and failure benchmarks (ruff format bench)" ruff format --no-cache --diff bench
check "client libraries" tools/lint_clients.sh
check "linearizability checker" porcupine
check "GitHub workflows" env PATH="$PATH:$PWD/.deps/actionlint/bin" actionlint .github/workflows/*.yml
check "manual pages" manuals
check "generated documents" meson test -C build-lint --no-rebuild --suite lint --quiet
finish
