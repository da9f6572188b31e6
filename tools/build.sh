#!/usr/bin/env bash
# build.sh DIRECTORY [meson options]: configures the directory if needed, and builds everything or only $BUILD_TARGETS.
# Changed options recreate the directory. Warnings are errors only if $BUILD_WERROR is set, as it is in this project's CI.
set -euo pipefail
cd "$(dirname "$0")/.."
dir=$1
shift
# One build at a time in a directory: `make test` may be typed while `make run` still builds.
mkdir -p "$dir"
exec 9<"$dir"
flock 9
log=${BUILD_LOG:-$(mktemp)} # tools/test.py reads the progress from it
trap 'rm -f "$log"' EXIT

[ -z "${BUILD_WERROR:-}" ] || set -- "$@" -Dwerror=true
CC=$(tools/compiler.sh)
export CC
options="CC=$CC $* in $PWD" # a checkout that was moved or copied is configured anew
if [ "$(cat "$dir/.options" 2>/dev/null)" != "$options" ]; then
    find "$dir/" -mindepth 1 -maxdepth 1 ! -name release -exec rm -rf {} + # `make release` puts its files there
    echo "Configuring $dir"
    # Where Debian's linker, loader and pkg-config look for libraries. Meson knows it only where dpkg-dev is installed.
    multiarch=$($CC -print-file-name=libc.so 2>/dev/null | sed -nE 's|.*/([^/]+-linux-[^/]+)/libc\.so$|\1|p' || true)
    meson setup "$dir" ${multiarch:+"-Dlibdir=lib/$multiarch"} "$@" >"$log" 2>&1 || { cat "$log" >&2; exit 1; }
    printf '%s' "$options" >"$dir/.options"
fi
# Meson does not notice when a missing optional library has been installed.
optional=$(pkg-config --modversion cmocka 2>/dev/null; for name in uv uv_a jansson; do $CC -print-file-name=lib$name.a; done)
if [ -e "$dir/.optional" ] && [ "$(cat "$dir/.optional")" != "$optional" ]; then
    meson setup --reconfigure "$dir" >"$log" 2>&1 || { cat "$log" >&2; exit 1; }
fi
echo "$optional" >"$dir/.optional"
grep -s '^libelection' "$dir/unbuilt.txt" || true
# shellcheck disable=SC2086 # a list
steps=$(ninja -C "$dir" -n ${BUILD_TARGETS:-} 2>/dev/null | tail -1 | sed -n 's/^\[[0-9]*\/\([0-9]*\)\].*/\1/p') || steps=0 # what is wrong is told below
[ "${steps:-0}" -lt 10 ] || echo "Building ${BUILD_TARGETS:-all programs} ($steps steps)"

# shellcheck disable=SC2086 # a list
if [ -t 1 ]; then
    NINJA_STATUS='[%f/%t] ' ninja -C "$dir" ${BUILD_TARGETS:-}
else
    ninja -C "$dir" ${BUILD_TARGETS:-} >"$log" 2>&1 || { grep -v '^\[' "$log" >&2; exit 1; }
fi
