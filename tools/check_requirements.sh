#!/usr/bin/env bash
# Lists all missing build requirements, for systems without apt. Meson would stop at the first one.
set -euo pipefail

read -ra cc <<<"${CC:-cc}"
programs=("${cc[0]}" meson ninja pkg-config python3 protoc protoc-c)
libraries=(
    "libuv >= 1.44" "libnghttp2 >= 1.52" "libprotobuf-c >= 1.4" "libssl >= 3.0" "hiredis >= 0.14" "libpq >= 10" "jansson >= 2.13" "lmdb >= 0.9.24"
    "cmocka >= 1.1.5" "libcurl >= 7.87" libxxhash yaml-0.1 zlib
)

has_header() { "${cc[@]}" -E -x c - <<<"#include <$1>" >/dev/null 2>&1; }
has_archive() { [ -f "$("${cc[@]}" "-print-file-name=$1")" ]; }

missing=()
for program in "${programs[@]}"; do
    command -v "$program" >/dev/null || missing+=("$program (program)")
done
for library in "${libraries[@]}"; do
    pkg-config --exists "$library" 2>/dev/null || missing+=("$library (development files)")
done
if command -v "${cc[0]}" >/dev/null; then
    has_header gnu/libc-version.h || missing+=("glibc (development files; musl is not supported)")
    has_header llhttp.h || [ -f /usr/share/llhttp/llhttp.c ] || missing+=("llhttp (development files)")
    has_archive libuv.a || has_archive libuv_a.a || missing+=("libuv (static library)")
    has_archive libjansson.a || missing+=("jansson (static library)")
fi
if [ ${#missing[@]} -gt 0 ]; then
    echo "Missing build requirements; install them with your package manager:" >&2
    printf '    %s\n' "${missing[@]}" >&2
    exit 1
fi
