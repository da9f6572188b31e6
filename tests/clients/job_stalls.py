"""Shared by the tests in which a private agent keeps the job of a stalled process."""
import contextlib
import re
import urllib.request

from harness.agent import BUILD, free_port, wait_for

STALLED = "job's process is stalled"
RECOVERED = "job's process is no longer stalled"
RENEWALS_PER_TERM = 3  # of the agent, rounded up


class PrivateAgent:
    """`prefix` starts a command under it."""

    def __init__(self, *options):
        self.port = free_port()
        self.prefix = [BUILD / "election-agent", "exec", *options, f"--admin.port={self.port}", "--bind=127.0.0.1", "--"]

    def renewals(self):
        """Returns how many renewals the agent has made for stalled processes, or None while it restarts."""
        with contextlib.suppress(OSError):
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{self.port}/metrics", timeout=30) as page:
                return float(re.search(r"^election_agent_stalled_job_renewals_total\S* (\S+)$", page.read().decode(), re.M)[1])
        return None

    def renews_for_a_term(self):
        [before] = wait_for(lambda: (count := self.renewals()) is not None and [count], "the agent's metrics")
        wait_for(lambda: (self.renewals() or 0) >= before + RENEWALS_PER_TERM, "the agent to renew the lease for a term", 20)
