#!/usr/bin/env bash
# Lints C outside src, shell scripts, Lua and the status page's JavaScript.
# Usage: lint_added.sh BUILD [FILE...]   (default: all files that lint_exempt.txt does not list)
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
readonly NODE_TOOLS=clients/typescript/node_modules/.bin
build=$1
shift

if [ $# -gt 0 ]; then
    files=("$@")
else
    added=$(git ls-files | grep -vxFf tools/lint_exempt.txt) || exit 1
    mapfile -t files <<<"$added"
fi

c=() shell=() lua=() web=()
for file in "${files[@]}"; do
    case $file in
    src/*.[ch] | include/*) ;; # lint.sh checks these
    *.[ch]) c+=("$file") ;;
    *.sh) shell+=("$file") ;;
    *.lua) lua+=("$file") ;;
    web/*.js | */web/*.js) web+=("$file") ;;
    esac
done

lint_lua() {
    # The agent prepends these files to a script, so their top-level names are visible in it.
    local shared
    mapfile -t shared < <(sed -nE 's/^local (function )?([A-Za-z_0-9, ]+).*/\2/p' \
        src/store/redis/schema/scripts/{clock,loss,expiry7,common,trim,history}.lua | grep -oE '\w+')
    luacheck --quiet --no-color --no-cache --no-max-line-length --std lua51 "${lua[@]}" \
        --read-globals KEYS ARGV redis cjson bit struct "${shared[@]}"
}

# tsc also reports errors in the exempt modules that a new one imports.
check_web_types() {
    local output
    output=$("$NODE_TOOLS/tsc" --noEmit --pretty false --allowJs --checkJs --skipLibCheck --strict false --target es2022 --module es2022 \
        --lib es2022,dom,dom.iterable --typeRoots /dev/null "${web[@]}" 2>&1) && return 0
    grep -q '): error TS' <<<"$output" || { echo "$output"; return 1; }
    ! grep -F -f <(printf '%s(\n' "${web[@]}") <<<"$output"
}

status=0
[ ${#c[@]} = 0 ] || tools/tidy.sh "$build" "${c[@]}" || status=1
[ ${#shell[@]} = 0 ] || shellcheck "${shell[@]}" || status=1
[ ${#lua[@]} = 0 ] || lint_lua || status=1
if [ ${#web[@]} -gt 0 ]; then
    "$NODE_TOOLS/eslint" --max-warnings 0 --config tools/eslint.web.mjs "${web[@]}" || status=1
    check_web_types || status=1
fi
exit $status
