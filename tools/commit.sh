#!/bin/sh
# The commit that is built: git's, or what a source tarball was made from.
cd "$(dirname "$0")/.." || exit 1
[ ! -f COMMIT ] || exec cat COMMIT
[ -e .git ] || exit 1 # git would report the commit of an enclosing repository
exec git rev-parse --short=12 HEAD
