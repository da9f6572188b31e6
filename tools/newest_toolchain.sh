#!/usr/bin/env bash
# Compiles every C file of the build with conda-forge's newest gcc and cmocka, and fails on a warning. It requires micromamba.
# The other libraries are Debian's. To update the two, remove .deps/gcc, .deps/cmocka and build-toolchain.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/deps.sh build toolchain
for package in gcc cmocka; do
    if [ ! -e .deps/$package/.installed ]; then
        echo "cannot install $package from conda-forge; check that micromamba is installed" >&2
        exit 1
    fi
done

# This gcc has its own sysroot, and does not search Debian's multiarch directories.
multiarch=$(cc -print-multiarch)
export CC="gcc --sysroot=/ -B/usr/lib/$multiarch -idirafter /usr/include/$multiarch"
export PATH=$PWD/.deps/gcc/bin:$PATH PKG_CONFIG_PATH=$PWD/.deps/cmocka/lib/pkgconfig
export C_INCLUDE_PATH=$PWD/.deps/cmocka/include # a system header, as it is for users
echo "Compiling with gcc $(gcc -dumpfullversion) and cmocka $(pkg-config --modversion cmocka)"

# Many warnings come from the optimizer, so it stays on. Debug information and linking would only cost time.
BUILD_WERROR=true BUILD_TARGETS=build.ninja tools/build.sh build-toolchain -Dbuildtype=release
if grep . build-toolchain/unbuilt.txt >&2; then exit 1; fi
ninja -C build-toolchain -t targets rule c_COMPILER | xargs ninja -C build-toolchain --quiet -k 0
echo "1 passed, 0 failed, 0 skipped"
