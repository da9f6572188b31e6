#!/usr/bin/env bash
# dist.sh DIRECTORY: a source tarball of the last commit, which builds without git. Prints its path.
# With --check, only reports whether it can be built.
set -euo pipefail
cd "$(dirname "$0")/.."
# Without this check, git would archive the files and name the commit of an enclosing repository.
[ -e .git ] || { echo "packages are built from the last commit; use a Git checkout, not a source tarball" >&2; exit 1; }
[ "$1" != --check ] || exit 0
name=election-agent-$(git show HEAD:meson.build | sed -n "s/^  version: '\(.*\)',$/\1/p")
mkdir -p "$1"
git archive --prefix="$name/" --add-virtual-file="$name/COMMIT:$(git rev-parse --short=12 HEAD)" -o "$1/$name.tar.gz" HEAD
echo "$1/$name.tar.gz"
