#!/usr/bin/env bash
# test_arm64.sh [MESON_TEST_ARGUMENT...]: cross-builds the working tree like the arm64 archive, and runs the quick C tests
# under qemu-user. The servers that they start are not emulated.
set -euo pipefail
cd "$(dirname "$0")/.."
dir=build-arm64 sysroot=$PWD/build-sysroot
tools/sysroot.sh "$sysroot"
[ -f "$sysroot/qemu.ini" ] || printf '%s\n' "[binaries]" "exe_wrapper = ['qemu-aarch64', '-L', '$sysroot/root']" >"$sysroot/qemu.ini"
options=(--cross-file="$sysroot/cross.ini" --cross-file="$sysroot/qemu.ini" -Dwerror=true -Dbuildtype=release -Dportable=true -Dhardening=true -Db_pie=true)
BUILD_TARGETS=meson-test-prereq tools/build.sh $dir "${options[@]}"
meson test -C $dir --no-rebuild --print-errorlogs --timeout-multiplier 8 --no-suite long --no-suite scripts --no-suite thorough --no-suite lint "$@"
