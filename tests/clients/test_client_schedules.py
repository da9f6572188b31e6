"""Compares the schedules of each library with those of electctl, for random expressions and times."""
import datetime
import random
import subprocess
import zoneinfo

import pytest

import job_programs
from harness.program import BUILD, SEED

# Santiago and Havana change their clocks at midnight, Lord Howe by half an hour, and Troll by two hours.
ZONES = ["Europe/Berlin", "America/New_York", "America/Santiago", "America/Havana", "Australia/Lord_Howe", "Antarctica/Troll"]
NOW = 1_750_000_000
SETTLED_UNTIL = 1_640_000_000  # December 2021
MAX_CLOCK_CHANGE_S = 7200


@pytest.fixture(scope="module", params=[pytest.param(one, marks=pytest.mark.xdist_group(f"{one}-rules")) for one in job_programs.languages("rules")])
def rules(request):
    program = job_programs.Rules(request.param)
    yield program
    program.kill()


def random_field(rng, low, high, names=()):
    def value(number):
        return rng.choice([names[number - low], names[number - low].upper()[:3]]) if number - low < len(names) and rng.random() < 0.4 else number

    def item():
        first, last = map(value, sorted(rng.choices(range(low, high + 1), k=2)))
        return rng.choice([f"{first}", f"{first}-{last}", f"{first}-{last}/{rng.randint(1, 7)}", f"{first}/{rng.randint(1, 9)}"])

    return rng.choice(["*", "?", f"*/{rng.randint(1, high + 2)}", item(), item(), f"{item()},{item()}"])


def random_expression(rng):
    months = "january february march april may june july august september october november december".split()
    weekdays = "sunday monday tuesday wednesday thursday friday saturday".split()
    return " ".join([random_field(rng, 0, 59), random_field(rng, 0, 23), random_field(rng, 1, 31), random_field(rng, 1, 12, months),
                     random_field(rng, 0, 7, weekdays)])


def clock_changes(zone, year):
    """Returns the first full hour after each change."""
    start = int(datetime.datetime(year, 1, 1, tzinfo=datetime.timezone.utc).timestamp())

    def changes(times, step):
        offsets = [datetime.datetime.fromtimestamp(at, zoneinfo.ZoneInfo(zone)).utcoffset() for at in (times[0] - step, *times)]
        return [at for at, before, after in zip(times, offsets, offsets[1:]) if before != after]

    return [hour for day in changes(range(start, start + 365 * 86400, 86400), 86400) for hour in changes(range(day - 82800, day + 1, 3600), 3600)]


def check_against_electctl(rules, queries):
    """cron_times prints the times before and after a time, so the latest one takes a second query."""
    lines = "".join(f"{at + later} {text}\n" for at, text in queries for later in (1, 0))
    printed = subprocess.run([BUILD / "tests/unit/electctl/cron_times"], input=lines, capture_output=True, text=True, check=True, timeout=240,
                             env={"TZ": "UTC"}).stdout.splitlines()
    ours = rules.ask([("times", *query) for query in queries])
    for query, found, after, at in zip(queries, ours, printed[::2], printed[1::2], strict=True):
        if at == "invalid":
            assert found[0] == "error", (query, found)
            continue
        latest, following = after.split()[0], int(at.split()[1])
        # Node.js, Java and the system have zone data of different ages, which can disagree about recent and future offsets.
        tolerance = MAX_CLOCK_CHANGE_S if "TZ=" in query[1] and following > SETTLED_UNTIL else 0
        assert found[0] == latest and abs(int(found[1]) - following) <= tolerance, (query, found, after, at)
    return [found for found in ours if found[0] != "error"]


@pytest.mark.repetition(quick="python")
def test_scheduled_times_match_electctl(rules):
    rng = random.Random(SEED)
    texts = [random_expression(rng) for _ in range(80)]
    texts += ["@yearly", "@annually", "@monthly", "@WEEKLY", "@daily", "@midnight", "@hourly", "0 0 * * fri-sun", "0 0 29 2 */7", "0 0 13 * 5"]
    prefixes = ["", "TZ=Asia/Kathmandu ", "CRON_TZ='Asia/Tokyo'  ", *(f"CRON_TZ={zone} " for zone in ZONES)]
    queries = [(rng.randrange(1_500_000_000, SETTLED_UNTIL, rng.choice([1, 60])), rng.choice(prefixes) + text) for text in texts]
    assert len(check_against_electctl(rules, queries)) > 70


@pytest.mark.repetition(quick="python")
def test_daylight_saving_changes_match_electctl(rules):
    """The years are past ones, on which the zone data of all runtimes agree."""
    rng, queries = random.Random(SEED), []
    for zone in ZONES:
        for change in clock_changes(zone, rng.choice([2019, 2020, 2021])):
            for _ in range(20):
                minute = rng.choice(["0", "30", "15,45", "0-59/20", "*", "*/30", "59"])
                hour = rng.choice(["0", "1", "2", "3", "23", "0-3", "23,0", "*", "*/2"])
                at = change + 900 * rng.randint(-12, 12) + rng.choice([-1, 0, 1])
                queries.append((at, f"CRON_TZ={zone} {minute} {hour} * * {rng.choice(['*', '*', 'sun', 'sat'])}"))
    assert len(check_against_electctl(rules, queries)) == len(ZONES) * 2 * 20


@pytest.mark.repetition(quick="python")
def test_damaged_expressions_are_rejected_like_electctl_rejects_them(rules):
    rng, queries = random.Random(SEED), []
    for _ in range(150):
        text = random_expression(rng)
        index = rng.randrange(len(text))
        queries.append((NOW, text[:index] + rng.choice(["", *"0179*/-,? x"]) + text[index + rng.randint(0, 1):]))
    assert 0 < len(check_against_electctl(rules, queries)) < len(queries)
