#!/usr/bin/env bash
# disable_preload.sh LOADER: blanks the path /etc/ld.so.preload in a copy of glibc's loader.
# That file has the effect of LD_PRELOAD, and the loader has no option to ignore it.
set -euo pipefail
export LC_ALL=C
loader=${1:?usage: disable_preload.sh LOADER}

fail() {
    echo "cannot disable /etc/ld.so.preload in $loader: $1; adapt $0 to this version of glibc" >&2
    exit 1
}

grep -qaF /etc/ld.so.preload "$loader" || fail "the path was not found"
sed -i 's|/etc/ld\.so\.preload\x00|\x00etc/ld.so.preload\x00|g' "$loader"
if grep -qaF /etc/ld.so.preload "$loader"; then
    fail "the path is still present after the edit"
fi
