#!/usr/bin/env bash
# archive.sh DIRECTORY amd64|arm64: builds the archive of the three programs from the last commit, and prints its path.
# With --check, only reports whether this machine can build archives.
set -euo pipefail
cd "$(dirname "$0")/.."

# A newer glibc redirects common functions, such as strtol(), to symbols that glibc 2.34 lacks.
if ! grep -qsx VERSION_CODENAME=bookworm /etc/os-release || [ "$(dpkg --print-architecture)" != amd64 ]; then
    echo "release archives must be built on Debian 12 for amd64; use a debian:12 container" >&2
    exit 1
fi
tools/dist.sh --check
[ "${1:-}" != --check ] || exit 0

out=${1:-} architecture=${2:-} libraries=
options=(-Dbuildtype=release -Dtests=false -Dportable=true -Dhardening=true -Db_pie=true -Dc_link_args=-s)
case $architecture in
amd64) ;;
arm64)
    tools/sysroot.sh build-sysroot >&2
    libraries=$PWD/build-sysroot/root
    options+=(--cross-file="$PWD/build-sysroot/cross.ini")
    ;;
*) echo "usage: archive.sh DIRECTORY amd64|arm64" >&2; exit 2 ;;
esac

work=$PWD/build-archive-$architecture
rm -rf "$work"
trap 'rm -rf "$work"' EXIT
tarball=$(tools/dist.sh "$work")
mkdir "$work/source"
tar -xzf "$tarball" -C "$work/source" --strip-components=1
name=$(basename "$tarball" .tar.gz)-linux-$architecture
top=$work/$name
build=$work/source/build
programs=(election-agent electctl elector)
CC=clang-22 BUILD_TARGETS=${programs[*]} "$work/source/tools/build.sh" build "${options[@]}" >&2
install -D -t "$top/bin" "${programs[@]/#/$build/}"
tools/check_portable.sh "$top"/bin/*

install -D -m 644 -t "$top" "$work/source/LICENSE"
cat >"$top/README" <<END
Election Agent: leader election as a service

Copy the programs in bin to a directory in PATH. Each has --help.

  election-agent  The server. By default, it listens on localhost without authentication.
  electctl        Runs a command on one host at a time, and inspects elections.
  elector         A leader election sidecar for Kubernetes.

They need glibc 2.34, OpenSSL 3 (libssl3 on Debian) and zlib. PostgreSQL also requires libpq, and
Kubernetes libcurl.

The manual is in the source archive, $(basename "$tarball"). Start with docs/tutorial.md.
END
install -D -m 644 /usr/share/doc/node-llhttp/copyright "$top/licenses/llhttp" # compiled from source
# The link commands name the system's static libraries by absolute path.
linked=$(ninja -C "$build" -t commands -s "${programs[@]}" | grep -oP ' /\S*/lib\K[^/ ]+(?=\.a\b)' | sort -u)
for library in $linked; do
    package=lib$library-dev
    [ "$library" != uv_a ] || library=uv package=libuv1-dev
    install -m 644 "$libraries/usr/share/doc/$package/copyright" "$top/licenses/lib$library"
done
# Debian's copyright files refer to the text of common licenses instead of including it.
common=$(cat "$top"/licenses/* | grep -oP '/usr/share/common-licenses/[\w.-]*\w' | sort -u)
for file in $common; do
    install -D -m 644 -t "$top/licenses/common-licenses" "$file"
done
cat >"$top/licenses/README" <<END
These are Debian's copyright files for the libraries that are linked into the programs. They also
list the licenses of build scripts, tools and packaging files, which the programs do not contain.
END

mkdir -p "$out"
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mode=go=u-w --mtime="@$(git log -1 --format=%ct)" \
    -czf "$out/$name.tar.gz" "$name"
echo "$out/$name.tar.gz"
