"""`electctl jobs run`, `pause` and `resume` with each library, and what a job's record tells the operator and the next run."""
import contextlib
import queue
import threading
import time

import pytest

from fault_proxy import delay, held_until
from harness.agent import BUILD, wait_for
from harness.electctl import Electctl
from harness.postgres import PgBouncer, Postgres
from job_programs import Slot, checkpoint, store_checkpoint
from job_scenario import completions, every_language, has_result, inject, is_vacant, listed, owed, sent, stored, timestamp, with_asyncio, with_members

thorough = pytest.mark.thorough
COMMAND = "electctl/jobs.test"


def request_run(agent, job="report"):
    """Like `electctl jobs run`, but does not wait."""
    store_checkpoint(agent, job, with_members(checkpoint(agent, job), requested_at=timestamp(int(time.time()))), COMMAND)


def runs_again(replica, job, times=2):
    """A frequent job shows that the replica has had the time to act."""
    before = len(replica.times("completed", job))
    replica.wait_for(lambda: len(replica.times("completed", job)) >= before + times, f"more runs of {job}")


@every_language
@pytest.mark.repetition(quick="python")
def test_run_starts_a_job_and_exits_with_its_result(bare_rig, start):
    agent, electctl, slot = bare_rig.agent, Electctl(bare_rig.agent), Slot(3600)
    replica = start("a").add("report", slot.schedule).add("broken", slot.schedule, "fail", attempts=1).supervise()
    wait_for(lambda: len(listed(agent)) == 2, "the registrations")
    assert [electctl.run("jobs", "run", job)[0] for job in ("report", "broken", "broken", "report")] == [0, 1, 1, 0]
    first, second = completions([replica])
    assert [run["last_success"] for run in replica.all("started")] == [None, None, None, first] and first < second
    failed, retried = replica.times("started", "broken")
    assert failed == retried and stored(agent)["next_at"] == timestamp(slot.at)
    assert stored(agent, "broken")["attempt"]["error"] and "out of paper" not in checkpoint(agent, "broken")


@thorough
@with_asyncio
def test_a_failure_is_still_shown_after_another_replica_has_succeeded(bare_rig, start):
    agent, electctl, slot = bare_rig.agent, Electctl(bare_rig.agent), owed(bare_rig.agent)
    broken = start("broken", error_messages=1).add("report", slot.schedule, "fail", attempts=1).supervise()
    has_result(agent, "failed")
    completions([broken])
    error = stored(agent)["attempt"]["error"]
    assert error.endswith(": out of paper") and error in electctl.run("elect", "info", "report")[1]

    fixed = start("fixed").add("report", slot.schedule, attempts=1).supervise()
    assert [electctl.run("jobs", "run", "report")[0] for _ in range(3)] == [0, 0, 0]
    assert completions([fixed])[0] == slot.at and stored(agent)["history"] == "rs"
    shown = electctl.run("jobs", "show", "report")[1]
    assert error in shown and "broken" in shown


@thorough
@with_asyncio
def test_last_success_leaves_no_gap_after_downtime_and_failures(start):
    runs = []
    for hour, action in enumerate(["return", "fail", "return"]):
        replica = start(f"host-{hour}", skew=hour * 3600000).add("report", "@every 1s", action).supervise()
        replica.wait_for(lambda: len(replica.all("started")) >= 2, "two runs")
        completed = completions([replica])
        runs += [run for run in replica.all("started") if run["at"] in completed]
    assert len(runs) >= 4 and [run["last_success"] for run in runs] == [None, *(run["at"] for run in runs[:-1])]


@thorough
@every_language
@pytest.mark.parametrize("pooled", [False, True], ids=["direct", "pgbouncer"])
def test_a_pause_waits_for_the_run_and_survives_a_deployment(bare_rig, start, pooled):
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(Postgres()).start()
        url = (stack.enter_context(PgBouncer(database, pool_mode="transaction")).start() if pooled else database).url()
        old, new = (start(name, "unused", [BUILD / "election-agent", "exec", f"--store={url}", "--"], term=60000) for name in ("old", "new"))

        def jobs(*words):
            return bare_rig.spawn(BUILD / "electctl", "jobs", *words, "--store", url)

        old.add("report", "@every 1s", "gate").supervise().expect("started")
        pause = jobs("pause", "report", "--for", "1h")
        pause.wait_for(lambda: "waiting" in pause.output.lower(), "the command to wait")
        old.send("open")
        assert pause.ended(60) == 0
        paused_at = time.time()
        new.add("report", "@every 1s").add("tick", "@every 1s").add("manual", Slot(3600).schedule).supervise()
        runs_again(new, "tick", 3)
        assert completions([old]) == old.times("started") and old.times("started")[-1] < paused_at
        assert jobs("run", "report").ended(60) != 0 and jobs("run", "manual").ended(60) == 0 and new.times("started") == []
        assert jobs("resume", "report").ended(60) == 0
        runs_again(new, "report")
        assert len(completions([new], "manual")) == 1


@thorough
@every_language
def test_the_missed_time_runs_when_a_pause_ends(bare_rig, start):
    agent, electctl, slot = bare_rig.agent, Electctl(bare_rig.agent), owed(bare_rig.agent, "resumed", "expires")
    replica = start("a").add("resumed", slot.schedule).add("expires", slot.schedule)
    for job, duration in ("resumed", "1h"), ("expires", "3s"):
        assert electctl.run("jobs", "pause", job, "--for", duration)[0] == 0
    paused_until = stored(agent, "expires")["paused_until"]
    replica.supervise()
    has_result(agent, "succeeded", job="expires")
    assert stored(agent, "expires")["attempt"]["started_at"] >= paused_until
    assert listed(agent)["resumed"]["state"] == "paused" and replica.times("started", "resumed") == []
    assert electctl.run("jobs", "resume", "resumed")[0] == 0
    has_result(agent, "succeeded", job="resumed")
    assert completions([replica], "resumed") == completions([replica], "expires") == [slot.at] and replica.messages == []


# --- the event stream ---


@thorough
@every_language
@pytest.mark.parametrize("elections", ["*", "my-*"], ids=["observing", "restricted"])
def test_run_with_tls_and_a_token(bare_rig, start, pki, elections):
    """A token for only some elections cannot observe their kind. Its replica finds the request within 5 minutes."""
    url = bare_rig.secure_agent(pki, AUTH_TOKENS_FILE=bare_rig.tokens_file(s3cret=f"candidate default {elections}"))
    replica = start("a", url, ["env", "ELECTION_BEARER=s3cret", f"ELECTION_TLS_CA={pki}/ca.crt"])
    runs_again(replica.add("my-report", Slot(36000).schedule).add("my-tick", "@every 1s").supervise(), "my-tick")
    command = bare_rig.spawn(BUILD / "electctl", "jobs", "run", "my-report", ELECTCTL_HOST=url, ELECTCTL_BEARER="s3cret", ELECTCTL_TLS_CA=pki / "ca.crt")
    if elections != "*":
        electctl = {"host": url, "ELECTCTL_BEARER": "s3cret", "ELECTCTL_TLS_CA": pki / "ca.crt"}
        wait_for(lambda: "requested_at" in Electctl().run("elect", "info", "my-report", "-o", "json", **electctl)[1], "the request")
        runs_again(replica, "my-tick")
        assert replica.times("started", "my-report") == []
        replica.send("skew 301000")
    replica.wait_for(lambda: replica.times("completed", "my-report"), "the requested run")
    assert command.ended(60) == 0 and len(completions([replica], "my-report")) == 1 and replica.messages == []


@thorough
@every_language
def test_the_stream_keeps_its_token_if_the_file_has_been_removed(bare_rig, start, tmp_path):
    (tmp_path / "bearer").write_text("s3cret")
    replica = start("a", bare_rig.proxy.url, ["env", f"ELECTION_BEARER_FILE={tmp_path}/bearer"])
    replica.add("report", Slot(3600).schedule).supervise()
    wait_for(lambda: sent(bare_rig.proxy, "GET", "events"), "the stream")
    (tmp_path / "bearer").unlink()
    bare_rig.proxy.drop_connections()
    wait_for(lambda: sent(bare_rig.proxy, "GET", "events") > 1, "a new stream")


@thorough
@every_language
def test_a_request_is_noticed_after_the_stream_reconnects(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, Slot(3600)
    replica = start("a", proxy.url).add("report", slot.schedule).add("other", slot.schedule).supervise()
    wait_for(lambda: len(listed(agent)) == 2 and sent(proxy, "GET", "events"), "the registrations and the stream")
    assert Electctl(agent).run("jobs", "run", "other")[0] == 0 and sent(proxy, "GET", "events") == 1
    wait_for(lambda: is_vacant(agent, "other"), "the resignation")
    may_connect = threading.Event()
    inject(proxy, {"events": {"GET": held_until(may_connect)}})
    proxy.drop_connections()
    request_run(agent)
    may_connect.set()
    has_result(agent, "succeeded")
    assert Electctl(agent).run("jobs", "run", "other")[0] == 0
    assert len(completions([replica])) == 1 and len(completions([replica], "other")) == 2


@thorough
@every_language
def test_a_request_is_noticed_before_the_stream_connects_and_during_a_check(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent, "early", "report", "other", seconds=3600)
    may_connect, has_read, may_respond = (threading.Event() for _ in range(3))
    faults = {"events": {"GET": held_until(may_connect)}, "early": {"GET": [delay(lambda: (request_run(agent, "early"), may_connect.set()))]}}
    inject(proxy, faults)
    start("a", proxy.url).add("early", slot.schedule).add("report", slot.schedule).add("other", slot.schedule).supervise()
    has_result(agent, "succeeded", job="early")

    faults["report"] = {"GET": [delay(lambda: (has_read.set(), may_respond.wait(240)))]}
    store_checkpoint(agent, "report", slot.record(), COMMAND)
    wait_for(has_read.is_set, "the check")
    for job in "report", "other":
        request_run(agent, job)
    has_result(agent, "succeeded", job="other")  # so the replica has also received the earlier event
    may_respond.set()
    has_result(agent, "succeeded")


@thorough
@every_language
def test_lost_events_cause_one_check_of_all_jobs_a_minute(bare_rig, start):
    agent, proxy, slot, events = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent, "report", "idle", seconds=3600), queue.Queue()

    def stream(exchange):
        exchange.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
        for action in iter(events.get, None):
            event = f'event: {action}\ndata: {{"action":"{action}"}}\n\n'.encode()
            exchange.wfile.write(b"%x\r\n%s\r\n" % (len(event), event))

    inject(proxy, {"events": {"GET": [stream]}})
    events.put("complete")
    replica = start("a", proxy.url).add("report", slot.schedule).add("idle", slot.schedule).add("tick", "@every 1s").supervise()
    runs_again(replica, "tick")
    before = sent(proxy, "GET", "idle")
    request_run(agent)
    for _ in range(3):
        events.put("lagged")
        events.put("complete")
        has_result(agent, "succeeded")
        runs_again(replica, "tick", 1)
    events.put(None)
    assert sent(proxy, "GET", "idle") == before + 1
