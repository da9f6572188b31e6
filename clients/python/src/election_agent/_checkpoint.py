"""The requests that read and write an election's checkpoint."""

from __future__ import annotations

from ._client import Client, Reply
from ._errors import AuthError, ConfigError, LeaseLostError, NotLeaderError, UnavailableError

_TIMEOUT = 5.0


class Checkpoint:
    """The checkpoint, as seen by the holder of one lease. Thread-safe."""

    def __init__(self, client: Client, path: str, leader: str, token: int) -> None:
        self._client = client
        self._path = path.replace("/election/", "/elections/", 1) + "/checkpoint"
        self._lease = {"leader": leader, "token": token}

    def read(self) -> str | None:
        try:
            return self._call("GET", None).value
        except NotLeaderError:
            return None

    def write(self, value: str) -> None:
        try:
            self._call("PUT", {**self._lease, "value": value})
        except NotLeaderError as error:
            raise LeaseLostError(str(error)) from None

    def _call(self, method: str, body: dict[str, object] | None) -> Reply:
        client, failures = self._client.for_path(self._path), 0
        while True:
            try:
                return client.call(method, body, _TIMEOUT)
            except (AuthError, ConfigError, UnavailableError):
                failures += 1
                if failures >= client.round_length:
                    raise
