"""Schedules: the cron expressions of `electctl run --schedule`, and @every.

Times are Unix times in seconds. A local time is a Unix time plus the zone's UTC offset.
"""

import bisect
import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from zoneinfo import ZoneInfo

from ._errors import ConfigError

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
DAY_FIELDS_WARNING = (
    "schedule restricts both day of month and day of week, which other schedulers combine"
    " differently; restrict only the day of week, and check the date in the function"
)

_MAX_BYTES = 200
_DAY = 86400
_HORIZON = 41 * 366 * _DAY  # February 29 can take 40 years to fall on a given day of the week
_MAX_INTERVAL = 366 * _DAY
_EXTRA_FIELDS_HINT = (
    "; remove the seconds field (first in Spring and Quartz) and the year field (sixth in"
    " EventBridge, seventh in Quartz), and write days of the week as names, because 1 is Sunday in"
    " Quartz and EventBridge; for an interval in seconds, use @every, as in @every 10s"
)
_UTC_NAMES = ("UTC", "GMT", "Etc/UTC", "Etc/GMT")
_ZONE_PREFIXES = ("CRON_TZ=", "TZ=")
_MONTHS = "january february march april may june july august september october november december"
_WEEKDAYS = "sunday monday tuesday wednesday thursday friday saturday"
_SUNDAY = 7
_MACROS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


class Schedule:
    """A parsed schedule. Its methods raise ConfigError if no time matches within 41 years."""

    def __init__(self, text: str, zone: str | None = None) -> None:
        if not isinstance(text, str):
            raise ConfigError(f"must be a string, got {type(text).__name__}")
        words = re.findall(r"\S+", text, re.ASCII)
        if zone is not None:
            words.insert(0, f"CRON_TZ={zone}")
        self.text = " ".join(words)  # as stored in the record
        if (size := len(self.text.encode(errors="replace"))) > _MAX_BYTES:
            raise ConfigError(f"must be at most {_MAX_BYTES} bytes, got {size}")
        prefixes = []
        while words and words[0].startswith(_ZONE_PREFIXES):
            prefixes.append(words.pop(0))
        if len(prefixes) > 1:
            raise ConfigError("the time zone is specified twice")
        self.zone = _load_zone(prefixes[0].partition("=")[2]) if prefixes else UTC
        self._names_zone = bool(prefixes)
        self._times: _Cron | _Every
        if words and words[0].lower() == "@every":
            if prefixes:
                raise ConfigError("@every takes no time zone")
            self._times = _Every(" ".join(words[1:]))
        else:
            self._times = _Cron(_expand_macro(words), self.zone)

    def next(self, time: int) -> int:
        """Return the first scheduled time after `time`."""
        found = self._times.first(time + 1, time + _HORIZON)
        if found is None:
            raise ConfigError("the expression never matches in this time zone")
        return found

    def latest(self, time: int) -> int:
        """Return the last scheduled time at or before `time`."""
        found, low, high = None, time - _HORIZON, time
        while low <= high:
            middle = (low + high) // 2
            later = self._times.first(middle, high)
            if later is None:
                high = middle - 1
            else:
                found, low = later, later + 1
        if found is None:
            raise ConfigError("the expression never matches in this time zone")
        return found

    def local_time(self, time: int) -> int:
        """Return the local time of a scheduled time, or 0 for other times and without a zone."""
        if not isinstance(self._times, _Cron) or not self._names_zone:
            return 0
        return self._times.local_time(time) if self.next(time - 1) == time else 0

    @property
    def is_fixed(self) -> bool:
        """Whether a local time that occurs twice runs only once."""
        return isinstance(self._times, _Cron) and self._times.fixed

    def day_fields_warning(self, time: int) -> dict[str, str]:
        """Return the fields of DAY_FIELDS_WARNING, which are empty if it does not apply."""
        if not isinstance(self._times, _Cron) or not self._times.restricts_both_days:
            return {}
        times = []
        for _ in range(3):
            time = self.next(time)
            times.append(f"{EPOCH + timedelta(seconds=time):%Y-%m-%dT%H:%M:%SZ}")
        must_match = "both" if self._times.needs_both_days else "either"
        return {"must_match": must_match, "next": ", ".join(times)}


class _Every:
    """The multiples of an interval since 1970."""

    def __init__(self, text: str) -> None:
        match = re.fullmatch(r"(?:([0-9]+)h)?(?:([0-9]+)m)?(?:([0-9]+)s)?", text)
        hours, minutes, seconds = map(int, match.groups("0")) if match else (0, 0, 0)
        self._interval = hours * 3600 + minutes * 60 + seconds
        if not 0 < self._interval <= _MAX_INTERVAL:
            expected = "integers with the units h, m and s, such as 90s or 1h30m, from 1s to 8784h"
            raise ConfigError(f'@every: expected {expected}, got "{text}"')

    def first(self, start: int, end: int) -> int | None:
        found = start + -start % self._interval
        return found if found <= end else None


class _Cron:
    """Five fields, with the daylight saving rules of cron(8).

    If the minute or hour field starts with "*", the job follows the wall clock. Otherwise its time
    is fixed: a skipped time runs at the moment of the change, and a repeated time runs once.
    """

    def __init__(self, words: list[str], zone: tzinfo) -> None:
        if len(words) != len(_FIELDS):
            fields = ", ".join(field.name for field in _FIELDS)
            hint = _EXTRA_FIELDS_HINT if len(words) in (6, 7) else ""
            raise ConfigError(f"expected 5 fields ({fields}), got {len(words)}{hint}")
        words = ["*" if word == "?" else word for word in words]
        minutes, hours, self._days, self._months, weekdays = map(
            _Field.parse, _FIELDS, words, strict=True
        )
        self._weekdays = {day % _SUNDAY for day in weekdays}
        self._seconds = sorted(hour * 3600 + minute * 60 for hour in hours for minute in minutes)
        self.fixed: bool = not words[0].startswith("*") and not words[1].startswith("*")
        self.needs_both_days: bool = words[2].startswith("*") or words[4].startswith("*")
        self.restricts_both_days: bool = {words[2], words[4]}.isdisjoint(("*", "*/1"))
        self._zone = zone
        # Dates and days of the week repeat every 28 years.
        if not any(self._matches_day(day * _DAY) for day in range(28 * 366)):
            raise ConfigError("no month in the expression has that day")

    def first(self, start: int, end: int) -> int | None:
        """Return the first scheduled time from `start` to `end`, inclusive.

        Each iteration advances to a match, to midnight or to a clock change.
        """
        offset = self._offset(start - 1)
        while start <= end:
            local, matches = self._seek_in_day(start + offset)
            target = local - offset
            if self._offset(target) != offset:
                change = self._find_change(start - 1, target)
                before, offset = offset, self._offset(change)
                if self.fixed and self._matches_between(change + before, change + offset):
                    return change if change <= end else None
                start = change
            elif not matches:
                start = target
            elif self.fixed and self._is_repeated(target):
                start = target + 1
            else:
                return target if target <= end else None
        return None

    def local_time(self, scheduled: int) -> int:
        """If a clock change has skipped the match, it precedes the time that the clock shows."""
        local = (scheduled + self._offset(scheduled)) // 60 * 60
        while not self._matches_between(local, local + 1):
            local -= 60
        return local

    def _matches_day(self, local: int) -> bool:
        date = EPOCH + timedelta(seconds=local)
        day, weekday = date.day in self._days, date.isoweekday() % _SUNDAY in self._weekdays
        matches = (day and weekday) if self.needs_both_days else (day or weekday)
        return matches and date.month in self._months

    def _seek_in_day(self, local: int) -> tuple[int, bool]:
        """Return the day's first match from `local` on and True, or its end and False."""
        midnight = local - local % _DAY
        index = bisect.bisect_left(self._seconds, local - midnight)
        if index < len(self._seconds) and self._matches_day(midnight):
            return midnight + self._seconds[index], True
        return midnight + _DAY, False

    def _matches_between(self, local: int, end: int) -> bool:
        matches = False
        while local < end and not matches:
            local, matches = self._seek_in_day(local)
        return local < end

    def _offset(self, time: int) -> int:
        offset = (EPOCH + timedelta(seconds=time)).astimezone(self._zone).utcoffset()
        return int(offset.total_seconds()) if offset else 0

    def _find_change(self, low: int, high: int) -> int:
        """Return the first time after `low`, up to `high`, that has another UTC offset."""
        offset = self._offset(low)
        while high - low > 1:
            middle = (low + high) // 2
            if self._offset(middle) == offset:
                low = middle
            else:
                high = middle
        return high

    def _is_repeated(self, time: int) -> bool:
        """Return whether the local time occurs for the second time, after a clock change."""
        offset, earlier = self._offset(time), self._offset(time - _DAY)
        return earlier > offset and self._offset(time - (earlier - offset)) == earlier


@dataclass(frozen=True)
class _Field:
    name: str
    low: int
    high: int
    names: str = ""  # of the values, starting at `low`

    def parse(self, text: str) -> set[int]:
        return {value for item in text.split(",") for value in self._parse_item(item)}

    def _parse_item(self, item: str) -> range:
        """An item is "*", "A" or "A-B", each with an optional "/STEP"."""
        if "~" in item:
            raise self._error(item, "random ranges are not supported; choose one value")
        span, slash, step = item.partition("/")
        if slash and not (_is_number(step) and int(step) > 0):
            raise self._error(item, "the step must be a positive integer")
        first, dash, last = span.partition("-")
        low, high = self.low, self.high
        if span != "*":
            low = self._parse_value(item, first)
            if dash:
                high = self._parse_value(item, last)
            elif not slash:
                high = low
        if self.names == _WEEKDAYS and high == 0 and low > 0:
            high = _SUNDAY  # as in fri-sun
        if low > high:
            raise self._error(item, "the range ends before it starts; use a list of two ranges")
        return range(low, high + 1, int(step or 1))

    def _parse_value(self, item: str, text: str) -> int:
        for value, name in enumerate(self.names.split(), self.low):
            if text.lower() in (name, name[:3]):
                return value
        if _is_number(text) and self.low <= int(text) <= self.high:
            return int(text)
        names = ", or names" if self.names else ""
        raise self._error(item, f"expected values from {self.low} to {self.high}{names}")

    def _error(self, item: str, cause: str) -> ConfigError:
        return ConfigError(f'{self.name} "{item}": {cause}')


_FIELDS = (
    _Field("minute", 0, 59),
    _Field("hour", 0, 23),
    _Field("day of month", 1, 31),
    _Field("month", 1, 12, _MONTHS),
    _Field("day of week", 0, _SUNDAY, _WEEKDAYS),
)


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdigit()


def _expand_macro(words: list[str]) -> list[str]:
    text = " ".join(words).lower()
    if text in _MACROS:
        return _MACROS[text].split()
    if len(words) == 1 or text.startswith("@"):
        raise ConfigError(f"expected 5 fields, {', '.join(_MACROS)} or @every")
    return words


def _load_zone(name: str) -> tzinfo:
    if len(name) >= 2 and name[0] == name[-1] and name[0] in "\"'":
        name = name[1:-1]
    if name in _UTC_NAMES:  # needs no zone data
        return UTC
    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        advice = "use a name such as Europe/Berlin, and install tzdata if the system lacks it"
        raise ConfigError(f'unknown time zone "{name}"; {advice}') from None
