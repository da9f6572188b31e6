"""Warns on local:// about values that every agent rejects, whatever its settings.

An error would break programs that only ever run on local://.
"""

import logging
import re

from ._config import Config
from ._errors import ConfigError

_MAX_NAME_BYTES = 253
_MAX_GROUP_BYTES = 230
_MAX_CHECKPOINT_BYTES = 1024
_SUFFIX_BYTES = 13
_MAX_PRIORITY = 1_000_000
_MAX_OPTION_MS = 3_600_000
_MIN_TERM_MS, _MAX_TERM_MS = 100, 24 * 24 * 3_600_000  # the range of the agent's settings
_NOT_IN_TEXT = re.compile(r"[\x00\ud800-\udfff]")


def check_election(config: Config, kind: str, election: str) -> None:
    if not re.fullmatch(r"[A-Za-z0-9._-]{1,63}", kind):
        _warn(config, "kind: must be 1 to 63 characters of A-Z a-z 0-9 . _ -")
    _check_name(config, "election", election, _MAX_NAME_BYTES)
    _check_name(config, "name", config.name, _name_limit(config, suffixes=1))
    _check_range(config, "priority", config.priority, 0, _MAX_PRIORITY)
    _check_range(config, "term", config.term_ms, _MIN_TERM_MS, _MAX_TERM_MS, " ms")
    for option in ("fail_back_delay", "min_tenure", "lock_delay"):
        _check_range(config, option, config.campaign_fields[option], 0, _MAX_OPTION_MS, " ms")
    check_text(config, "metadata", str(config.campaign_fields["metadata"]))


def check_group(config: Config, group: str) -> None:
    """Check the limits that a group has in addition to those of an election."""
    if "/" in group or _size(group) > _MAX_GROUP_BYTES:
        _warn(config, f'group: must be at most {_MAX_GROUP_BYTES} bytes without "/"')
    if _name_limit(config, suffixes=2) < _size(config.name) <= _name_limit(config, suffixes=1):
        _check_name(config, "name", config.name, _name_limit(config, suffixes=2))


def check_text(config: Config, option: str, text: str) -> bool:
    """Return whether an agent would accept the characters."""
    if invalid := _NOT_IN_TEXT.search(text):
        _warn(config, f"{option}: must be valid Unicode without NUL")
    return not invalid


def require_checkpoint(value: str, local: bool) -> None:
    """Reject what an agent would not store, so that it fails no write that it is merged with."""
    if not isinstance(value, str):
        raise TypeError(f"value: must be a string, got {type(value).__name__}")
    if not 1 <= (size := _size(value)) <= _MAX_CHECKPOINT_BYTES:
        raise ConfigError(f"value: must be between 1 and {_MAX_CHECKPOINT_BYTES} bytes, got {size}")
    if not local and _NOT_IN_TEXT.search(value):
        advice = "encode binary data, and do not truncate text inside a character"
        raise ConfigError(f"value: must be valid Unicode without NUL; {advice}")


def _name_limit(config: Config, suffixes: int) -> int:
    return _MAX_NAME_BYTES - (0 if config.exact_name else suffixes * _SUFFIX_BYTES)


def _size(text: str) -> int:
    return len(text.encode(errors="replace"))


def _check_name(config: Config, option: str, name: str, limit: int) -> None:
    if _size(name) > limit or re.search(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]", name):
        _warn(config, f"{option}: must be 1 to {limit} bytes of UTF-8 without control characters")


def _check_range(
    config: Config, option: str, value: object, low: int, high: int, unit: str = ""
) -> None:
    digits = re.fullmatch(r"([0-9]+)(\.0)?", str(value))
    if not digits or not low <= int(digits[1]) <= high:
        _warn(config, f"{option}: must be between {low} and {high}{unit}, got {value}")


def _warn(config: Config, problem: str) -> None:
    config.log.write(logging.WARNING, "value works only with local://", error=problem)
