"""Leader election through Election Agent.

An election runs a function while this process is the leader, and cancels it before another
process can be elected::

    def lead(lease):
        while not lease.wait(1):
            schedule(lease.fencing_token)

    Election("scheduler").run(lead)

Inside a service, use `supervise`, which runs in the background and survives failures of the work.
`Shards` spreads numbered shards over all running processes instead of electing one leader.
`Jobs` completes scheduled jobs once per scheduled time.
"""

from ._async_jobs import AsyncJobs
from ._async_shards import AsyncShards
from ._asyncio import AsyncElection
from ._election import Election, Status
from ._errors import AuthError, ConfigError, ElectionError, LeaseLostError, UnavailableError
from ._jobs import Jobs, JobsStatus, JobStatus
from ._lease import CancelReason, Lease
from ._lookup import Leader
from ._shards import Shards, shard_of

__all__ = [
    "AsyncElection",
    "AsyncJobs",
    "AsyncShards",
    "AuthError",
    "CancelReason",
    "ConfigError",
    "Election",
    "ElectionError",
    "JobStatus",
    "Jobs",
    "JobsStatus",
    "Leader",
    "Lease",
    "LeaseLostError",
    "Shards",
    "Status",
    "UnavailableError",
    "shard_of",
]
