#!/usr/bin/env bash
# Creates the virtual environment .deps/venv with the packages of tests/requirements.txt, unless it is up to date.
# With --check, its exit status only reports whether the environment is up to date.
set -euo pipefail
cd "$(dirname "$0")/.."
venv=.deps/venv

# An environment contains absolute paths, so a checkout that was moved or copied needs a new one.
wanted=$(pwd -P && cat .python-version tests/requirements.txt)
is_current() { [[ -x $venv/bin/python3 && $(cat $venv/.installed 2>/dev/null) = "$wanted" ]]; }
if [ "${1:-}" = --check ]; then
    is_current
    exit
fi

# One installation at a time: two targets may be running.
mkdir -p .deps
exec 9<.deps
flock 9
! is_current || exit 0

rm -rf $venv
echo "Installing Python packages in $venv"
if ! output=$(exec 2>&1 && python3 -m venv $venv && $venv/bin/python3 -m pip install --quiet -r tests/requirements.txt); then
    tail -n 10 <<<"$output" >&2
    echo "cannot install the Python packages; if a proxy uses a private CA, set PIP_CERT to its certificate file" >&2
    exit 1
fi
echo "$wanted" >$venv/.installed
