#!/usr/bin/env bash
# Prints the C compiler: $CC, or else the first installed one that is GCC 16 or clang 22 or later. If there is none, it
# prints clang-22, which tools/deps.sh installs, because Debian 12 and 13 have no GCC 16.
set -euo pipefail
[ -z "${CC:-}" ] || exec echo "$CC"
for compiler in cc gcc-16 clang-22 clang; do
    if $compiler -E - <<<$'#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif' >/dev/null 2>&1; then
        exec echo $compiler
    fi
done
echo clang-22
