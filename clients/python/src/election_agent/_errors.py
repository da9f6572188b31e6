class ElectionError(Exception):
    """Base class of the errors in this package."""


class ConfigError(ElectionError, ValueError):
    """An option is invalid, or the agent rejected its value."""


class AuthError(ElectionError):
    """The agent rejected the credentials, or a certificate could not be verified."""


class UnavailableError(ElectionError):
    """The agent or its store is unavailable. A retry may succeed."""

    _of_store = False  # an agent responded that it cannot use its store
    _of_overload = False  # an overloaded agent rejected the request without executing it
    _is_rate_limit = False  # status 429
    _may_be_rate_limit = False  # also a proxy's 503, with which nginx reports its limits


def is_overload(error: BaseException) -> bool:
    return isinstance(error, UnavailableError) and error._of_overload


class LeaseLostError(ElectionError):
    """The agent rejected a checkpoint, because the lease has ended."""


class NotLeaderError(ElectionError):
    """The election is vacant or has another leader. Never raised to the application."""

    def __init__(self, message: str, code: object = None) -> None:
        super().__init__(message)
        self.code = code
