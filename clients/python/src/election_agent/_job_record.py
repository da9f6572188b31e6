"""The record of a scheduled job, in the format that `electctl run` stores in the checkpoint.

Times are Unix times in milliseconds, and 0 if they are unknown.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any, TypeVar

from ._errors import ElectionError
from ._schedule import EPOCH

T = TypeVar("T")

HOST_BYTES = 64
_CANDIDATE_BYTES = 240
_RECORD_BYTES = 1024
_MAX_NUMBER = 2**40
_MILLISECOND = timedelta(milliseconds=1)
_TIME = re.compile(r"(\d{4})-(\d\d)-(\d\d)T(\d\d):(\d\d):(\d\d)(?:\.(\d{3})\d*)?Z", re.ASCII)


class RecordError(ElectionError):
    """The checkpoint is not a job record, or is damaged."""


@dataclass(frozen=True)
class Success:
    invoked_at: int
    finished_at: int
    host: str
    candidate: str


@dataclass(frozen=True)
class Attempt:
    result: str
    status: int
    number: int  # 1 for the first attempt at this scheduled time
    host: str
    period: int  # the scheduled time
    invoked_at: int
    started_at: int
    duration_ms: int


@dataclass(frozen=True)
class Record:
    """Lacks the member `forgotten`, so every write clears it."""

    schedule: str = ""
    due_at: int = 0  # the job is overdue after this time
    success: Success | None = None
    attempt: Attempt | None = None


def parse_record(text: str) -> Record:
    """Ignores unknown members, as electctl does. Errors do not quote the text of a checkpoint."""
    try:
        root = json.loads(text)
    except (ValueError, RecursionError):
        root = None
    if not isinstance(root, dict):
        raise RecordError("the checkpoint is not a job record: it is not a JSON object")
    job = _member(root, "job", dict)
    success = Success(
        invoked_at=_time(root, "invoked_at"),
        finished_at=_time(root, "finished_at"),
        host=_member(root, "host", str),
        candidate=_member(root, "candidate", str),
    )
    if bool(success.invoked_at) != bool(success.finished_at):
        raise _invalid("finished_at" if success.invoked_at else "invoked_at")
    due_at = _time(job, "due_at")
    if not due_at and not success.invoked_at:  # an older electctl stores only the success
        raise _invalid("due_at")
    return Record(
        schedule=_member(job, "schedule", str),
        due_at=due_at,
        success=success if success.invoked_at else None,
        attempt=_parse_attempt(_member(job, "attempt", dict)) if "attempt" in job else None,
    )


def format_record(record: Record) -> str:
    root: dict[str, object] = {}
    job: dict[str, object] = {"schedule": record.schedule, "due_at": format_time(record.due_at)}
    if success := record.success:
        root["invoked_at"] = format_time(success.invoked_at)
        root["finished_at"] = format_time(success.finished_at)
        root["host"] = success.host
        root["candidate"] = cut(success.candidate, _CANDIDATE_BYTES)
    if attempt := record.attempt:
        job["attempt"] = {
            "result": attempt.result,
            "status": attempt.status,
            "number": attempt.number,
            "host": attempt.host,
            "period": format_time(attempt.period),
            "invoked_at": format_time(attempt.invoked_at),
            "started_at": format_time(attempt.started_at),
            "duration_ms": attempt.duration_ms,
        }
    root["job"] = job
    if len(_to_json(root).encode()) > _RECORD_BYTES:  # long names with many escapes
        root["candidate"] = ""
    return _to_json(root)


def format_time(time: int) -> str:
    text = (EPOCH + time * _MILLISECOND).isoformat(timespec="milliseconds")
    return text.replace("+00:00", "Z")


def cut(text: str, size: int) -> str:
    """Return at most `size` bytes of the text, without splitting a character."""
    return text.encode(errors="replace")[:size].decode(errors="ignore")


def _to_json(root: dict[str, object]) -> str:
    return json.dumps(root, ensure_ascii=False, separators=(",", ":"))


def _parse_attempt(members: dict[str, Any]) -> Attempt:
    for required in ("result", "period"):
        if not members.get(required):
            raise _invalid(required)
    return Attempt(
        result=_member(members, "result", str),
        status=_number(members, "status"),
        number=_number(members, "number"),
        host=_member(members, "host", str),
        period=_time(members, "period"),
        invoked_at=_time(members, "invoked_at"),
        started_at=_time(members, "started_at"),
        duration_ms=_number(members, "duration_ms"),
    )


def _member(members: dict[str, Any], name: str, kind: type[T]) -> T:
    """A missing member is empty or 0."""
    value = members.get(name, kind())
    if type(value) is not kind:
        raise _invalid(name)
    return value


def _number(members: dict[str, Any], name: str) -> int:
    value = _member(members, name, int)
    if not 0 <= value <= _MAX_NUMBER:
        raise _invalid(name)
    return value


def _time(members: dict[str, Any], name: str) -> int:
    if name not in members:
        return 0
    match = _TIME.fullmatch(_member(members, name, str))
    if not match:
        raise _invalid(name)
    year, month, day, hour, minute, second, milliseconds = map(int, match.groups("0"))
    try:
        time = datetime(year, month, day, hour, minute, second, tzinfo=timezone.utc)
    except ValueError:
        raise _invalid(name) from None
    return (time - EPOCH) // _MILLISECOND + milliseconds


def _invalid(name: str) -> RecordError:
    return RecordError(f'the checkpoint is not a job record: "{name}" is missing or invalid')
