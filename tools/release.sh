#!/usr/bin/env bash
# release.sh DIRECTORY: replaces DIRECTORY with all files of a release, built from the last commit. Publishes nothing.
set -euo pipefail
cd "$(dirname "$0")/.."
out=${1:?usage: release.sh DIRECTORY}
tools/dist.sh --check
if [ -e "$out" ] && [ ! -f "$out/SHA256SUMS" ] && [ -n "$(ls -A "$out")" ]; then
    echo "cannot replace $out: it is neither empty nor an earlier release" >&2
    exit 1
fi
git diff --quiet HEAD || echo "Uncommitted changes are not part of the release" >&2
# An interrupted or failed run must not leave something that looks like a release.
rm -rf "$out"
work=$PWD/build-release-work
rm -rf "$work"
trap 'rm -rf "$work"' EXIT
files=$work/files

tarball=$(tools/dist.sh "$files")
name=$(basename "$tarball" .tar.gz)
version=${name#election-agent-}
tar -xzf "$tarball" -C "$work"
source=$work/$name
pack() { tar --sort=name --owner=0 --group=0 --numeric-owner --mode=go=u-w --mtime="@$(git log -1 --format=%ct)" -cz "$@"; }

for architecture in amd64 arm64; do
    echo "Building the archive and the bundle for $architecture"
    archive=$(tools/archive.sh "$files" $architecture)
    tools/bundle.sh "$archive" >/dev/null
done

echo "Building the Debian packages"
tools/deb.sh "$work/deb" --release >/dev/null
mv "$work"/deb/*.deb "$files"

echo "Building the client packages"
ln -s "$PWD/clients/typescript/node_modules" "$source/clients/typescript/"
"$source/tools/clients.sh" "$files" >/dev/null
pack -f "$files/election-agent-client-$version-go.tar.gz" -C "$files" go # a directory for GOPROXY
rm -r "$files/go"

cp "$source/LICENSE" "$source/deploy/helm/election-agent/"
# This is the format and the name that `helm package` produces.
pack -f "$files/$name.tgz" -C "$source/deploy/helm" election-agent

# Each step above has read HEAD again.
if [ "$(git rev-parse --short=12 HEAD)" != "$(cat "$source/COMMIT")" ]; then
    echo "HEAD changed during the build, so the files could come from different commits; run make release again" >&2
    exit 1
fi

(cd "$files" && sha256sum -- *) >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$files"
mkdir -p "$(dirname "$out")"
mv "$files" "$out"
ls -d "$out"/*
