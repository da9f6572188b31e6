"""checkpoint_leader.py ENDPOINTS ELECTION...: while it leads, it reads and writes in turn, and prints each call as JSON."""
import itertools
import json
import os
import sys
import time

from election_agent import Election, Lease

TERM_S = 2
PAUSE_S = 0.1


def report(event: str, election: str, value: str | None, begin: float) -> None:
    """One system call, so that threads cannot mix their lines and a kill cannot cut one."""
    os.write(1, (json.dumps([event, election, value, begin, time.monotonic()]) + "\n").encode())


def work(election: str, lease: Lease) -> None:
    for number in itertools.count():
        begin = time.monotonic()
        report("read", election, lease.read_checkpoint(), begin)
        value, begin, outcome = f"{election}.{lease.fencing_token}.{number}", time.monotonic(), "failed"
        report("began", election, value, begin)
        try:
            lease.write_checkpoint(value)
            outcome = "stored"
        finally:
            report(outcome, election, value, begin)
        if lease.wait(PAUSE_S):
            return


def supervise(election: str) -> None:
    Election(election, endpoints=sys.argv[1], term=TERM_S).supervise(lambda lease: work(election, lease))


if __name__ == "__main__":
    for name in sys.argv[2:]:
        supervise(name)
    sys.stdin.read()
