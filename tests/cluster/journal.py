"""journal.py sidecar|library ELECTION: appends the time and the pod's name to /journal/ELECTION while the pod leads."""
import os
import signal
import socket
import sys
import time
import urllib.request
from collections.abc import Callable

client, name = sys.argv[1:]


def record_while(leads: Callable[[], bool]) -> None:
    """Reads the clock first, so that a line never has a later time than its check."""
    while (at := time.clock_gettime(time.CLOCK_BOOTTIME)) and leads():
        with open(f"/journal/{name}", "a") as journal:
            journal.write(f"{at:.2f} {socket.gethostname()}\n")
        time.sleep(0.2)


def sidecar_leads() -> bool:
    try:
        with urllib.request.urlopen(os.environ["ELECTOR_LEADER_URL"], timeout=2):
            return True
    except OSError:
        return False


if client == "library":
    from election_agent import Election

    with Election(name) as election:
        election.close_on(signal.SIGTERM)
        election.run(lambda lease: record_while(lease.is_valid))
else:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    while True:
        record_while(sidecar_leads)
        time.sleep(0.2)
