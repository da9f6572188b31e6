"""Leader election through Election Agent.

An election runs a function while this process is the leader, and cancels it before another
process can be elected::

    def lead(lease):
        while not lease.wait(1):
            schedule(lease.fencing_token)

    Election("scheduler").run(lead)
"""

from ._asyncio import AsyncElection
from ._election import Election, Leader
from ._errors import AuthError, ConfigError, ElectionError, UnavailableError
from ._lease import CancelReason, Lease

__all__ = [
    "AsyncElection",
    "AuthError",
    "CancelReason",
    "ConfigError",
    "Election",
    "ElectionError",
    "Leader",
    "Lease",
    "UnavailableError",
]
