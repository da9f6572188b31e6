from operator import itemgetter

import pytest
from vectors import load, milliseconds

from election_agent import ConfigError, Jobs
from election_agent._schedule import Schedule

TABLE = load("schedules.json")


@pytest.mark.parametrize("row", TABLE["times"], ids=itemgetter("schedule"))
def test_scheduled_times(row: dict[str, str]) -> None:
    schedule = Schedule(row["schedule"], row.get("zone"))
    at, latest, following = (milliseconds(row[key]) // 1000 for key in ("at", "latest", "next"))
    assert (schedule.latest(at), schedule.next(at)) == (latest, following)


@pytest.mark.parametrize("row", TABLE["stored"], ids=itemgetter("text"))
def test_stored_text(row: dict[str, str]) -> None:
    assert Schedule(row["schedule"], row.get("zone")).text == row["text"]


@pytest.mark.parametrize("row", TABLE["invalid"], ids=itemgetter("schedule"))
def test_an_invalid_schedule_is_rejected_with_its_cause(row: dict[str, str]) -> None:
    with pytest.raises(ConfigError) as error:
        Schedule(row["schedule"], row.get("zone")).next(1_750_000_000)
    assert row["error"] in str(error.value)


@pytest.mark.parametrize("row", TABLE["days"], ids=itemgetter("schedule"))
def test_two_day_fields_cause_one_warning(
    row: dict[str, str], caplog: pytest.LogCaptureFixture
) -> None:
    fields = Schedule(row["schedule"]).day_fields_warning(milliseconds(row["at"]) // 1000)
    assert " ".join(fields.values()) == row["text"]
    Jobs(endpoints="local://").add("report", row["schedule"], lambda _lease, _at: None)
    assert caplog.text.count("schedule restricts both") == bool(fields)
