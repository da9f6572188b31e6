#!/usr/bin/env bash
# deb.sh DIRECTORY [--release]: Debian packages of the last commit, built from its source tarball. Prints their paths.
set -euo pipefail
cd "$(dirname "$0")/.."
out=$1
rm -rf "$out"
mkdir -p "$out/source"
tar -xzf "$(tools/dist.sh "$out")" -C "$out/source" --strip-components=1
log=$out/build.log
date=$(git log -1 --format=%cD)
stamp=$(TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=%cd)
version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" "$out/source/meson.build")
# Only a release has the plain version. Other packages sort by their commit's time: before the release (~) until it is
# tagged, and after it (+) from then on.
if [ "${2:-}" != --release ]; then
    if [ -n "$(git tag --merged HEAD --list "v$version")" ]; then version+=+$stamp; else version+=~$stamp; fi
fi
cd "$out/source"
cp -r deploy/debian debian
cat >debian/changelog <<END
election-agent ($version-1) unstable; urgency=medium

  * Built from commit $(cat COMMIT); CHANGELOG.md says what is new.

 -- $(sed -n 's/^Maintainer: //p' debian/control)  $date
END
dpkg-buildpackage -b -us -uc >"../$(basename "$log")" 2>&1 || { tail -40 "../$(basename "$log")" >&2; exit 1; }
cd - >/dev/null
rm -rf "$out/source"
ls "$out"/*.deb
