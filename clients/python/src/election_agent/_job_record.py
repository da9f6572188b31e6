"""The record of a scheduled job, in the format that `electctl run` stores in the checkpoint.

Times are Unix times in milliseconds, and 0 if they are unknown.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from ._errors import ElectionError
from ._schedule import EPOCH

RUNNER = "service"
HOST_BYTES = 64
_CANDIDATE_BYTES = 240
_ERROR_BYTES, _SHORT_ERROR_BYTES = 120, 40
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
    error: str = ""
    local_time: int = 0  # `period` in the runner's time zone data, if the schedule names a zone


@dataclass(frozen=True)
class Record:
    schedule: str = ""
    due_at: int = 0  # the job is overdue after this time
    overdue_at: int = 0  # for readers: replaces `due_at`, from which 1.2 infers a missed run
    success: Success | None = None
    attempt: Attempt | None = None
    runner: str = ""  # "service" or "command"
    next_at: int = 0  # the next scheduled time, for readers that cannot evaluate the schedule
    requested_at: int = 0  # one more time, from `electctl jobs run` or the previous schedule
    paused_until: int = 0
    retry_at: int = 0  # for readers: the earliest retry, unless `attempt` succeeds
    max_attempts: int = 0  # for readers: the limit, if `attempt` has reached it
    last_failure: Attempt | None = None  # before `attempt`, and only while that has not failed
    history: str = ""  # a letter for each time that ran before that of `attempt`
    forgotten: bool = False  # retired, so lists and alerts omit the job


def parse_record(text: str) -> Record:
    """Ignores unknown members, as electctl does. Errors do not quote the text of a checkpoint."""
    try:
        root = json.loads(text)
    except ValueError, RecursionError:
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
    # The first format has only the success. Other values with these times belong to an application.
    if not due_at and not (success.invoked_at and "host" in root and "candidate" in root):
        raise _invalid("due_at")
    return Record(
        schedule=_member(job, "schedule", str),
        due_at=due_at,
        overdue_at=_time(job, "overdue_at"),
        success=success if success.invoked_at else None,
        attempt=_parse_attempt(job, "attempt"),
        runner=_member(job, "runner", str),
        next_at=_time(job, "next_at"),
        requested_at=_time(job, "requested_at"),
        paused_until=_time(job, "paused_until"),
        retry_at=_time(job, "retry_at"),
        max_attempts=_number(job, "max_attempts"),
        last_failure=_parse_attempt(job, "last_failure"),
        history=_member(job, "history", str),
        forgotten=job.get("forgotten") is True,
    )


def is_retired_record(text: str) -> bool:
    try:
        return parse_record(text).forgotten
    except RecordError:
        return False


def format_record(record: Record) -> str:
    for text in map(_to_json, _shorter_forms(record)):
        if len(text.encode(errors="replace")) <= _RECORD_BYTES:
            break
    return text


def error_line(text: str) -> str:
    """Return the first line. Control characters become spaces, because agents reject a NUL."""
    line = re.split(r"[\r\n]", cut(text, _ERROR_BYTES))[0]
    return re.sub(r"[\x00-\x1f\x7f]", " ", line)


def format_time(time: int) -> str:
    text = (EPOCH + time * _MILLISECOND).isoformat(timespec="milliseconds")
    return text.replace("+00:00", "Z")


def cut(text: str, size: int) -> str:
    """Return at most `size` bytes of the text, without splitting a character."""
    return text.encode(errors="replace")[:size].decode(errors="ignore")


def _shorter_forms(record: Record) -> Iterator[Record]:
    """Yield the record, and then omit more and more of the members that no decision needs."""
    yield record
    yield (record := _cut_errors(record, _SHORT_ERROR_BYTES))
    success = replace(record.success, candidate="") if record.success else None
    yield (record := replace(record, success=success))
    yield (record := replace(record, last_failure=None))
    record = replace(record, history="", next_at=0, overdue_at=0, retry_at=0, max_attempts=0)
    yield (record := _cut_errors(record, 0))
    yield replace(record, success=replace(success, host="") if success else None)


def _cut_errors(record: Record, size: int) -> Record:
    def shorten(attempt: Attempt | None) -> Attempt | None:
        return replace(attempt, error=cut(attempt.error, size)) if attempt else None

    return replace(
        record, attempt=shorten(record.attempt), last_failure=shorten(record.last_failure)
    )


def _to_json(record: Record) -> str:
    root: dict[str, object] = {}
    if success := record.success:
        root["invoked_at"] = format_time(success.invoked_at)
        root["finished_at"] = format_time(success.finished_at)
        root["host"] = success.host
        root["candidate"] = cut(success.candidate, _CANDIDATE_BYTES)
    job = {
        "schedule": record.schedule,
        "due_at": format_time(record.due_at),
        "overdue_at": record.overdue_at and format_time(record.overdue_at),
        "forgotten": record.forgotten,
        "runner": record.runner,
        "next_at": record.next_at and format_time(record.next_at),
        "requested_at": record.requested_at and format_time(record.requested_at),
        "paused_until": record.paused_until and format_time(record.paused_until),
        "retry_at": record.retry_at and format_time(record.retry_at),
        "max_attempts": record.max_attempts,
        "history": record.history,
        "attempt": record.attempt and _attempt_members(record.attempt),
        "last_failure": record.last_failure and _attempt_members(record.last_failure),
    }
    root["job"] = {name: value for name, value in job.items() if value}
    return json.dumps(root, ensure_ascii=False, separators=(",", ":"))


def _attempt_members(attempt: Attempt) -> dict[str, object]:
    # It would only take space in a failure.
    has_local_time = attempt.local_time and attempt.result == "succeeded"
    return {
        "result": attempt.result,
        "status": attempt.status,
        "number": attempt.number,
        "host": attempt.host,
        "period": format_time(attempt.period),
        "invoked_at": format_time(attempt.invoked_at),
        "started_at": format_time(attempt.started_at),
        "duration_ms": attempt.duration_ms,
        **({"error": attempt.error} if attempt.error else {}),
        **({"local_time": format_time(attempt.local_time)} if has_local_time else {}),
    }


def _parse_attempt(job: dict[str, Any], name: str) -> Attempt | None:
    if name not in job:
        return None
    members = _member(job, name, dict)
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
        error=_member(members, "error", str),
        local_time=_time(members, "local_time"),
    )


def _member[T](members: dict[str, Any], name: str, kind: type[T]) -> T:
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
        time = datetime(year, month, day, hour, minute, second, tzinfo=UTC)
    except ValueError:
        raise _invalid(name) from None
    return (time - EPOCH) // _MILLISECOND + milliseconds


def _invalid(name: str) -> RecordError:
    return RecordError(f'the checkpoint is not a job record: "{name}" is missing or invalid')
