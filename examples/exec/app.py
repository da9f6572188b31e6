"""Works in one container at a time. `election-agent exec` provides the agent's address and bearer token."""
import signal

from election_agent import Election, Lease


def work(lease: Lease) -> None:
    while lease.is_valid():
        print(f"working, with token {lease.fencing_token}", flush=True)
        lease.wait(1)


if __name__ == "__main__":
    election = Election("scheduler")
    election.close_on(signal.SIGTERM, signal.SIGINT)
    election.run(work)
