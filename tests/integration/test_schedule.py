"""electctl run --schedule and --once-per: scheduled times, retries, missed runs, and electctl jobs."""
import concurrent.futures
import contextlib
import datetime
import json
import os
import random
import socket
import subprocess
import time

import pytest
from croniter import croniter

from harness.agent import free_port
from harness.electctl import NO, UNREACHABLE, WRONG_USE, YES, Electctl, advance_until_exit
from harness.postgres import Postgres
from harness.program import BUILD, SEED, Program, wait_for
from harness.redis_setup import all_count, servers  # noqa: F401
from harness.run import ATTEMPTS_USED, HELD, TIMED_OUT, address, run_once
from harness.run_fixtures import at_noon, both_ways, job, read, store  # noqa: F401
from harness.terminal import Terminal
from test_redis import on

NOON = "--schedule=0 12 * * *"  # at_noon makes this the last scheduled time for the whole test
WORK = ("--", "sh", "-c", "printf x >>work")


def zone_at(hour, minute, second=0):
    """A value of TZ in which the local time is now hour:minute:second."""
    west = (int(time.time()) - (hour * 3600 + minute * 60 + second)) % 86400
    return f"TEST{west // 3600}:{west // 60 % 60:02}:{west % 60:02}"


def jobs(*target):
    """(exit status, rows by name)."""
    code, result = Electctl().json("jobs", *target)
    return code, {row["election"]: row for row in result["jobs"]}


def state(server, name="job"):
    return jobs(*address(server))[1].get(name, {}).get("state")


@pytest.fixture
def run_at(agent, clock):
    """Runs a job through an agent, after setting the time of day to the given UTC time."""
    def run(at, *words):
        clock.step_wall(at.replace(tzinfo=datetime.timezone.utc).timestamp() - clock.time())
        code, out, err = Electctl(agent).run("run", "job", *words, TZ="UTC0")
        return code, out + err

    return run


# --- scheduled times ---


@both_ways
def test_schedule_runs_once_and_skips_silently(store):  # noqa: F811
    assert [run_once(store, "job", NOON, *WORK) for _ in range(2)] == [(0, "")] * 2
    assert read("work") == "x"


@pytest.mark.thorough
def test_thirty_nights_with_jitter_have_thirty_successes(run_at):
    rng = random.Random(SEED)
    for night in range(30):  # Berlin changes to summer time on March 29
        scheduled = datetime.datetime(2026, 3, 15, 22 if night < 14 else 21, 59) + datetime.timedelta(days=night)
        for delay in sorted(rng.uniform(-7, 120) for _ in range(2)):
            assert run_at(scheduled + datetime.timedelta(seconds=delay), "--schedule=CRON_TZ=Europe/Berlin 59 23 * * *", *WORK) == (0, "")
        assert read("work") == "x" * (night + 1)


NIGHTLY = "--schedule=0 2 * * *"


def january(day, hour, minute=0):
    return datetime.datetime(2026, 1, day, hour, minute)


def test_late_start_after_a_success_is_skipped_and_the_next_run_is_kept(run_at):
    for day in (5, 6):
        assert run_at(january(day, 2), NIGHTLY, *WORK) == run_at(january(day, 15), NIGHTLY, *WORK) == (0, "")
        assert read("work") == "x" * (day - 4)


def test_rerun_clears_an_overdue_job_and_the_next_run_is_kept(run_at, agent):
    assert run_at(january(5, 2), NIGHTLY, "--", "false")[0] == 1
    assert run_at(january(5, 15), NIGHTLY, "--", "false")[0] == 1 and state(agent) == "overdue"
    assert run_at(january(5, 16), NIGHTLY, *WORK)[0] == 0 and state(agent) == "ok"
    assert run_at(january(6, 2), NIGHTLY, *WORK) == (0, "") and read("work") == "xx"


def test_trial_run_names_its_scheduled_time_and_keeps_the_first_real_run(run_at):
    assert run_at(january(5, 20), NIGHTLY, "--", "true") == (0, (
        'electctl: late start of job "job": it counts as the run scheduled for 2026-01-05T02:00:00Z, '
        "and does not replace the run scheduled for 2026-01-06T02:00:00Z\n"))
    assert run_at(january(6, 2), NIGHTLY, *WORK) == (0, "") and read("work") == "x"


@pytest.mark.parametrize("old, last, new, first", [("0 2 * * *", january(10, 2), "0 2 * * 0", january(11, 2)),
                                                   ("0 2 * * *", january(31, 2), "@monthly", datetime.datetime(2026, 2, 1)),
                                                   ("@hourly", january(5, 1), "0 2 * * *", january(5, 2))])
def test_first_run_of_a_rarer_schedule_is_not_skipped(run_at, agent, old, last, new, first):
    assert run_at(last, "--schedule", old, *WORK) == (0, "")
    assert run_at(first, "--schedule", new, *WORK)[0] == 0
    assert read("work") == "xx" and state(agent) == "ok"


@pytest.mark.parametrize("option", [NOON, "--once-per=1d"])
def test_skip_on_a_terminal_explains_how_to_force_a_run(redis, option):
    assert run_once(redis, "job", option, *WORK) == (0, "")
    terminal = Terminal(BUILD / "electctl", "run", *address(redis), "job", option, *WORK)
    try:
        terminal.says(f"electctl: skipped: already succeeded in this period, on .*; to force a run, omit {option.partition('=')[0]}")
        assert terminal.ended() == 0
    finally:
        terminal.end()
    assert run_once(redis, "job", *WORK) == (0, "") and read("work") == "xx"


def test_schedule_accepts_tabs_and_uses_cron_tz(run_at, agent, monkeypatch):
    monkeypatch.setenv("CRON_TZ", "JST-9")
    assert run_at(january(5, 17), "--schedule=0\t2\t*\t*\t*", "--grace=0", *WORK) == (0, "")
    row = jobs(*address(agent))[1]["job"]
    assert (row["schedule"], row["due_at"]) == ("0 2 * * *", "2026-01-06T17:00:00.000Z")
    code, output = run_at(january(7, 17), "--schedule=0 2,17 * * *", *WORK)  # on time in both zones
    assert code == 0 and "ignoring CRON_TZ" not in output


def test_an_offset_from_gmt_keeps_its_posix_meaning_with_a_warning(run_at, monkeypatch):
    code, output = run_at(january(5, 12), "--schedule=CRON_TZ=GMT+3 0 9 * * *", *WORK)
    assert code == 0 and '"GMT+3" is behind UTC' in output and "2026-01-06T12:00:00Z, 2026-01-07T12:00:00Z, 2026-01-08T12:00:00Z;" in output
    monkeypatch.setenv("CRON_TZ", "UTC-3")
    code, output = run_at(january(7, 6), "--schedule=0 9 * * *", *WORK)
    assert code == 0 and '"UTC-3" is ahead of UTC' in output and "are 2026-01-08T06:00:00Z" in output
    assert read("work") == "xx"


def test_cron_tz_that_cron_ignores_skips_no_run(run_at, monkeypatch):
    monkeypatch.setenv("CRON_TZ", "JST-9")
    for hour in (9, 17):  # in Japan, both would belong to 17:00
        code, output = run_at(january(5, hour), "--schedule=0 9,17 * * *", *WORK)
        assert code == 0 and "ignoring CRON_TZ" in output
    assert read("work") == "xx"


def test_job_runs_although_cron_tz_cannot_be_loaded(run_at, monkeypatch):
    monkeypatch.setenv("CRON_TZ", "Europe/Berlni")
    code, output = run_at(january(5, 2), NIGHTLY, *WORK)
    assert code == 0 and output.startswith('electctl: ignoring CRON_TZ: cannot load time zone "Europe/Berlni"') and read("work") == "x"


def test_doubled_missed_and_future_runs_are_reported(run_at):
    def daily(*at):
        code, output = run_at(datetime.datetime(*at), "--once-per=1d", *WORK)
        assert code == 0
        return output

    assert daily(2026, 5, 1, 23, 55) == ""
    assert "runs twice around a period boundary" in daily(2026, 5, 2, 0, 5)
    assert 'no success of job "job" for the period that began at 2026-05-03T00:00:00Z' in daily(2026, 5, 4, 2)
    daily(2027, 5, 5, 2)
    assert "check the clocks" in daily(2026, 5, 5, 2)
    assert daily(2026, 5, 5, 3) == daily(2026, 5, 6, 2) == ""
    assert read("work") == "x" * 6


def test_hosts_in_different_zones_are_reported(redis, monkeypatch):
    assert run_once(redis, "job", "--once-per=1d", *WORK) == (0, "")
    monkeypatch.setenv("TZ", zone_at(6, 0))
    assert "hosts disagree about the period" in run_once(redis, "job", "--once-per=1d", *WORK)[1]


@pytest.mark.parametrize("period", ["--schedule=0 2 * * *", "--once-per=1d"])
def test_a_change_of_the_zone_drops_no_run_of_a_scheduler_that_keeps_its_time(agent, clock, period):
    """The second start is in the local period of the first, so a local time cannot identify a command's run."""
    hour = 9 if period.startswith("--schedule") else 7
    for day, zone in (5, "Etc/GMT+7"), (6, "Etc/GMT+8"):
        clock.step_wall(january(day, hour).replace(tzinfo=datetime.timezone.utc).timestamp() - clock.time())
        assert Electctl(agent).run("run", "job", period, *WORK, TZ=zone)[0] == 0
    assert read("work") == "xx"


def test_invalid_schedules_are_usage_errors(redis, monkeypatch):
    for words, message in ((["--schedule=0 25 * * *"], '--schedule: hour "25": expected values from 0 to 23'),
                           (["--schedule=0 0 31 2 *"], "no month"),
                           (["--schedule="], "--schedule"),
                           (["--schedule=CRON_TZ=Europe/Berlni @daily"], 'cannot load time zone "Europe/Berlni"'),
                           (["--schedule=CRON_TZ=America/New_York * 2 8-14 3 */7"], "never"),
                           ([NOON, "--once-per=1d"], "conflicts"),
                           ([NOON, "--once"], "conflicts"),
                           (["--attempts=2"], "--attempts requires")):
        code, output = run_once(redis, "job", *words, *WORK)
        assert code == WRONG_USE and message in output, words
    monkeypatch.setenv("TZ", "America/New_York")
    monkeypatch.setenv("TZDIR", "/nonexistent")
    assert run_once(redis, "job", NOON, *WORK)[0] == WRONG_USE and read("work") == ""
    code, output = run_once(redis, "job", "--once-per=1d", *WORK)
    assert code == 0 and "install tzdata" in output


def test_zone_of_the_schedule_does_not_reach_the_command(redis):
    assert run_once(redis, "job", "--schedule=CRON_TZ=Asia/Tokyo * * * * *", "--", "printenv", "TZ") == (0, os.environ["TZ"] + "\n")


@pytest.mark.parametrize("words, term", [([NOON], 120000), (["--schedule=*/5 * * * *"], 75000), ([NOON, "--term=1m"], 60000)])
def test_default_term_follows_the_schedule(redis, words, term):
    code, output = run_once(redis, "job", *words, "--", BUILD / "electctl", "elect", "info", "job", "-o", "json")
    assert code == 0 and json.loads(output)["term"] == term


def random_field(rng, low, high, names=()):
    def item():
        first, last = sorted(rng.sample(range(low, high + 1), 2))
        text = names[first - low] if names and rng.random() < 0.5 else first
        return rng.choice([f"{text}", f"{first}-{last}", f"{first}-{last}/{rng.randint(1, 7)}"])

    return rng.choice(["*", f"*/{rng.randint(2, high - low)}", item(), ",".join(item() for _ in range(3))])


@pytest.mark.thorough
def test_scheduled_times_match_croniter():
    """Leaves out what croniter defines differently from cron(8): clock changes, and day fields that cover every day."""
    rng = random.Random(SEED)
    queries = []
    while len(queries) < 300:
        fields = [random_field(rng, 0, 59), random_field(rng, 0, 23), random_field(rng, 1, 28),
                  random_field(rng, 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec".split()),
                  random_field(rng, 0, 6, "sun mon tue wed thu fri sat".split())]
        days, weekdays = (croniter.expand(" ".join(fields))[0][i] for i in (2, 4))
        if 30 in days or 31 in days:
            continue  # croniter searches for these days in February too, and so skips March 1
        if "*" in (fields[2], fields[4]) or not ("*" in fields[2] + fields[4] or days == ["*"] or weekdays == ["*"] or len(weekdays) == 7):
            queries.append((rng.randrange(1_700_000_000, 2_100_000_000, 60) + 30, rng.choice([0, 330, -480]), " ".join(fields)))
    lines = "".join(f"{at} CRON_TZ=TEST{-east // 60 if east <= 0 else '-5:30'} {text}\n" for at, east, text in queries)
    ours = subprocess.run([BUILD / "tests/unit/electctl/cron_times"], input=lines, capture_output=True, text=True, check=True, timeout=120)
    for (at, east, text), line in zip(queries, ours.stdout.splitlines(), strict=True):
        previous, following = (int(word) + east * 60 for word in line.split())
        # croniter's backward search skips dates in short months, so both times are checked with its forward search.
        assert croniter(text, at + east * 60).get_next() == following, (at, east, text)
        times = croniter(text, previous - 30)
        assert (times.get_next(), times.get_next()) == (previous, following), (at, east, text)


# --- retries and missed runs ---


def test_failure_after_midnight_is_retried(job, clock, monkeypatch):  # noqa: F811
    monkeypatch.setenv("TZ", zone_at(23, 55))
    first = job("--once-per=1d", command="echo started; read line; exit 1", stdin=subprocess.PIPE, term="1h")
    first.says("started")
    second = job("-v", "--once-per=1d", command="echo retried", term="1h")
    second.says("waiting,")
    clock.jump(301)
    clock.advance(2)
    first.process.stdin.close()
    assert first.ended() == 1
    assert second.ended_within(10) == 0 and "retried" in second.log


@both_ways
def test_attempts_are_limited_across_hosts_and_back_off(job, store, clock):  # noqa: F811
    hosts = [job(NOON, "--restart", "--attempts=3", command="date +%s.%N >>work; exit 42") for _ in range(2)]
    wait_for(lambda: read("work"), "the first attempt")
    assert {host.ended_within(60) for host in hosts} <= {42, ATTEMPTS_USED}
    first, second, third = map(float, read("work").split())
    assert second - first > 0.9 and third - second > 1.9
    assert all("--attempts 3 is used up" in host.output for host in hosts)
    assert run_once(store, "job", NOON, "--attempts=3", "--", "true")[0] == ATTEMPTS_USED
    assert Electctl().run("jobs", "forget", "job", *address(store))[0] == YES
    assert run_once(store, "job", NOON, "--attempts=3", "--", "true") == (0, "")


@pytest.mark.thorough
def test_attempt_whose_host_died_counts_and_shows_as_failed(job, redis, clock):  # noqa: F811
    run = job(NOON, "--attempts=1", term="1m")
    run.says("leads")
    run.crash()
    clock.jump(61)
    wait_for(lambda: state(redis) == "failed", "the lease to expire")
    assert jobs(*address(redis))[1]["job"]["last_attempt"]["result"] == "lost"
    assert run_once(redis, "job", NOON, "--attempts=1", *WORK)[0] == ATTEMPTS_USED and read("work") == ""


@both_ways
def test_missing_command_is_a_failure_that_uses_no_attempt(store, tmp_path):  # noqa: F811
    def run():
        return run_once(store, "job", NOON, "--attempts=1", "--restart", "--", "./backup.sh")

    def failure():
        code, rows = jobs(*address(store))
        return code, rows["job"]["state"], rows["job"]["last_attempt"]["status"]

    assert run() == (127, "electctl: ./backup.sh: command not found\n") and failure() == (NO, "failed", 127)
    (tmp_path / "backup.sh").write_text("#!/bin/sh\n")
    assert run() == (126, "electctl: ./backup.sh: not executable\n") and failure() == (NO, "failed", 126)
    (tmp_path / "backup.sh").chmod(0o755)
    assert run() == (0, "")
    (tmp_path / "backup.sh").unlink()
    assert run()[0] == 127 and state(store) == "ok"


def test_command_that_is_removed_after_a_success_is_a_failure(run_at, agent):
    assert run_at(january(5, 2), NIGHTLY, "--", "true") == (0, "")
    assert run_at(january(6, 2), NIGHTLY, "--", "no-such-program")[0] == 127 and state(agent) == "failed"


def test_hung_job_is_reported_and_becomes_overdue(job, redis, clock):  # noqa: F811
    clock.jump(600 - clock.time() % 600 + 1)
    job("--once-per=10m", term="1h").says("leads")
    waiter = job("-v", "--once-per=10m", term="1h")
    waiter.says("waiting,")
    clock.jump(600)
    assert waiter.ended_within(60) == HELD and 'no success of job "job"' in waiter.output and "when the period ended" in waiter.output
    clock.jump(120)
    assert state(redis) == "overdue" and jobs(*address(redis))[0] == NO


# --- hold-offs ---


@pytest.mark.parametrize("way", ["redis", *(pytest.param(way, marks=pytest.mark.thorough) for way in ("postgres", "agent"))])
def test_hold_off_does_not_count_against_wait(way, redis, agents, clock):
    """The hold-off lasts for one term, which is longer than the time that --wait 0 allows to reach the store."""
    with contextlib.ExitStack() as stack:
        if way == "postgres":
            server = stack.enter_context(Postgres()).start()
            target = ("--store", server.url())
        else:
            target = address(redis if way == "redis" else agents(**on([redis], LEASE_MAX_TERM="1h")).start())
        words = ("run", "job", "--term=30s", "--wait=0", *target)
        assert Electctl().run(*words, "--", "echo", "ran") == (0, "ran\n", "")
        if way == "postgres":
            server.crash()
        else:
            redis.call("SAVE")
            redis.kill()
            redis.start()
        run = Program().run(BUILD / "electctl", *words, "-v", "--", "echo", "ran", env={**os.environ, **clock.environment()})
        stack.callback(run.kill)
        run.wait_for(lambda: "blocked by a hold-off" in run.output, "the hold-off")
        clock.advance(10)
        assert run.running() and "ran" not in run.log
        advance_until_exit(run.process, 30)
        assert run.ended() == 0 and "ran" in run.log


# --- electctl jobs ---


@pytest.fixture(params=["redis", *(pytest.param(way, marks=pytest.mark.thorough) for way in ("agent", "postgres"))])
def target(request):
    if request.param == "postgres":
        with Postgres() as server:
            yield "--store", server.start().url()
    else:
        yield address(request.getfixturevalue(request.param))


def test_jobs_lists_each_state_and_forgets(target, tmp_path):
    def ctl(*words):
        return Electctl().run(*target, *words)

    assert ctl("run", "good", NOON, "--", "true")[0] == 0
    assert ctl("run", "plain", "--", "true")[0] == 0
    assert jobs(*target)[0] == YES
    assert ctl("run", "-k", "batch", "bad", "--once-per=1d", "--", "sh", "-c", "exit 42")[0] == 42
    assert ctl("run", "slow", NOON, "--timeout=100ms", "--", "sleep", "1000")[0] == TIMED_OUT
    assert ctl("run", "late", "--schedule=0 11 * * *", "--grace=0", "--", "false")[0] == 1
    with concurrent.futures.ThreadPoolExecutor() as pool:
        busy = pool.submit(ctl, "run", "busy", NOON, "--", "sh", "-c", "touch started; until [ -e stop ]; do sleep 0.05; done")
        try:
            wait_for((tmp_path / "started").exists, "the job to start")
            code, rows = jobs(*target)
            refusal = ctl("jobs", "forget", "busy")
        finally:
            (tmp_path / "stop").touch()
    assert code == NO and busy.result()[0] == 0 and refusal[0] == NO and "it is running" in refusal[2]
    assert {name: row["state"] for name, row in rows.items()} == {"good": "ok", "bad": "failed", "slow": "failed", "late": "overdue", "busy": "running"}
    assert rows["good"]["last_success"]["host"] == socket.gethostname() and rows["good"]["due_at"] > rows["good"]["last_success"]["at"]
    assert rows["slow"]["last_attempt"]["result"] == "timeout" and int(rows["slow"]["last_attempt"]["duration"]) >= 100
    code, out, _ = ctl("jobs", "-k", "batch")
    assert code == NO and len(out.splitlines()) == 2 and "once per 1d" in out and "failed with status 42" in out
    assert "failed with status 42" in ctl("elect", "info", "-k", "batch", "bad")[1]

    assert [ctl("jobs", "forget", name)[0] for name in ("plain", "bad", "slow", "late", "good")] == [NO, NO, YES, YES, YES]
    assert ctl("jobs", "forget", "bad", "-k", "batch")[0] == YES
    assert ctl("run", "good", NOON, "--", "false") == (0, "", "")
    assert ctl("run", "slow", NOON, "--", "true") == (0, "", "")
    code, rows = jobs(*target)
    assert code == YES and set(rows) == {"busy", "good", "slow"}


@pytest.mark.parametrize("target", ["redis", pytest.param("postgres", marks=pytest.mark.thorough)], indirect=True)
def test_jobs_fails_for_a_store_that_was_never_used(target):
    for prefix in ("ela", "typo"):
        code, out, err = Electctl().run("jobs", *target, "--key-prefix", prefix)
        assert (code, out) == (NO, "") and "check its URL and --key-prefix" in err
        assert Electctl().run("run", "job", NOON, *target, "--", "true")[0] == 0


@pytest.mark.parametrize("command, status, expected", [("true", 0, "ok"), ("false", 73, "paused")])
def test_a_retired_job_is_listed_after_an_invocation_that_does_not_start_it(agent, command, status, expected):
    run_once(agent, "job", NOON, "--", command)
    if expected == "paused":
        assert Electctl(agent).run("jobs", "pause", "job", "--for=30d")[0] == YES
    assert Electctl(agent).run("jobs", "forget", "job")[0] == YES and state(agent) is None
    assert run_once(agent, "job", NOON, "--wait=2s", "--", "echo", "ran") == (status, "") and state(agent) == expected


def test_a_job_that_was_overdue_before_a_pause_stays_overdue(agent, clock):
    def run(name, grace):
        assert Electctl(agent).run("run", name, "--once-per=1m", f"--grace={grace}", "--", "true")[0] == 0

    run("dead", "1s")
    clock.jump(150)
    run("delayed", "1s")
    pause = Program().run(BUILD / "electctl", "--host", agent.url, "pause", "--all", "--term=10m", "--", "sh", "-c", "echo paused; read _",
                          env=clock.environment(), stdin=subprocess.PIPE)
    pause.wait_for(lambda: "paused" in pause.output, "the pause")
    clock.jump(150)
    pause.write_line("")
    assert pause.ended() == 0 and (state(agent, "dead"), state(agent, "delayed")) == ("overdue", "ok")


def test_job_that_is_forgotten_on_a_quorum_stays_retired(servers, agents):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes, LEASE_MAX_TERM="1h")).start()
    all_count(agent, nodes)
    assert run_once(agent, "job", NOON, "--", "true") == (0, "") and state(agent) == "ok"
    assert Electctl(agent).run("jobs", "forget", "job")[0] == YES
    for target in (address(agent), ("--store", ",".join(node.url for node in nodes)), address(agent)):
        result = wait_for(lambda: (done := Electctl().json("jobs", *target))[0] == YES and done[1], "the store ID to be readable")
        assert result == {"jobs": []}


def test_jobs_rejects_bad_arguments_and_reports_an_unreachable_agent(redis):
    for words in (["forget"], ["list", "x"], ["forget", "x" * 300], ["forget", "a\nb"]):
        assert Electctl().run("jobs", *words, *address(redis))[0] == WRONG_USE, words
    assert Electctl().run("jobs", host=f"127.0.0.1:{free_port()}")[:2] == (UNREACHABLE, "")


def test_text_from_a_record_is_escaped(agent):
    evil = "\x1b[2J\nx"
    record = {"job": {"schedule": evil, "due_at": "2001-01-01T00:00:00Z", "attempt": {"result": "failed", "host": evil}}}
    assert Electctl(agent).run("elect", "campaign", "job", "alice", "10m")[0] == YES
    agent.json("PUT", "/elections/default/job/checkpoint", {"leader": "alice", "value": json.dumps(record)})
    for words in (["jobs"], ["elect", "info", "job"], ["run", "job", NOON, "--wait=0", "--", "true"]):
        output = "".join(Electctl(agent).run(*words)[1:])
        assert "\x1b" not in output and output.count("\\x1b[2J\\nx") == 2, output


