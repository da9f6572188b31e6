"""The rules that have no I/O: schedules, the decisions in jobs/decisions.json, and the handling of failing work."""
import datetime
import json
import random
import subprocess
import zoneinfo

import pytest

import job_programs
from harness.program import BUILD, SEED

# Santiago and Havana change their clocks at midnight, Lord Howe by half an hour, and Troll by two hours.
ZONES = ["Europe/Berlin", "America/New_York", "America/Santiago", "America/Havana", "Australia/Lord_Howe", "Antarctica/Troll"]
NOW = 1_750_000_000
INVALID = {
    "": "expected 5 fields (minute, hour, day of month, month, day of week), got 0",
    "* * * *": "got 4",
    "0 0 2 * * ?": "got 6; remove the seconds field of Spring and Quartz",
    "60 * * * *": 'minute "60": expected values from 0 to 59',
    "* 24 * * *": 'hour "24": expected values from 0 to 23',
    "* * 0 * *": 'day of month "0": expected values from 1 to 31',
    "* * L * *": 'day of month "L": expected values from 1 to 31',
    "* * * janu *": 'month "janu": expected values from 1 to 12, or names',
    "* * * * 8": 'day of week "8": expected values from 0 to 7, or names',
    "1,,2 * * * *": 'minute "": expected values',
    "-1 * * * *": 'minute "-1": expected values',
    "+1 * * * *": 'minute "+1": expected values',
    "٣ * * * *": "expected values",
    "99999999999999999999 * * * *": "expected values",
    "*/0 * * * *": 'minute "*/0": the step must be a positive integer',
    "*/ * * * *": "the step must be a positive integer",
    "* 22-2 * * *": 'hour "22-2": the range ends before it starts',
    "0~30 * * * *": 'minute "0~30": random ranges are not supported',
    "0 0 30 2 *": "no month in the expression has that day",
    "daily": "expected 5 fields, @hourly, @daily",
    "@reboot": "expected 5 fields, @hourly, @daily, @midnight, @weekly, @monthly, @yearly, @annually or @every",
    **{f"@every {text}": "@every: expected an integer with the unit s, m or h" for text in ("", "30", "0s", "1.5h", "1h30m", "1d", "-5s", "8785h")},
    "CRON_TZ=UTC @every 1h": "@every takes no time zone",
    **{f"CRON_TZ={zone} @daily": f'unknown time zone "{zone}"' for zone in ("Europe/Berlim", "Europe", "../zoneinfo/UTC", "")},
    "CRON_TZ=UTC TZ=Asia/Tokyo @daily": "the time zone is specified twice",
    "CRON_TZ=America/New_York * 2 8-14 3 */7": "never matches in this time zone",
    "0," * 96 + "0 * * * *": "must be at most 200 bytes, got 201",
}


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
        assert found[0] == "error" if at == "invalid" else found == [after.split()[0], at.split()[1]], (query, found, after, at)
    return [found for found in ours if found[0] != "error"]


def test_scheduled_times_match_electctl(rules):
    rng = random.Random(SEED)
    texts = [random_expression(rng) for _ in range(80)]
    texts += ["@yearly", "@annually", "@monthly", "@WEEKLY", "@daily", "@midnight", "@hourly", "0 0 * * fri-sun", "0 0 29 2 */7", "0 0 13 * 5"]
    prefixes = ["", "TZ=Asia/Kathmandu ", "CRON_TZ='Asia/Tokyo'  ", *(f"CRON_TZ={zone} " for zone in ZONES)]
    queries = [(rng.randrange(1_500_000_000, 1_780_000_000, rng.choice([1, 60])), rng.choice(prefixes) + text) for text in texts]
    assert len(check_against_electctl(rules, queries)) > 70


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


def test_damaged_expressions_are_rejected_like_electctl_rejects_them(rules):
    rng, queries = random.Random(SEED), []
    for _ in range(150):
        text = random_expression(rng)
        index = rng.randrange(len(text))
        queries.append((NOW, text[:index] + rng.choice(["", *"0179*/-,? x"]) + text[index + rng.randint(0, 1):]))
    assert 0 < len(check_against_electctl(rules, queries)) < len(queries)


def test_intervals_count_from_1970(rules):
    queries = [("times", at, f"@every {text}") for at, text in ((NOW, "1s"), (NOW, "7s"), (NOW - 1, "40s"), (NOW, "90m"), (NOW, "024h"))]
    assert [list(map(int, found)) for found in rules.ask(queries)] == [
        [NOW, NOW + 1], [NOW, NOW + 7], [NOW - 40, NOW], [1749999600, 1750005000], [1749945600, 1750032000]]


def test_an_invalid_schedule_is_rejected_with_its_cause(rules):
    for (text, cause), found in zip(INVALID.items(), rules.ask([("times", NOW, text) for text in INVALID])):
        assert found[0] == "error" and cause in found[1], (text, found)


def test_the_stored_text_names_a_zone_only_if_one_was_given(rules):
    cases = [("  0  2 * *   * ", "", "0 2 * * *"), ("@daily", "Europe/Berlin", "CRON_TZ=Europe/Berlin @daily"), ("@daily", "UTC", "CRON_TZ=UTC @daily"),
             ("TZ=Asia/Tokyo  @daily", "", "TZ=Asia/Tokyo @daily"), ("CRON_TZ=UTC @daily", "UTC", "the time zone is specified twice"),
             ("@every 1h", "UTC", "@every takes no time zone")]
    found = rules.ask([("add", NOW * 1000, text, zone, "a", 7) for text, zone, _ in cases])
    assert [words[1] for words in found] == [expected for _, _, expected in cases]


def milliseconds(text):
    return round(datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() * 1000)


def expand(value):
    """In the table, a time such as "@2 02:00:00" is on that day of March 2025, in UTC."""
    if isinstance(value, dict):
        return {key: expand(member) for key, member in value.items()}
    if isinstance(value, str) and value[:1] == "@" and value[1:2].isdigit():
        day, time = value[1:].split()
        return f"2025-03-{int(day):02}T{time if '.' in time else time + '.000'}Z"
    return value


def test_decisions(rules):
    """A case adds a job and takes steps. A step's record is a name in "records", an object or a text, or else the previous step's."""
    table = json.loads((job_programs.HERE / "decisions.json").read_text())
    commands, expectations = [], []

    def record(value):
        return expand(table["records"].get(value, value) if isinstance(value, str) else value)

    for title, case in table["cases"].items():
        commands.append(("add", milliseconds(expand(case["added"])), case.get("schedule", "0 2 * * *"), "", case.get("host", "a"), case.get("attempts", 7)))
        expectations.append((title, "added", None))
        stored = None
        for step in case["steps"]:
            now = milliseconds(expand(step["now"]))
            stored = record(step["record"]) if "record" in step else stored
            [outcome] = step.keys() & {"wait", "register", "run", "finished", "pause", "error"}
            if outcome == "finished":
                commands.append(("finish", now, step["result"], step["duration_ms"], "a.1"))
            elif outcome == "pause":
                commands.append(("pause", now))
            else:
                commands.append(("decide", now, json.dumps(stored) if isinstance(stored, dict) else stored or ""))
            expected = milliseconds(expand(step["wait"])) if outcome == "wait" else record(step[outcome])
            stored = expected if isinstance(expected, dict) else stored
            expectations.append((f"{title}, at {step['now']}", outcome, expected))

    for (where, outcome, expected), found in zip(expectations, rules.ask(commands)):
        assert found[0] == outcome, (where, found)
        if outcome == "error":
            assert expected in found[1], where
        elif outcome != "added":
            assert json.loads(found[1]) == expected, where


def test_a_damaged_record_is_an_error_or_gives_a_decision(rules):
    rng = random.Random(SEED)
    text = json.dumps(expand(json.loads((job_programs.HERE / "decisions.json").read_text())["records"]["succeeded on 1"]))
    now = milliseconds(expand("@2 02:00:00"))
    damaged = [text[:index] + rng.choice(["", *'09-"{}[],:.eZ\\', "null", "1e99"]) + text[index + rng.randint(0, 3):]
               for index in rng.choices(range(len(text)), k=300)]
    found = rules.ask([words for one in damaged for words in (("add", now - 1, "0 2 * * *", "", "a", 7), ("decide", now, one))])
    assert {"error", "run"} <= {words[0] for words in found[1::2]} <= {"error", "run", "wait", "register"}


# The term is 10 s, and times are in seconds. A step is a command of the rules program, with the expected pause or state after "=".
FAILING_WORK = {
    "the second failure yields, for ten terms": """election
        began 0 a; failed 0 a = 0.5 1; failures 0 = 1 preempts; began 1 a; failed 1 a = 1 2; failures 100 = 2 yields; failures 101 = 0 preempts""",
    "the pause doubles up to one term": """election
        began 0 a; failed 0 a; began 1 a; failed 1 a; began 20 a; failed 20 a = 2 4; began 30 a; failed 30 a = 4 8; began 40 a; failed 40 a = 5 10""",
    "a call that runs for a term ends the series": """election
        began 0 a; failed 0 a; began 1 a; failed 1 a; began 2 a; failures 11 = 2 yields; failures 12 = 0 preempts
        failed 12 a; failures 12 = 1 preempts""",
    "a short call without a failure does not end it": """election
        began 0 a; failed 0 a; began 1 a; returned 2 a = 0 0; failures 2 = 1 preempts; began 3 a; failed 3 a; failures 3 = 2 yields""",
    "recovery takes twice as long as the slowest failure": """election
        began 0 a; failed 80 a; began 81 a; failed 82 a; began 83 a; failures 241 = 2 yields; failures 243 = 0 preempts""",
    "a call of over five minutes was working": """election
        began 0 a; failed 301 a; began 302 a; failed 603 a; failures 603 = 1 preempts""",
    "a process yields for as long as its work has been failing": """election
        began 0 a; failed 0 a; began 199 a; failed 199 a; failures 397 = 0 yields; failures 398 = 0 preempts""",
    "an old failure is forgotten": """election
        began 0 a; failed 0 a; began 200 a; failed 200 a; failures 200 = 1 preempts""",
    "a shard is left vacant once it has been failing for a term": """shards
        began 0 a; failed 0 a = 0.5 1; began 9 a; failed 9 a = 1 2; began 10 a; failed 10 a = 10 10""",
    "failures of different shards are not consecutive": """shards
        began 0 a; began 0 b; failed 1 a; failed 1 b; failures 1 = 1 preempts""",
    "only a shard that began after the failure shows a recovery": """shards
        began 0 b; began 1 a; failed 1 a; began 2 a; failed 2 a; failures 20 = 2 yields; began 20 c; failures 30 = 0 preempts""",
}


def test_failing_work(rules):
    for title, text in FAILING_WORK.items():
        kind, *steps = text.replace("\n", ";").split(";")
        commands = [(name, int(at) * 1000, *rest) for name, at, *rest in (step.partition("=")[0].split() for step in steps)]
        for step, found in zip(steps, rules.ask([("supervise", 0, 10000, kind), *commands])[1:]):
            expected = step.partition("=")[2].split()
            if "failures" in step:
                assert found == expected, (title, step)
            elif expected:
                assert float(expected[0]) <= float(found[0]) / 1000 <= float(expected[1]), (title, step)
