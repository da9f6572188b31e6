"""Works in one container at a time. `election-agent exec` provides the agent's address and bearer token."""
import contextlib
import signal

from election_agent import Election, Lease


def work(lease: Lease) -> None:
    while lease.is_valid():
        print(f"working, with token {lease.fencing_token}", flush=True)
        lease.wait(1)


signal.signal(signal.SIGTERM, signal.default_int_handler)
with contextlib.suppress(KeyboardInterrupt):  # run() resigns before it raises
    Election("scheduler").run(work)
