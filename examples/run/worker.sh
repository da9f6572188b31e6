#!/bin/sh
# Work that must run on one host at a time. SIGTERM stops it between two steps.
trap 'echo "worker stopped"; exit 0' TERM
while :; do
    echo "working with token $ELECTION_TOKEN"
    sleep 1
done
