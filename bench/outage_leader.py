"""A leader for degraded.py, with the election's name and the term in seconds as arguments.

It prints "ready", and campaigns after one line of input. Each further line writes a checkpoint.
"""
import sys
import threading

from election_agent import Election, ElectionError, Lease

leases: list[Lease] = []


def emit(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def work(lease: Lease) -> None:
    leases.append(lease)
    emit("started")
    lease.wait()
    emit("stopped")


election = Election(sys.argv[1], term=float(sys.argv[2]))
emit("ready")
sys.stdin.readline()
threading.Thread(target=election.run, args=[work], daemon=True).start()
for value in sys.stdin:
    try:
        leases[-1].write_checkpoint(value.strip())
        emit(f"written {value.strip()}")
    except ElectionError as error:
        emit(f"not written: {error}")
