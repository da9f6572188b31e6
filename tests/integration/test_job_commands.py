"""electctl jobs run, pause, resume and show on every store. The test acts as the service's replica; tests/clients uses real ones."""
import json
import os
import re
import shlex
import signal
import subprocess
import time
import types
import urllib.parse

import pytest
import yaml

from harness import clock as clocks
from harness.alerts import RULES, Recording
from harness.electctl import NO, WRONG_USE, YES, Electctl
from harness.events import Events
from harness.faulty_link import FaultyLink
from harness.pairs import LONG, eventually, postgres_for
from harness.postgres import PgBouncer
from harness.previous import SAMPLE, released
from harness.program import BUILD, NotYet, Program, wait_for
from harness.redis_setup import all_count, managed, servers  # noqa: F401
from harness.rest_calls import campaign, leader_of, resign
from harness.run import HELD
from harness.run_fixtures import at_noon, read  # noqa: F401

PAST, FUTURE = "2020-01-01T02:00:00.000Z", "2090-01-01T02:00:00.000Z"
ERROR = "OSError: \x1b[2J\r<b>é"
ESCAPED = r"OSError: \x1b[2J\r<b>é"
NOON = "--schedule=0 12 * * *"
WORK = ("--", "sh", "-c", "printf x >>work")
thorough = pytest.mark.thorough
on_one_agent = pytest.mark.parametrize("site", ["embedded"], indirect=True)


def attempt(result, period=PAST, **members):
    return {"result": result, "status": int(result == "failed"), "number": 1, "host": "web-1", "period": period, "invoked_at": period,
            "started_at": period, "duration_ms": 0, **members}


class Site:
    """The replica's agent, and the operator's ways to reach its store: another agent, and the URL."""

    def __init__(self, request, agent, other, url=None, database=None):
        self.request, self.agent, self.database = request, agent, database
        self.targets = [("--host", other.url)] + ([("--store", url)] if url else [])

    def run(self, *words):
        return Electctl().run(*self.targets[-1], *words)

    def start(self, *words, target=None, program=BUILD / "electctl"):
        command = Program().run(program, *(target or self.targets[-1]), *words, env={**os.environ, **clocks.environment()})
        self.request.addfinalizer(command.kill)
        return command

    def show(self, name="job"):
        return json.loads(self.run("jobs", "show", name, "-o", "json")[1])

    def stored(self, name="job"):
        return json.loads(self.agent.json("GET", f"/elections/default/{name}/checkpoint")[1]["value"])["job"]

    def write(self, name="job", keeps_lease=False, term=LONG, **members):
        wait_for(lambda: campaign(self.agent, name, "web-1", term)[1].get("elected"), "the replica's lease")
        record = {"job": {"schedule": "0 2 * * *", "due_at": FUTURE, "runner": "service", **members}}
        path = name if "/" in name else f"default/{name}"
        assert self.agent.json("PUT", f"/elections/{path}/checkpoint", {"leader": "web-1", "value": json.dumps(record)})[0] == 200
        assert keeps_lease or resign(self.agent, name, "web-1")[0] == 200


@pytest.fixture(params=["redis", *(pytest.param(name, marks=thorough) for name in ("embedded", "quorum", "postgres", "pgbouncer"))])
def site(request, agents):
    if request.param == "embedded":
        agent = agents(EMBEDDED_PATH=":memory:").start()
        return Site(request, agent, agent)
    nodes, database = [], None
    if request.param == "redis":
        url = request.getfixturevalue("redis").url
    elif request.param == "quorum":
        nodes = request.getfixturevalue("servers")(3)
        url = ",".join(node.url for node in nodes)
    else:
        server = database = postgres_for(request)
        if request.param == "pgbouncer":
            server = PgBouncer(server)
            request.addfinalizer(server.stop)
            server.start()
        url = server.url()
    pair = [agents(name, DRIVER=None, EMBEDDED_PATH=None, STORE=url).start() for name in ("one", "two")]
    for agent in pair:
        request.addfinalizer(agent.stop)
        if nodes:
            all_count(agent, nodes)
    return Site(request, *pair, url, database)


def printed(command, text, wait=wait_for):
    command.wait_for(lambda: text in command.output, repr(text), 60, wait)


@pytest.mark.repetition
def test_commands_reach_a_replica_at_another_agent(site):
    for target in site.targets:
        check_commands(site, target, target[0].lstrip("-"))

    def common_list():
        """Equal text also shows that the API's message has exactly the fields of the view."""
        lists = {Electctl().run("jobs", "-o", "json", *target)[1] for target in site.targets}
        return lists.pop() if len(lists) == 1 else NotYet(lists)

    # Through a pooler, the other agent lists a change only after its next poll.
    assert json.loads(wait_for(common_list, "equal lists"))["jobs"][0] == site.show("host")


def check_commands(site, target, name):
    def jobs(*words):
        return Electctl().run("jobs", *words, *target)

    def notified(times):
        wait_for(lambda: sum(line.startswith(f"resigned {name} electctl/jobs.") for line in events.words()) == times, "the command's resignation")

    failure = attempt("failed", error=ERROR, number=7)
    with Events(site.agent, "/elections/default/events") as events:
        wait_for(lambda: "complete" in events.words(), "the snapshot")
        for words in (["run"], ["pause", "--for=1h"], ["resume"], ["show"], ["forget"]):
            code, _, err = jobs(*words, "typo")
            assert code == NO and "no such job" in err
        assert site.agent.json("GET", "/elections/default/typo")[0] == 404

        site.write(name, keeps_lease=True, attempt=attempt("running"))
        pause = site.start("jobs", "pause", name, "--for=1h", target=target)
        printed(pause, 'waiting, because it is running on "web-1"')
        assert leader_of(site.agent, name) == "web-1"
        site.write(name, attempt=failure)
        assert pause.ended() == YES
        notified(1)
        assert site.stored(name)["attempt"] == failure and site.show(name)["state"] == "paused"
        assert "it is paused until" in jobs("run", name)[2]
        assert jobs("resume", name)[:2] == (YES, f"{name} is resumed\n")
        notified(2)

        run = site.start("jobs", "run", name, target=target)
        notified(3)
        assert (site.stored(name)["requested_at"], site.stored(name)["attempt"]["number"]) == (PAST, 0)
        site.write(name, attempt=attempt("succeeded", started_at="2020-01-02T00:00:00.000Z"), last_failure=failure, history="sf", next_at=FUTURE)
        assert run.ended() == YES and f"{name} on web-1: succeeded" in run.output
        shown = site.show(name)
        assert (shown["history"], shown["last_failure"]["error"], shown["next_at"]) == ("sfr", ERROR, FUTURE)


@on_one_agent
def test_forget_keeps_the_candidate_name_that_token_rules_can_specify(site):
    site.write()
    assert site.run("jobs", "forget", "job")[0] == YES and "electctl/forget" in site.run("elect", "info", "job")[1]


@on_one_agent
def test_output_explains_a_new_job_and_a_failure(site):
    site.write()
    assert "never run" in site.run("jobs")[1] and "never run" in site.run("jobs", "show", "job")[1] and site.show()["state"] == "ok"
    run = site.start("jobs", "run", "job")
    site.write(attempt=attempt("failed", wait_for(lambda: site.stored().get("requested_at"), "the request"), error=ERROR))
    assert run.ended() == NO
    for output in (run.output, site.run("jobs")[1], site.run("jobs", "show", "job")[1], site.run("elect", "info", "job")[1]):
        assert ESCAPED in output and "web-1" in output and "never run" not in output


@on_one_agent
def test_all_pauses_the_idle_jobs_of_one_kind_first(site):
    site.write("busy", keeps_lease=True)
    site.write("idle")
    site.write("old", runner="")
    site.write("other/job")
    code, _, err = site.run("jobs", "pause", "busy", "--for=1h", "--wait=0")
    assert code == NO and "nothing was changed" in err
    pause = site.start("jobs", "pause", "--all", "--for=2d")
    printed(pause, "busy: waiting")
    printed(pause, "idle is paused")
    assert site.show("idle")["state"] == "paused"
    site.write("busy")
    assert pause.ended() == NO and "upgrade" in pause.output
    assert [row["state"] for row in site.agent.json("GET", "/jobs")[1]["jobs"]] == ["paused", "paused", "ok", "ok"]
    code, out, err = site.run("jobs", "resume", "--all")
    assert (code, out) == (YES, "busy is resumed\nidle is resumed\nold is not paused\n") and 'other kinds: "other" (1)' in err
    assert site.run("jobs", "resume", "--all", "--kind=typo")[0] == NO


def test_all_covers_every_kind_on_one_connection_and_shortens_no_pause(site, request):
    def connections():
        return int(re.search(r"total_connections_received:(\d+)", str(request.getfixturevalue("redis").call("INFO", "stats")))[1])

    names = ["billing/invoices", *(f"job-{n}" for n in range(20))]
    for name in names:
        site.write(name)
    site.write("purge", paused_until=FUTURE)
    wait_for(lambda: site.run("jobs", "-o", "json")[1].count('"election"') == len(names) + 1, "the list")
    is_counted = request.node.callspec.params["site"] == "redis"
    before = is_counted and connections()
    code, out, err = site.run("jobs", "pause", "--all", "--kind=*", "--for=1h")
    assert not is_counted or connections() - before < len(names) / 2
    assert code == YES and out.count(" is paused until ") == len(names) + 1 and out.startswith("billing/invoices is paused")
    assert "default/purge: keeping its longer pause" in err and site.stored("purge")["paused_until"] == FUTURE
    assert "paused until 20" in site.run("jobs", "list", "--kind=billing")[1]


@on_one_agent
def test_all_waits_for_the_running_jobs_at_once(site):
    for name in "a", "b":
        site.write(name, keeps_lease=True, attempt=attempt("running"))
    pause = site.start("jobs", "pause", "--all", "--for=1h")
    printed(pause, "b: waiting")
    site.write("b")
    printed(pause, "b is paused")
    pause.signal(signal.SIGINT)
    assert pause.ended() == -signal.SIGINT and "interrupted; the pause is stored for 1 of 2 jobs" in pause.output


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@on_one_agent
def test_an_interrupted_pause_reports_whether_it_is_stored(site, number):
    site.write(keeps_lease=True, attempt=attempt("running"))
    for options, waiting, state in ([], "not paused yet", "not stored"), (["--cancel"], "waiting for the canceled run", "stored"):
        pause = site.start("jobs", "pause", "job", "--for=1h", *options)
        printed(pause, waiting)
        pause.signal(number)
        assert pause.ended() == -number and f"interrupted; the pause is {state}" in pause.output
        assert ("paused_until" in site.stored()) == (state == "stored")


@on_one_agent
def test_a_pause_is_reported_as_stored_as_soon_as_its_write_has_succeeded(site, managed):  # noqa: F811
    site.write()
    link = managed(FaultyLink(types.SimpleNamespace(port=site.agent.http_port)))
    link.stall_requests("DELETE /election/")  # the resignation that follows the write
    pause = site.start("jobs", "pause", "job", "--for=1h", target=("--host", f"http://127.0.0.1:{link.port}"))
    pause.wait_for(lambda: link.stalled, "the resignation")
    pause.signal(signal.SIGINT)
    assert pause.ended() == -signal.SIGINT and "interrupted; the pause is stored" in pause.output


def test_cancel_stores_the_pause_and_leaves_no_vacancy_before_the_old_deadline(site):
    for target in site.targets:
        name = target[0].lstrip("-")
        site.write(name, keeps_lease=True, attempt=attempt("running"))
        pause = site.start("jobs", "pause", name, "--for=1h", "--cancel", "--wait=0", target=target)
        assert pause.ended() == NO and "the pause is stored, but --wait has expired" in pause.output
        assert site.agent.json("PATCH", f"/election/default/{name}", {"leader": "web-1", "term": LONG})[0] == 409
        lease = campaign(site.agent, name, "web-2", LONG)[1]
        assert lease["leader"].startswith("electctl/jobs.") and int(lease["expires_in"]) > 10000 and site.stored(name)["paused_until"]


@pytest.mark.parametrize("runner", [0, -1], ids=["host", "store"])
@pytest.mark.repetition(quick="redis-host")
def test_cancel_stops_a_command_and_no_other_host_retries_it(site, runner):
    def run(name, *words):
        return site.start("run", name, NOON, "-v", *words, target=site.targets[runner])

    for target in site.targets:
        name = target[0].lstrip("-")
        first = run(name, "--", "sh", "-c", "echo started-$0; exec sleep 600", "work")
        printed(first, "started-work")
        second = run(name, *WORK)
        printed(second, "leads")
        assert site.start("jobs", "pause", name, "--for=1h", "--cancel", target=target).ended() == YES
        # An agent rejects the host's renewal, after which it stores no result.
        assert first.ended() == 75 and site.stored(name)["attempt"]["result"] == ("aborted" if "--store" in site.targets[runner] else "running")
        printed(second, "the job is paused")
        assert read("work") == ""


@on_one_agent
def test_a_name_from_another_kind_is_suggested_in_a_form_that_can_be_pasted(site):
    site.write("billing/it's%20$HOME")
    for name in "it's $HOME", "billing/it's $HOME":
        code, _, err = site.run("jobs", "show", name)
        assert code == NO and site.run("jobs", "show", *shlex.split(re.search(r"did you mean (.*)\?", err)[1]))[0] == YES


@thorough
@on_one_agent
def test_the_command_in_an_alert_can_be_pasted(site, tmp_path):
    rules = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]
             if re.search(r"`electctl (jobs show|elect info)", rule.get("annotations", {}).get("action", ""))]
    names = ["invoices", "-it's $(exit) *"]
    for name in names:
        site.write(f"billing/{urllib.parse.quote(name)}")
    series = [{"series": f'fires{{kind="billing",election="{name}"}}', "values": "1"} for name in names]
    alerts = [{"alert": "Any", "expr": "fires", "labels": {"rule": rule["alert"]}, "annotations": rule["annotations"]} for rule in rules]
    (tmp_path / "rules.json").write_text(json.dumps({"groups": [{"name": "all", "rules": alerts}]}))
    (tmp_path / "test.json").write_text(json.dumps({"rule_files": ["rules.json"], "tests": [
        {"interval": "1m", "input_series": series, "alert_rule_test": [{"eval_time": "0m", "alertname": "Any"}]}]}))
    # promtool prints the alerts that it did not expect.
    report = subprocess.run(["promtool", "test", "rules", "test.json"], cwd=tmp_path, capture_output=True, text=True, timeout=240, check=False).stderr
    commands = [json.loads(f'"{text}"') for text in re.findall(r"`(electctl [^`]*)`", report)]
    assert len(rules) == 5 and len(commands) == len(rules) * len(names), report
    for command in commands:
        done = subprocess.run(["sh", "-c", f"'{BUILD}'/{command}"], env={"ELECTCTL_HOST": site.agent.url}, capture_output=True, text=True, timeout=60, check=False)
        assert "0 2 * * *" in done.stdout, (command, done)


def test_help_explains_each_subcommand():
    text = Electctl().run("help", "jobs", host="none")[1]
    assert re.findall(r"^  ([a-z]+)\b.*\n {6}[A-Z]", text, re.M) == ["list", "show", "run", "pause", "resume", "forget"]


@pytest.mark.timed
@thorough
@pytest.mark.parametrize("site", ["postgres", "pgbouncer"], indirect=True)
def test_commands_wait_out_a_crash_and_its_hold_off(site):
    names = [target[0].lstrip("-") for target in site.targets]
    for name in *names, "other/job":
        site.write(name, term=3000)
    site.database.shut_down(signal.SIGQUIT)
    commands = [site.start("jobs", "pause", name, "--for=1h", target=target) for name, target in zip(names, site.targets)]
    commands.append(site.start("jobs", "pause", "--all", "--kind=other", "--for=1h"))
    for command in commands:
        printed(command, "retrying after an error")
    site.database.start()
    printed(commands[0], "hold-off")
    assert Electctl().run("jobs", "show", "job", "--kind=other", *site.targets[-1])[0] == YES
    assert [command.ended(120) for command in commands] == [YES] * 3
    wait_for(lambda: [row["state"] for row in site.agent.json("GET", "/jobs")[1]["jobs"]] == ["paused"] * 3, "the pauses")


@pytest.mark.parametrize("site", ["redis"], indirect=True)
def test_pause_waits_out_the_hold_off_after_a_restart_of_redis(clock, site, redis):
    site.write(term=15000)
    redis.call("SAVE")
    redis.kill()
    redis.start()
    pause = site.start("jobs", "pause", "job", "--for=1h")
    printed(pause, "hold-off", clock.wait_for)
    eventually(lambda: not pause.running(), "the pause")
    assert pause.ended() == YES and "is paused until" in pause.output


@on_one_agent
def test_invalid_arguments_are_usage_errors(site):
    for words in ("pause job", "pause --for=1h", "pause job --all --for=1h", "pause job --for=0", "pause job --for=31d", "run --all",
                  "resume job --for=1h", "show", "forget job --wait=1s", "--all"):
        assert site.run("jobs", *words.split())[0] == WRONG_USE, words


@pytest.mark.parametrize("schedule", ["0 0 2 * * ?", "0 0 2 * * ? *"])
@on_one_agent
def test_a_quartz_schedule_is_explained(site, schedule):
    code, _, err = site.run("run", "job", "--schedule", schedule, *WORK)
    assert code == WRONG_USE and "remove the seconds" in err and "Quartz and EventBridge" in err


@on_one_agent
def test_run_reports_a_missing_replica_and_a_lost_attempt(clock, site):
    site.write()
    code, _, err = Electctl(site.agent).run("jobs", "run", "job", advance=60)
    requested = site.show()["requested_at"]
    assert code == NO and "no replica has started it" in err and requested
    run = site.start("jobs", "run", "job")
    printed(run, "waiting for a replica", clock.wait_for)
    site.write(keeps_lease=True, attempt=attempt("running", requested), requested_at=requested)
    printed(run, 'running on "web-1"', clock.wait_for)
    clock.advance(10)
    assert run.running() and resign(site.agent, "job", "web-1")[0] == 200
    eventually(lambda: not run.running(), "the result")
    assert run.ended() == NO and "job on web-1: lost" in run.output


@on_one_agent
def test_pause_is_stored_and_then_lets_a_runner_take_its_lease_back(clock, site):
    site.write(attempt=attempt("running"))
    pause = site.start("jobs", "pause", "job", "--for=1h")
    printed(pause, "may still be running")
    assert campaign(site.agent, "job", "web-1", LONG)[1]["elected"]
    printed(pause, 'the run continues on "web-1"', clock.wait_for)
    assert site.show()["state"] == "paused" and pause.running()
    ended = clock.monotonic()
    resign(site.agent, "job", "web-1")
    eventually(lambda: not pause.running(), "the pause")
    assert pause.ended() == YES and clock.monotonic() - ended >= 5 and site.show()["state"] == "paused"


@pytest.mark.parametrize("site", ["embedded", pytest.param("redis", marks=thorough), pytest.param("postgres", marks=thorough)], indirect=True)
def test_a_command_waits_for_the_end_of_a_pause_without_the_lease(clock, site):
    assert site.run("run", "job", NOON, "--", "false")[0] == 1
    assert "start it on its host" in site.run("jobs", "run", "job")[2]
    assert site.run("jobs", "pause", "job", "--for=1h")[0] == YES
    assert site.run("run", "job", NOON, "--wait=0", *WORK) == (HELD, "", "")
    assert site.run("run", "job", "--once-per=1d", *WORK)[0] == HELD
    run = site.start("run", "job", NOON, "--term=15s", "-v", *WORK)
    printed(run, "waiting: the job is paused")
    clock.advance(12)
    history = site.agent.json("GET", "/elections/default/job")[1]["events"]
    clock.advance(12)
    assert site.agent.json("GET", "/elections/default/job")[1]["events"] == history and read("work") == ""
    assert site.run("jobs", "resume", "job")[0] == YES
    eventually(lambda: not run.running(), "the missed run")
    shown = site.show()
    assert run.ended() == 0 and read("work") == "x" and (shown["history"], shown["last_failure"]["status"]) == ("r", 1)


@on_one_agent
def test_pause_follows_a_running_command_before_the_waiting_hosts(clock, site):
    first = site.start("run", "job", NOON, "--term=15s", "--priority=2", "--", "sh", "-c", "mkfifo stop; echo started; read x <stop; exit 42")
    printed(first, "started")
    second = site.start("run", "job", NOON, "-v", *WORK)
    printed(second, "leads")
    pause = site.start("jobs", "pause", "job", "--for=1h")
    printed(pause, "waiting")
    clock.advance(12)
    os.close(os.open("stop", os.O_WRONLY | os.O_NONBLOCK))
    assert (first.ended(), pause.ended()) == (42, YES)
    printed(second, "the job is paused", clock.wait_for)
    assert read("work") == ""


@on_one_agent
def test_a_pause_suppresses_the_metrics_of_a_failure_for_a_limited_time(clock, site):
    def reports(state, failures):
        metric = site.agent.metric
        eventually(lambda: metric("election_agent_job_state", state=state) and metric("election_agent_job_failed_attempts") == failures, state)

    site.write(attempt=attempt("failed"), due_at=PAST)
    assert site.run("jobs", "pause", "job", "--for=1h")[0] == site.run("jobs")[0] == YES
    reports("paused", 0)
    assert site.agent.metric("election_agent_job_due_timestamp_seconds") > time.time() + 3600
    clock.jump(3600)
    reports("failed", 0)
    clock.jump(300)
    reports("overdue", 1)


@thorough
@on_one_agent
def test_a_paused_job_alerts_only_if_it_does_not_run_afterward(clock, site, tmp_path):
    site.write("failed", attempt=attempt("failed"))
    site.write("missed", due_at=PAST)
    assert site.run("jobs", "pause", "--all", "--for=10m")[0] == YES
    recording = Recording(clock, tmp_path, site.agent)
    recording.run(14 * 60)
    assert recording.fired() == []
    recording.run(8 * 60)
    assert recording.firing() == ["ElectionJobFailed failed", "ElectionJobOverdue missed"]


@thorough
@pytest.mark.parametrize("site", ["redis"], indirect=True)
@pytest.mark.parametrize("release", SAMPLE)
def test_an_earlier_release_shares_retry_times_and_attempt_limits(site, agents, release):
    old, new = released("electctl", release), BUILD / "electctl"
    old_agent = agents("old", DRIVER=None, EMBEDDED_PATH=None, STORE=site.targets[-1][1])
    old_agent.program = released("election-agent", release)
    old_agent.start()
    for name, writer, rewriter in ("upgrade", old, new), ("rollback", new, old):
        for job, limit, field in (f"{name}-once", 1, "max_attempts"), (name, 2, "retry_at"):
            assert site.start("run", job, NOON, f"--attempts={limit}", "--", "false", program=writer).ended() == 1
            [row] = (row for row in old_agent.json("GET", "/jobs")[1]["jobs"] if row["election"] == job)
            before = site.stored(job)
            assert before[field] and row.items() <= site.show(job).items()
            assert site.start("jobs", "pause", job, "--for=1h", program=rewriter).ended() == 0
            assert site.stored(job) == {**before, "paused_until": site.show(job)["paused_until"]}
    site.write(attempt=attempt("failed"), retry_at=FUTURE)
    assert Electctl(old_agent).json("jobs")[1]["jobs"][0]["retry_at"] == site.show()["retry_at"] == FUTURE


@thorough
@pytest.mark.parametrize("site", ["redis"], indirect=True)
def test_the_monitor_shows_a_job_but_cannot_change_it(site, agents):
    site.write()
    before = site.stored()
    monitor = Electctl(agents("monitor", EMBEDDED_PATH=None, STORE=site.targets[-1][1]).as_monitor().start())
    assert monitor.json("jobs", "show", "job") == (YES, site.show())
    for words in (["run"], ["pause", "--for=1h"], ["forget"]):
        code, _, err = monitor.run("jobs", *words, "job")
        assert code == WRONG_USE and "use --store" in err
    assert site.stored() == before
