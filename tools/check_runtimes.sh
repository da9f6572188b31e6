#!/usr/bin/env bash
# check_runtimes.sh [python] [node] [go] [java] [maven] [cmake]: fails with one message that lists those of these runtimes
# that are missing or too old. `make` does not install them, because Debian 12's and 13's are too old.
set -euo pipefail
cd "$(dirname "$0")/.."

lacking=()
require() { # NAME VERSION COMMAND...
    local found=none
    if [[ $("${@:3}" 2>/dev/null || true) =~ [0-9]+(\.[0-9]+)* ]]; then
        found=${BASH_REMATCH[0]}
        ! printf '%s\n' "$2" "$found" | sort -CV || return 0
    fi
    lacking+=("$3: $1 $2 or later is required, found $found")
}

for runtime in $(printf '%s\n' "$@" | sort -u); do
    case $runtime in
    python) require Python "$(<.python-version)" python3 --version ;;
    node) require Node.js 26 node --version ;;
    go) require Go 1.27 go version ;;
    java) require JDK 25 javac --version ;;
    maven) require Maven 3.10 mvn --batch-mode --version ;;
    cmake) require CMake 4.4 cmake --version ;;
    *) echo "check_runtimes.sh: unknown runtime '$runtime'" >&2; exit 2 ;;
    esac
done
[ ${#lacking[@]} -gt 0 ] || exit 0

exec >&2
echo "This target needs runtimes that make does not install:"
printf '    %s\n' "${lacking[@]}"
echo "Install them, add them to PATH, and try again. \`make run\` and \`make build\` need none of them."
exit 1
