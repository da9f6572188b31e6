"""Jobs with real agents and stores. Most tests count the completed runs at the end, after every replica has closed its jobs."""
import contextlib
import json
import os
import signal
import sys
import threading
import time

import pytest

from fault_proxy import forward, held_until, replace, unavailable, violations
from harness import sdk
from harness.agent import BUILD, wait_for
from harness.alerts import Recording
from harness.electctl import Electctl
from harness.postgres import Postgres
from harness.previous import PREVIOUS, released
from job_programs import LONG_TERM, Slot, checkpoint, last_attempt, start_replica, store_checkpoint
from job_scenario import (LANGUAGES, completions, every_language, has_checked, has_result, inject, is_vacant, job_of, last_error, listed, other_attempt,
                          owed, revoke, sent, stored, timestamp, with_asyncio, with_members)
from scenario import TERM

thorough = pytest.mark.thorough
MINUTE_TERM = 60000  # expires only when the test moves the agent's clock


# --- healthy runs ---


@every_language
def test_each_time_runs_once_and_silently(bare_rig, start):
    replicas = [start("a"), start_replica(bare_rig, "python", "b")]  # saves a second JVM
    later = Slot(3600)
    for replica in replicas:
        replica.add("report", "@every 1s", "checkpoint").add("later", later.schedule)
        assert not replica.ask("status")["store_reached"]
    replicas[0].supervise().expect("completed")
    has_checked(replicas[1].supervise())
    shared_from = time.time()
    wait_for(lambda: any(at > shared_from for replica in replicas for at in replica.times("completed")), "a run for which both compete")
    wait_for(lambda: checkpoint(bare_rig.agent, "later"), "the registration")
    status = replicas[0].ask("status")
    assert status["running"] and status["jobs"]["later"] == {"next_time": later.at, "last_error": None}

    times = completions(replicas)
    assert len(times) == len(set(times)) == sum(len(replica.all("after_run")) for replica in replicas)
    assert completions(replicas, "later") == [] and [replica.messages for replica in replicas] == [[], []]
    assert not replicas[0].ask("status")["running"] and is_vacant(bare_rig.agent) and is_vacant(bare_rig.agent, "later")
    jobs = listed(bare_rig.agent)
    assert {name: (row["state"], row["schedule"]) for name, row in jobs.items()} == {"report": ("ok", "@every 1s"), "later": ("ok", later.schedule)}
    assert json.loads(checkpoint(bare_rig.agent))["invoked_at"].startswith(time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(times[-1])))
    assert jobs["report"]["last_success"]["host"] in ("a", "b") and jobs["later"]["last_success"]["host"] == ""


@every_language
@pytest.mark.repetition(quick="python")
def test_local_runs_jobs_and_add_rejects_invalid_ones(start):
    replica = start("a", "local://", after_run="fail").add("broken", "@every 2s", "fail", attempts=1).add("report", "@every 1s")
    for arguments, cause in (("report return 0 0 @daily", '"report" has already been added'), ("other return 0 0 0 0 2 * * ?", "seconds field"),
                             ("other return -1 0 @daily", "attempts"), ("other return 0 -1 @daily", "timeout")):
        assert cause in replica.ask(f"add {arguments}", "error")["message"]
    replica.supervise()
    replica.wait_for(lambda: len(replica.times("completed")) >= 2 and last_error(replica, "broken"), "two runs, and one of the other job")
    times = completions([replica])
    runs = [run for run in replica.all("started") if run["job"] == "report"]
    assert [run["last_success"] for run in runs] == [None, *times[:-1]] and runs[0]["token"] < runs[1]["token"]
    assert all(at % 2 == 0 for at in replica.times("started", "broken")) and "out of paper" in last_error(replica, "broken")
    assert len(times) == len(set(times)) and "cannot clean up" in replica.output and last_error(replica) == ""


def on_store(rig, stack, store):
    if store == "redis":
        return rig.cluster(1)[0]
    if store == "postgresql":
        agent = rig.new_agent(DRIVER=None, STORE=stack.enter_context(Postgres()).start().url())
    elif store == "kubernetes":
        sys.path.append(str(sdk.ROOT / "tests/kube"))
        from apiserver import kubeconfig
        from kubeapi import KubeApi

        config = rig.directory / "kubeconfig"
        config.write_text(json.dumps(kubeconfig(stack.enter_context(contextlib.closing(KubeApi())), None, None)))
        agent = rig.new_agent(DRIVER="kubernetes", KUBE_IN_CLUSTER="false", KUBE_CONFIG=config)
    else:
        agent = rig.new_agent(DRIVER="embedded")
        if store != "embedded":
            agent.program = released("election-agent", store)
    stack.callback(agent.stop)
    return agent.start()


@thorough
@pytest.mark.parametrize("store", ["embedded", "redis", "postgresql", "kubernetes", PREVIOUS])
def test_a_job_moves_between_languages_on_every_store(bare_rig, store):
    """Each language reads the record of the one before it."""
    with contextlib.ExitStack() as stack:
        agent, times, later = on_store(bare_rig, stack, store), [], Slot(3600)
        replicas = [start_replica(bare_rig, language, language, agent.url, term=15000) for language in [*LANGUAGES, "asyncio"]]
        for replica in replicas:
            replica.add("report", "@every 1s").add("manual", later.schedule).supervise().expect("completed")
            wait_for(lambda: checkpoint(agent, "manual"), "the registration")
            assert Electctl(agent).run("jobs", "run", "manual")[0] == 0 and len(completions([replica], "manual")) == 1
            times += completions([replica])
            assert last_attempt(agent) == ("succeeded", 0, 1, replica.options["name"]) and listed(agent)["report"]["state"] == "ok"
        assert len(times) == len(set(times))


@thorough
@every_language
def test_a_job_can_also_be_in_a_crontab(bare_rig, start):
    agent, hour_ago = bare_rig.agent, time.gmtime(time.time() - 3600)
    schedule = f"CRON_TZ=UTC {hour_ago.tm_min} {hour_ago.tm_hour} * * *"

    def cron(job, script):
        return Electctl(agent).run("run", job, f"--schedule={schedule}", "--", "sh", "-c", script)

    assert cron("done", "true")[0] == 0 and cron("failed", "exit 3")[0] == 3
    replica = start("a").add("done", schedule).add("failed", schedule).supervise()
    has_result(agent, "succeeded", 0, 2, "a", job="failed")
    assert len(completions([replica], "failed")) == 1 and completions([replica], "done") == []
    assert cron("failed", "echo repeated") == (0, "", "")


@thorough
@every_language
def test_a_job_takes_over_the_record_of_once_per(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(-100)
    assert Electctl(agent).run("run", "report", "--once-per=1d", "--", "true")[0] == 0
    success = listed(agent)["report"]["last_success"]
    replica = start("a").add("report", slot.schedule).supervise()
    wait_for(lambda: slot.schedule in checkpoint(agent), "the registration")
    assert completions([replica]) == [] and listed(agent)["report"]["last_success"] == success and replica.messages == []


# --- faults of replicas ---


@thorough
@every_language
def test_replicas_that_are_killed_stopped_or_paused_before_a_run_do_not_affect_it(bare_rig, start):
    slot = owed(bare_rig.agent, "report", "resumed", seconds=3600)
    killed, stopped, paused, survivor = replicas = [start(name) for name in "abcd"]
    paused.add("resumed", slot.schedule)  # shows when this replica has noticed the time
    for replica in replicas:
        has_checked(replica.add("report", slot.schedule).add(f"tick-{replica.pid}", "@every 1s").supervise())  # keeps the timer awake
    killed.kill()
    stopped.signal(signal.SIGTERM)
    stopped.ended()
    paused.pause()
    for replica in paused, survivor:
        replica.send(f"skew {(slot.at - int(time.time())) * 1000}")
    has_result(bare_rig.agent, "succeeded", 0, 1, "d")
    paused.go_on()
    has_result(bare_rig.agent, "succeeded", job="resumed")
    assert completions(replicas) == [slot.at]


@thorough
@every_language
def test_the_only_replica_makes_up_for_a_time_at_which_it_was_down(bare_rig, start):
    slot = Slot(-100)
    before = start("a", skew=-3600000).add("report", slot.schedule).supervise()
    wait_for(lambda: checkpoint(bare_rig.agent), "the registration")
    assert completions([before]) == []
    after = start("a", exact_name=1).add("report", slot.schedule).add("new", slot.schedule).supervise()
    has_result(bare_rig.agent, "succeeded", 0, 1, "a")
    wait_for(lambda: checkpoint(bare_rig.agent, "new"), "the registration")
    assert completions([after]) == [slot.at] and completions([after], "new") == []


@thorough
@every_language
def test_clocks_that_are_ahead_or_behind_do_not_repeat_a_run(bare_rig, start):
    replicas = [start("ahead", skew=4000), start("behind", skew=-4000)]
    slot = Slot(1)
    for job in "report", "ahead", "behind":
        store_checkpoint(bare_rig.agent, job, slot.record())
    for replica in replicas:  # a job of its own shows when a replica has reached the time
        replica.add("report", slot.schedule).add(replica.options["name"], slot.schedule).supervise()
    for job in "report", "ahead", "behind":
        has_result(bare_rig.agent, "succeeded", job=job)
    assert completions(replicas) == [slot.at]


@thorough
@with_asyncio
def test_a_job_that_fails_on_one_replica_completes_on_another(bare_rig, start):
    slot = owed(bare_rig.agent, "report", "panics")
    *workers, healthy = (start(name) for name in ("broken", "broken", "healthy"))
    for worker in workers:
        worker.add("report", slot.schedule, "fail").add("panics", slot.schedule, "panic").supervise()
    healthy.add("report", slot.schedule).add("panics", slot.schedule)
    for job in "report", "panics":
        has_result(bare_rig.agent, "failed", 1, job=job)
    healthy.supervise()
    for job in "report", "panics":
        has_result(bare_rig.agent, "succeeded", job=job)
    assert completions([*workers, healthy]) == completions([*workers, healthy], "panics") == [slot.at]
    assert any("out of paper" in last_error(worker) and "job failed; it will be retried" in worker.output for worker in workers)


@thorough
@with_asyncio
def test_a_timeout_cancels_a_run_and_ends_a_process_that_hangs(bare_rig, clock, start):
    slot = owed(bare_rig.agent, "report", "slow")
    healthy, workers = start("healthy"), [start("hung", term=TERM) for _ in range(2)]
    healthy.add("report", slot.schedule).add("slow", slot.schedule, "gate", attempts=1, timeout=100)
    for worker in workers:
        worker.add("report", slot.schedule, "read", timeout=100)
    for worker in workers:
        worker.supervise()
    hung = wait_for(lambda: next((worker for worker in workers if not worker.running()), None), "a worker to exit")
    assert hung.ended() in (70, -signal.SIGKILL)
    has_checked(healthy.supervise())
    clock.jump(TERM / 1000)
    has_result(bare_rig.agent, "succeeded")
    has_result(bare_rig.agent, "timeout", 124, 1, job="slow")
    assert completions([*workers, healthy]) == [slot.at] and completions([healthy], "slow") == []
    assert "job failed; no attempts left" in healthy.output and "watchdog limit" in last_error(healthy, "slow")


# --- closing ---


@thorough
@pytest.mark.timed
@every_language
def test_sigterm_waits_for_a_run_that_is_longer_than_a_term_also_through_a_launcher(bare_rig, start):
    with Postgres() as database:
        url = database.start().url()
        agent = bare_rig.new_agent(DRIVER=None, STORE=url).start()
        slot = owed(agent, "direct", "launched")
        # Like npm, the launcher forwards the signal and exits. A background command keeps stdin only through another descriptor.
        launcher = ["sh", "-c", 'exec 3<&0; "$@" <&3 & trap "kill $!; exit" TERM; wait', "sh"]
        under_exec = [BUILD / "election-agent", "exec", f"--store={url}", "--"]
        stopping = {"direct": start("a", "unused", under_exec, term=TERM), "launched": start("b", "unused", under_exec + launcher, term=TERM)}
        other = start("c", agent.url, term=TERM)
        try:
            for job, replica in stopping.items():
                replica.add(job, slot.schedule, "gate").supervise().expect("started")
                other.add(job, slot.schedule)
            other.supervise()
            for replica in stopping.values():
                replica.signal(signal.SIGTERM)
            time.sleep(TERM / 1000 + 1)
            for job, replica in stopping.items():
                replica.send("open")
                has_result(agent, "succeeded", 0, 1, replica.options["name"], job=job)
                replica.ended()
            assert [completions([*stopping.values(), other], job) for job in stopping] == [[slot.at]] * 2
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(stopping["launched"].pid, signal.SIGKILL)
        agent.stop()


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_close_cancels_a_run_only_after_its_timeout(bare_rig, start):
    agent = bare_rig.agent
    slot = owed(agent)
    replica = start("a").add("report", slot.schedule, "gate").supervise()
    replica.expect("started")
    began = time.monotonic()
    replica.ask("close 300", "closed")
    assert time.monotonic() - began >= 0.3 and last_attempt(agent) == ("aborted", 75, 1, "a") and is_vacant(agent)


@thorough
@pytest.mark.timed
@every_language
def test_a_waiting_candidate_does_not_preempt_a_run(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent)
    replica = start("a", term=TERM).add("report", slot.schedule, "gate").supervise()
    replica.expect("started")
    assert not agent.json("POST", "/election/default/report", {"candidate": "preferred", "term": 60000, "priority": 0, "wait": TERM // 2})[1]["elected"]
    replica.send("open")
    has_result(agent, "succeeded", 0, 1)


# --- faults of the store ---


def altered(**fields):
    def fault(exchange):
        status, body = exchange.fetch()
        exchange.respond(status, json.dumps({**json.loads(body), **fields}).encode())
    return fault


def fail_only_results(proxy):
    """Limits the faults for PUT to the writes of a result. A client repeats a slow write on a second connection, so their position
    among the writes cannot identify them, and the copy must not overtake a fault that is in progress."""
    fault, locks = proxy.default, {}

    def handle(exchange):
        if exchange.command != "PUT":
            return fault(exchange)
        with locks.setdefault(job_of(exchange), threading.Lock()):
            if exchange.is_abandoned():
                raise ConnectionAbortedError
            result = json.loads(json.loads(exchange.body)["value"])["job"]["attempt"]["result"]
            return (forward if result == "running" else fault)(exchange)

    proxy.default = handle


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_fault_at_each_step_of_a_run(bare_rig, start):
    """Each job has its own fault. They share a replica, because starting one costs more than all of the runs."""
    agent, proxy = bare_rig.agent, bare_rig.proxy
    set_back, may_close, closed = (threading.Event() for _ in range(3))
    slot, records, pause = Slot(-3600), {}, timestamp(time.time() + 3600)

    def unanswered(exchange):
        exchange.fetch()
        exchange.respond(502, b"")

    def lost(**members):
        """Ends the lease before the request. Another process then writes these members."""
        def fault(exchange):
            job = job_of(exchange)
            revoke(agent, job)
            if members:
                records[job] = with_members(checkpoint(agent, job), **members)
                store_checkpoint(agent, job, records[job])
            forward(exchange)
        return fault

    # These jobs lose their lease before the result is stored. The replica takes it back, reads the record, and stores the result.
    recovering = {
        "retaken": {"PUT": [lost()], "POST": [forward, unavailable, unanswered]},
        "unresigned": {"PUT": [lost()], "DELETE": [replace(502, "")] * 1000},
        "unconfirmed": {"PUT": [lost()], "PATCH": [forward, unavailable]},
        "unread": {"PUT": [lost()], "GET": [forward, forward, unavailable]},
        "lost-twice": {"PUT": [lost(), lost(), unavailable]},
        "stored-before": {"PUT": [unanswered, lost()]},
        "overtaken": {"PUT": [lost(attempt=other_attempt("failed", slot.at, 2), paused_until=pause)]},
    }
    superseded = {
        "finished": {"PUT": [lost(attempt=other_attempt("succeeded", slot.at, 2))]},
        "outdated": {"PUT": [lost(attempt=other_attempt("failed", slot.at + 1))]},
        "fails-late": {"PUT": [lost(attempt=other_attempt("failed", slot.at, 2))]},
    }
    faults = {
        **recovering,
        **superseded,
        "fails": {"PUT": [lost()]},
        "unanswered": {"POST": [unanswered]},
        "challenged": {"PATCH": [altered(successor="preferred")] * 100},
        "unrecorded": {"PUT": [unavailable]},
        # The grace period begins during the run. If it begins earlier on a busy machine, the next lease is longer.
        "expiring": {"PATCH": [altered(expires_in=LONG_TERM // 6 + ms) for ms in (500, 2000, 8000)], "PUT": [unavailable]},
        "resigning": {"DELETE": held_until(set_back)},
        "closes": {"GET": [forward, *held_until(may_close)], "DELETE": [replace(502, "")] * 1000},
        "late": {"GET": [forward, *held_until(closed)]},
    }

    inject(proxy, faults)
    fail_only_results(proxy)
    replica = start("a", proxy.url, exact_name=1)
    for job in faults:
        store_checkpoint(agent, job, slot.record())
        replica.add(job, slot.schedule, {"expiring": "gate", "closes": "close", "fails": "fail", "fails-late": "fail"}.get(job, "checkpoint"), attempts=1)
    replica.supervise()
    for job, result in ("challenged", "succeeded"), ("unrecorded", "succeeded"), ("expiring", "aborted"), ("fails", "failed"):
        has_result(agent, result, job=job)
    for job in recovering:
        has_result(agent, "succeeded", job=job)
    wait_for(lambda: all(sent(proxy, "POST", job) > 1 for job in superseded), "the campaigns that take the leases back")

    wait_for(lambda: sent(proxy, "DELETE", "resigning") and sent(proxy, "GET", "late") > 1, "the requests that the proxy holds")
    reads = {job: sent(proxy, "GET", job) for job in ("challenged", "resigning")}
    replica.send("skew -1800000")
    replica.ask("status")
    set_back.set()
    for job, before in reads.items():
        wait_for(lambda: sent(proxy, "GET", job) > before, f"a check of {job} after the clock was set back")
    has_result(agent, "succeeded", job="unanswered")

    may_close.set()
    has_result(agent, "succeeded", job="closes")
    closed.set()
    replica.ask("close", "closed")
    assert checkpoint(agent, "late") == slot.record(), "a run began after close"
    assert sorted(run["job"] for run in replica.all("completed")) == sorted(faults.keys() - {"expiring", "late", "fails", "fails-late"})
    assert [checkpoint(agent, job) for job in superseded] == [records[job] for job in superseded]
    assert stored(agent, "overtaken")["paused_until"] == pause
    assert list(violations(list(proxy.requests))) == []


@thorough
@every_language
def test_a_database_crash_before_and_during_a_run(bare_rig, clock, start):
    with Postgres() as database:
        agent = bare_rig.new_agent(DRIVER=None, STORE=database.start().url()).start()
        slot = owed(agent)
        replicas = [start(name, agent.url, term=15000).add("report", slot.schedule, "gate") for name in "ab"]
        database.crash()
        for replica in replicas:
            replica.supervise()
        wait_for(lambda: "hold-off" in last_error(replicas[0]), "the hold-off")
        clock.wait_for(lambda: checkpoint(agent), "the hold-off to end")
        wait_for(lambda: any(replica.all("started") for replica in replicas), "the run to start")
        database.crash()
        for replica in replicas:
            replica.send("open")
        has_result(agent, "succeeded", 0, 1)
        assert completions(replicas) == [slot.at]
        agent.stop()


@thorough
@every_language
def test_the_result_is_written_again_after_an_outage(bare_rig, start):
    bare_rig.agent = agent = bare_rig.new_agent(DRIVER="embedded").start()
    slot = owed(agent)
    replica = start("a").add("report", slot.schedule, "gate").supervise()
    replica.expect("started")
    agent.stop()
    replica.send("open")
    replica.logs("request to agent failed")
    agent.start()
    has_result(agent, "succeeded", 0, 1)
    assert completions([replica]) == [slot.at] and is_vacant(agent)


@thorough
@every_language
def test_a_job_that_returns_after_forget_repeats_neither_a_failure_nor_a_success(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent, "report", "done")
    broken = start("a").add("report", slot.schedule, "fail", attempts=1).add("done", slot.schedule).supervise()
    has_result(agent, "failed")
    has_result(agent, "succeeded", job="done")
    completions([broken])
    for job in "report", "done":
        assert Electctl(agent).run("jobs", "forget", job)[0] == 0
    fixed = start("a").add("done", slot.schedule).add("report", slot.schedule, attempts=1).supervise()
    wait_for(lambda: len(listed(agent)) == 2, "the jobs to be listed again")
    assert [Electctl(agent).run("jobs", "run", job)[0] for job in ("report", "done")] == [0, 0]
    assert all(at > slot.at for job in ("report", "done") for at in completions([fixed], job))


@every_language
def test_a_retired_job_is_listed_and_paused_after_a_deployment(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(3600)
    first = start("a").add("report", slot.schedule).supervise()
    wait_for(lambda: listed(agent), "the registration")
    completions([first])
    assert Electctl(agent).run("jobs", "forget", "report")[0] == 0 and not listed(agent)
    start("a").add("report", slot.schedule).supervise()
    wait_for(lambda: listed(agent), "the job to be listed again")
    assert Electctl(agent).run("jobs", "pause", "--all", "--for=1h")[0] == 0
    assert listed(agent)["report"]["state"] == "paused"


@every_language
@pytest.mark.repetition(quick="python")
def test_a_foreign_checkpoint_or_election_is_reported_and_left_alone(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(-10)
    texts = {"foreign": "page 41", "damaged": slot.record()[:-1] + ', "invoked_at": "2099-01-01T00:00:00.000Z"}'}
    replica = start("a", term=1000)
    for job, text in texts.items():
        store_checkpoint(agent, job, text)
        replica.add(job, "@every 1s")
    assert agent.json("POST", "/election/default/shared", {"candidate": "other", "term": LONG_TERM})[1]["elected"]
    replica.add("shared", "@every 1s").supervise()
    wait_for(lambda: "another election may have its name" in last_error(replica, "shared"), "the report")
    replica.logs("job cannot run", 3)
    for job, text in texts.items():
        assert "not a job record" in last_error(replica, job) and checkpoint(agent, job) == text
    assert replica.all("started") == [] and len(replica.messages) == 3 and "page 41" not in replica.output
    store_checkpoint(agent, "foreign", slot.record())
    replica.expect("started")
    store_checkpoint(agent, "foreign", texts["foreign"])
    replica.logs("job cannot run", 4)


# --- alerts ---


@thorough
@every_language
def test_alerts_fire_for_jobs_that_hang_fail_or_have_no_replica(bare_rig, clock, start):
    agent = bare_rig.agent
    slot = owed(agent, "healthy", "hangs", "fails", "abandoned")
    replica = start("a").add("healthy", slot.schedule).add("hangs", slot.schedule, "deaf").add("fails", slot.schedule, "fail", attempts=1).supervise()
    for job, result in ("healthy", "succeeded"), ("hangs", "running"), ("fails", "failed"):
        has_result(agent, result, job=job)

    def alerts(state):
        clock.wait_for(lambda: agent.metric("election_agent_job_state", election="fails", state=state), "the agent to list the jobs", 300, step=15)
        recording = Recording(clock, bare_rig.directory, agent)
        recording.repeat(360)
        return [alert for alert in recording.firing() if alert.startswith("ElectionJob")]

    assert alerts("failed") == ["ElectionJobFailed fails"]
    clock.jump(slot.interval // 2)
    assert alerts("overdue") == [f"ElectionJobOverdue {job}" for job in ("abandoned", "fails", "hangs")]
    assert replica.times("completed", "hangs") == []
