#!/usr/bin/env bash
# check_portable.sh PROGRAM...: fails if a program needs more than glibc 2.34, OpenSSL 3.0 and zlib 1.2.11, which RHEL 9 has.
set -euo pipefail
export LC_ALL=C

is_available() { # SYMBOL_VERSION
    local newest
    case $1 in
    GLIBC_[0-9]*) newest=GLIBC_2.34 ;;
    OPENSSL_[0-9]*) newest=OPENSSL_3.0.0 ;;
    ZLIB_[0-9]*) newest=ZLIB_1.2.11 ;;
    *) return 1 ;;
    esac
    printf '%s\n' "$1" $newest | sort -CV
}

status=0
for program; do
    libraries=$(readelf --dynamic "$program" | sed -n 's/.*(NEEDED).*\[\(.*\)\]$/\1/p')
    for library in $libraries; do
        case $library in
        libc.so.6 | libm.so.6 | ld-linux-*.so.* | libssl.so.3 | libcrypto.so.3 | libz.so.1) ;;
        *) echo "$program is not portable: it needs $library" >&2; status=1 ;;
        esac
    done
    versions=$(readelf --version-info --wide "$program" | sed -n 's/.* Name: \([^ ]*\) .* Version: .*/\1/p')
    for version in $versions; do
        is_available "$version" && continue
        symbols=$(readelf --dyn-syms --wide "$program" | sed -n "s/.* \([^ ]*\)@$version .*/\1/p" | xargs)
        echo "$program is not portable: it needs $version${symbols:+ for $symbols}" >&2
        status=1
    done
done
exit $status
