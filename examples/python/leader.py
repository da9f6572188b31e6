#!/usr/bin/env python3
"""Work on one process at a time. Usage: leader.py NAME ELECTION ENDPOINT...

For a secured agent, set ELECTION_BEARER and ELECTION_TLS_CA.
"""
import logging
import pathlib
import signal
import sys

# Only needed to run from a checkout without installing the package.
sys.path.append(str(pathlib.Path(__file__).resolve().parent / "../../clients/python/src"))

from election_agent import Election, ElectionError, Lease


def work(lease: Lease) -> None:
    while lease.is_valid():
        print(f"working, with token {lease.fencing_token}", flush=True)
        lease.wait(0.2)


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    name, election, *endpoints = sys.argv[1:]
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    try:
        candidate = Election(election, name=name, endpoints=endpoints)
        candidate.close_on(signal.SIGTERM, signal.SIGINT)
        candidate.run(work)
    except ElectionError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
