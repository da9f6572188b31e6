#!/usr/bin/env bash
# Lists everything that is missing or too old to build the three programs. Meson would stop at the first one.
# With --packages, prints "DEBIAN_PACKAGE VERSION" for each of them instead, and succeeds.
set -euo pipefail

read -ra cc <<<"${CC:-cc}"

has_header() { "${cc[@]}" -E -x c - <<<"#include <$1>" >/dev/null 2>&1; }

program() { # NAME VERSION
    command -v "$1" >/dev/null && { [ "$2" = 0 ] || printf '%s\n' "$2" "$("$1" --version)" | sort -CV; }
}

library() { # NAME VERSION
    pkg-config --atleast-version="$2" "$1" 2>/dev/null && return
    case $1 in
    glibc) has_header gnu/libc-version.h ;;
    llhttp) has_header llhttp.h || [ -f /usr/share/llhttp/llhttp.c ] ;;
    lmdb) ! pkg-config --exists lmdb 2>/dev/null && has_header lmdb.h ;; # its authors provide no .pc file
    *) return 1 ;;
    esac
}

# The kind, the name, the minimum version or 0, and the Debian package. "a|b" is a if the release has it, otherwise b.
requirements=(
    "program ${cc[0]} 0 gcc"
    "program meson 1.0.0 meson"
    "program ninja 0 ninja-build"
    "program pkg-config 0 pkg-config"
    "program python3 0 python3"
    "program protoc 0 protobuf-compiler"
    "program protoc-gen-c 0 protobuf-c-compiler"
    "library glibc 0 libc6-dev"
    "library hiredis 0.14 libhiredis-dev"
    "library jansson 2.13 libjansson-dev"
    "library libcurl 7.87 libcurl4-openssl-dev"
    "library libnghttp2 1.52 libnghttp2-dev"
    "library libpq 10 libpq-dev"
    "library libprotobuf-c 1.4 libprotobuf-c-dev"
    "library libssl 3.0 libssl-dev"
    "library libuv 1.44 libuv1-dev"
    "library libxxhash 0 libxxhash-dev"
    "library llhttp 0 libllhttp-dev|node-llhttp"
    "library lmdb 0.9.24 liblmdb-dev"
    "library yaml-0.1 0 libyaml-dev"
    "library zlib 0 zlib1g-dev"
)

missing=()
for requirement in "${requirements[@]}"; do
    read -r kind name version package <<<"$requirement"
    if "$kind" "$name" "$version"; then
        continue
    elif [ "${1:-}" = --packages ]; then
        echo "$package $version"
        continue
    fi
    [ "$version" = 0 ] || name+=" >= $version"
    [ "$kind" = program ] || kind="development files"
    [ "$name" != glibc ] || kind+="; musl is not supported"
    missing+=("$name ($kind)")
done
if [ ${#missing[@]} -gt 0 ]; then
    echo "Missing build requirements; install them with your package manager:" >&2
    printf '    %s\n' "${missing[@]}" >&2
    exit 1
fi
