#!/usr/bin/env bash
# Lists everything that is missing or too old or too new to build the three programs, and the next step. Meson would stop at the first one.
# With --packages, prints "DEBIAN_PACKAGE VERSION" for each of them instead.
# shellcheck disable=SC2317 # compiler(), program() and library() are called by name
set -euo pipefail

read -ra cc <<<"$("$(dirname "$0")/compiler.sh")"
# Meson checks the version of a compiler that $CC selects. An old cc is good enough to look for headers.
command -v "${cc[0]}" >/dev/null && has_compiler=true || has_compiler=false cc=(cc)
if ! $has_compiler && [ "${CC:-clang-22}" != clang-22 ]; then
    echo "cannot find the compiler \"$CC\"; unset CC, or set it to GCC 16 or clang 22" >&2
    exit 1
fi

has_header() { "${cc[@]}" -E -x c - <<<"#include <$1>" >/dev/null 2>&1; }

# Prints the installed version if it is lower than VERSION.
outdated() { # KIND NAME VERSION
    local found
    [ "$3" != 0 ] || return 0
    case "$1 $2" in
    program*) found=$("$2" --version) ;;
    *glibc) found=$(getconf GNU_LIBC_VERSION | sed 's/.* //') ;;
    *) found=$(pkg-config --modversion "$2") ;;
    esac 2>/dev/null || return 0
    printf '%s\n' "$3" "$found" | sort -CV || echo "$found"
}

compiler() { $has_compiler; }

program() { # NAME VERSION
    command -v "$1" >/dev/null && { [ "$2" = 0 ] || printf '%s\n' "$2" "$("$1" --version)" | sort -CV; }
}

library() { # NAME VERSION
    if [ "$1" = glibc ]; then
        has_header gnu/libc-version.h && [ -z "$(outdated library "$@")" ]
        return
    fi
    pkg-config --atleast-version="$2" "$1" 2>/dev/null && return
    case $1 in
    llhttp) has_header llhttp.h || [ -f /usr/share/llhttp/llhttp.c ] ;;
    lmdb) ! pkg-config --exists lmdb 2>/dev/null && has_header lmdb.h ;; # its authors provide no .pc file
    *) return 1 ;;
    esac
}

# Also reads the version from the header, because LMDB may have no .pc file.
lmdb_is_too_new() {
    local flags
    [[ $(pkg-config --modversion lmdb 2>/dev/null) != [1-9]* ]] || return 0
    read -ra flags <<<"$(pkg-config --cflags lmdb 2>/dev/null)"
    "${cc[@]}" "${flags[@]}" -E -dM -x c - <<<"#include <lmdb.h>" 2>/dev/null | grep '^#define MDB_VERSION_MAJOR [1-9]' >/dev/null
}

# The kind, the name, the minimum version or 0, and the packages of Debian, Fedora and Arch Linux.
# "a|b" is a if the release has it, otherwise b.
requirements=(
    "compiler compiler 0 clang-22 gcc gcc"
    "program meson 1.0.0 meson meson meson"
    "program ninja 0 ninja-build ninja-build ninja"
    "program pkg-config 0 pkg-config pkgconf-pkg-config pkgconf"
    "program python3 0 python3 python3 python"
    "program protoc 0 protobuf-compiler protobuf-compiler protobuf"
    "program protoc-gen-c 0 protobuf-c-compiler protobuf-c-compiler protobuf-c"
    "library glibc 2.34 libc6-dev glibc-devel glibc"
    "library hiredis 0.14 libhiredis-dev hiredis-devel hiredis"
    "library jansson 2.13 libjansson-dev jansson-devel jansson"
    "library libcurl 7.87 libcurl4-openssl-dev libcurl-devel curl"
    "library libnghttp2 1.52 libnghttp2-dev libnghttp2-devel libnghttp2"
    "library libpq 10 libpq-dev libpq-devel postgresql-libs"
    "library libprotobuf-c 1.4 libprotobuf-c-dev protobuf-c-devel protobuf-c"
    "library libssl 3.0 libssl-dev openssl-devel openssl"
    "library libuv 1.44 libuv1-dev libuv-devel libuv"
    "library libxxhash 0 libxxhash-dev xxhash-devel xxhash"
    "library llhttp 0 libllhttp-dev|node-llhttp llhttp-devel llhttp"
    "library lmdb 0.9.24 liblmdb-dev lmdb-devel lmdb"
    "library yaml-0.1 0 libyaml-dev libyaml-devel libyaml"
    "library zlib 0 zlib1g-dev zlib-devel zlib"
)

install=()
if command -v apt-get >/dev/null; then
    : # deps.sh installs the packages
elif command -v dnf >/dev/null; then
    install=(dnf install)
elif command -v pacman >/dev/null; then
    install=(pacman -S --needed)
fi

missing=() packages=() too_old=false
for requirement in "${requirements[@]}"; do
    read -r kind name version debian fedora arch <<<"$requirement"
    if "$kind" "$name" "$version"; then
        continue
    elif [ "${1:-}" = --packages ]; then
        echo "$debian $version"
        continue
    fi
    if [ "${install[0]:-}" = dnf ]; then package=$fedora; else package=$arch; fi
    [[ " ${packages[*]:-} " == *" $package "* ]] || packages+=("$package")
    found=$(outdated "$kind" "$name" "$version")
    case $kind in
    compiler) kind=program name="GCC >= 16 or clang >= 22" found=$(cc -dumpversion 2>/dev/null || true) ;;
    library) kind="development files" ;;
    esac
    [ "$name" != glibc ] || kind+="; musl is not supported"
    [ -z "$found" ] || kind="found $found" too_old=true
    [ "$version" = 0 ] || name+=" >= $version"
    missing+=("$name ($kind)")
done
# Installing a package does not help here, so --packages leaves this error to Meson.
if [ "${1:-}" != --packages ] && lmdb_is_too_new; then
    echo "LMDB 1.0 and later are not supported, because the embedded store cannot read their file format." >&2
    echo "Replace it with LMDB 0.9, or use the release archive, which includes that version." >&2
    [ ${#missing[@]} -gt 0 ] || exit 1
fi
[ ${#missing[@]} -gt 0 ] || exit 0

exec >&2
echo "Missing build requirements:"
printf '    %s\n' "${missing[@]}"
if $too_old; then
    echo "The versions found are too old. Upgrade them, or run the agent with Docker Compose:"
elif [ ${#install[@]} -gt 0 ]; then
    [ "$(id -u)" = 0 ] || install=(sudo "${install[@]}")
    echo "To install them, run:"
    echo "    ${install[*]} ${packages[*]}"
    echo "If this system lacks a package, run the agent with Docker Compose:"
else
    echo "Install them with your package manager, or run the agent with Docker Compose:"
fi
echo "    docker compose -f deploy/compose.yaml up --build --wait"
exit 1
