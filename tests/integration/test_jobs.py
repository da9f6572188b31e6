"""electctl run as a job scheduler: mutual exclusion, --once-per, bounded waiting and operator control."""
import datetime
import itertools
import json
import os
import signal
import socket
import subprocess
import time

import pytest

from harness.agent import free_port
from harness.electctl import NO, WRONG_USE, YES, Electctl
from harness.program import wait_for
from harness.run import ABORTED, ELECTCTL, HELD, MISCONFIGURED, TIMED_OUT, UNAVAILABLE, address, environment, is_alive, run_once
from harness.run_fixtures import at_noon, both_ways, job, read, shell, store  # noqa: F401
from test_redis import on, servers  # noqa: F401

# Stops slowly, so that a successor that starts too early shows up as "++".
WORKER = "trap 'sleep 0.1; printf - >>work; exit 0' TERM; printf + >>work; echo started; while :; do sleep 0.05; done"


# --- mutual exclusion ---


@pytest.mark.parametrize("wrapper", ["setsid --wait sh", *(pytest.param(wrapper, marks=pytest.mark.thorough) for wrapper in
                                                           ("setsid sh", "su -s /bin/sh nobody", "runuser -s /bin/sh nobody"))])
def test_job_in_another_session_is_dead_before_its_successor_starts(job, wrapper):
    if "nobody" in wrapper and os.getuid() != 0:
        pytest.skip("changing the user requires root")
    first = job("-v", command=f"exec {wrapper} -c 'sleep 1000 & echo pid $! started; wait'")
    first.says("started")
    pid = int(first.output.split("pid ")[1].split()[0])
    second = job("-v", command=f"! grep -qs 'State:.[RSD]' /proc/{pid}/status")
    second.says("waiting,")
    if wrapper == "setsid sh":
        first.says("holding the lease")
    first.signal(signal.SIGTERM)
    assert second.ended(30) == 0 and first.ended() != 0


def test_daemon_of_a_successful_command_keeps_running(redis):
    code, output = run_once(redis, "job", "--", "sh", "-c", "echo $(setsid -f sh -c 'echo $$; exec sleep 60 >&- 2>&-')")
    assert code == 0 and is_alive(int(output))
    os.kill(int(output), signal.SIGKILL)


def test_job_that_fails_under_setsid_runs_again(redis, clock):
    for command, status in (("sleep 1.2; printf + >>work; exit 3", 3), ("printf + >>work", 0)):
        assert run_once(redis, "job", "--once-per=1d", "--", "setsid", "sh", "-c", command)[0] == status
        clock.jump(2)  # the backoff
    assert read("work") == "++"


def test_failure_under_setsid_is_reported_whenever_the_job_exits(redis):
    """Each signal makes the supervisor scan for remaining processes, so the job is likely to exit during a scan."""
    script = "sleep 0.02; read _ _ _ parent _ </proc/$$/stat; for i in {1..3000}; do kill -CHLD $parent; done; exit 3"
    # The batch policy keeps the supervisor from taking real-time priority, with which it would finish each scan first.
    command = ["chrt", "--batch", "0", ELECTCTL, "run", "job", "--", "setsid", "bash", "-c", script]
    assert [subprocess.run(command, env=environment(redis), timeout=60).returncode for _ in range(4)] == [3] * 4


@both_ways
def test_invocation_that_will_not_wait_does_not_preempt(job, clock):
    leader = job("--priority=2", command=WORKER)
    leader.says("started")
    waiter = job("-v", "--priority=1", "--wait=10s", "--kill-after=20s", command="true")
    waiter.says("waiting,")
    assert waiter.ended_within(11) == HELD
    assert leader.running() and read("work") == "+"


@both_ways
@pytest.mark.parametrize("handover", [False, pytest.param(True, marks=pytest.mark.thorough)])
def test_waiters_with_one_name_take_turns(job, store, handover):  # noqa: F811
    first = job(command=WORKER)
    first.says("started")
    waiters = [job("-v", "--candidate=b", command="printf + >>work; sleep 0.1; printf - >>work") for _ in range(3)]
    for waiter in waiters:
        waiter.says("waiting,")
    if handover:
        Electctl().run("elect", "handover", "job", "b", "10m", "--drain", "1s", *address(store))
    else:
        first.signal(signal.SIGTERM)
    assert [waiter.ended(30) for waiter in waiters] == [0] * 3
    assert read("work") == "+-" * 4


# --- --once-per ---


@both_ways
def test_once_per_retries_a_failure_and_skips_after_a_success(store, clock):  # noqa: F811
    def daily(*words):
        return run_once(store, "job", "--once-per", "1d", "--candidate=alice", *words)

    assert daily("--", "sh", "-c", "exit 4") == (4, 'electctl: attempt 1 of job "job" failed with status 4\n')
    assert "last_success" not in Electctl().json("elect", "info", "job", *address(store))[1]
    clock.jump(2)  # the backoff
    assert daily("--", "echo", "done") == (0, "done\n")
    assert daily("--", "echo", "again") == (0, "")
    assert f"skipped: already succeeded in this period, on {socket.gethostname()}" in daily("-v", "--", "false")[1]
    code, info = Electctl().json("elect", "info", "job", *address(store))
    success = info["last_success"]
    assert code == YES and info["leader"] == "" and (success["host"], success["candidate"]) == (socket.gethostname(), "alice")
    assert abs(datetime.datetime.fromisoformat(success["finished_at"]).timestamp() - time.time()) < 600
    assert "last success" in Electctl().run("elect", "info", "job", *address(store))[1]


def test_interrupted_job_is_not_a_success(job, clock):
    first = job("--once-per=1d", command=WORKER)
    first.says("started")
    second = job("--once-per=1d", command="echo retried")
    first.signal(signal.SIGTERM)
    assert first.ended() == 128 + signal.SIGTERM
    assert (second.ended_within(5), second.output) == (0, "retried\n")


def test_three_hosts_succeed_exactly_once_in_each_period(job, redis, agents, clock):
    """Host 1 uses an agent. On each host in turn, the first attempt of a period succeeds, fails, or dies with its host."""
    targets = [redis, agents(**on([redis], LEASE_MAX_TERM="1h")).start(), redis]
    for n, (host, status) in enumerate(itertools.product(range(2), (0, 1, -signal.SIGKILL))):
        clock.jump(600 - clock.time() % 600 + 1)
        command = f"exec 9>lock; flock -n 9 || echo overlap >>log; if mkdir {n} 2>&-; then read line; [ {status} = 0 ] || exit 1; fi; echo {n} >>log"

        def start(turn, *words):
            return job("--once-per=10m", *words, at=targets[(host + turn) % 3], term="10s", command=command, stdin=subprocess.PIPE)

        first = start(0)
        wait_for(lambda: os.path.exists(str(n)), "the first attempt")
        waiters = [start(turn, "-v") for turn in (1, 2)]
        for waiter in waiters:
            waiter.says("waiting,")
        if status < 0:
            first.crash()
        first.process.stdin.close()
        assert first.ended() == status
        assert [waiter.ended_within(20) for waiter in waiters] == [0, 0] and start(0).ended() == 0
        assert read("log").split() == [str(period) for period in range(n + 1)]


# --- bounded waiting ---


@both_ways
def test_waiter_gives_up_while_the_lease_is_held(job, store):  # noqa: F811
    job("--candidate=alice").says("leads")
    assert run_once(store, "job", "--wait=0", "--", "echo", "ran") == (HELD, "")
    assert run_once(store, "job", "--wait=0", "--candidate=alice", "--", "echo", "ran") == (HELD, "")
    for option, reason in (("--wait=200ms", "--wait expired"), ("--once-per=1s", "the period ended")):
        code, output = run_once(store, "job", "-v", option, "--", "true")
        assert code == HELD and f"held by alice when {reason}" in output
    assert run_once(store, "other", "--wait=0", "--", "echo", "ran") == (0, "ran\n")


@pytest.mark.repetition
def test_unavailable_store_has_its_own_status_and_a_complete_reason(clock):
    ports = [free_port() for _ in range(5)]
    for target in (("--store", ",".join(f"redis://127.0.0.1:{port}" for port in ports)), ("--host", f"127.0.0.1:{ports[-1]}")):
        code, _, err = Electctl().run("run", "job", "--wait=0", *target, "--", "true", advance=10)
        assert code == UNAVAILABLE and f":{ports[-1]}" in err and err.lower().rstrip().rstrip(")").endswith("refused"), err


def test_permanent_errors_end_the_wait(redis, agent):
    code, output = run_once(agent, "job", "--term=900ms", "--", "true")
    assert code == MISCONFIGURED and "term: must be" in output
    redis.call("CONFIG", "SET", "requirepass", "new")
    code, output = run_once(redis, "job", "--store", redis.url.replace("//", "//:outdated@"), "--", "true")
    assert code == MISCONFIGURED and "--store" in output and "outdated" not in output


def test_timeout_sends_the_stop_signal(job, clock):
    run = job("--timeout=1m", "--stop-signal=USR1", command="trap 'echo stopping; exit 0' USR1; echo started; sleep 1000 & wait")
    run.says("started")
    clock.jump(60)
    assert run.ended() == TIMED_OUT and "stopping\n" in run.output


def test_job_that_lost_its_lease_never_exits_0(job, redis, clock):
    run = job("--once", command=WORKER, term="20s")
    run.says("started")
    redis.pause()
    try:
        assert run.ended_within(20) == ABORTED and "lease lost" in run.output
    finally:
        redis.go_on()


# --- operator control ---


@pytest.mark.parametrize("hosts, operator", [("store", "store"), *(pytest.param(*ways, marks=pytest.mark.thorough) for ways in
                                                                   (("store", "agent"), ("agent", "store"), ("agent", "agent")))])
def test_handover_and_step_down_do_not_overlap(job, redis, agents, hosts, operator):
    ways = {"store": redis, "agent": agents(**on([redis], LEASE_MAX_TERM="1h")).start()}
    runs = {}
    for name in "abc":
        runs[name] = job("-v", f"--candidate={name}", f"--metadata={name}:9000", at=ways[hosts], command=WORKER)
        runs[name].says("started" if name == "a" else "waiting,")

    def elect(*words):
        return Electctl().run("elect", *words, *address(ways[operator]))

    assert elect("handover", "job", "c", "10m", "--from=b", "--drain=1m")[0] == NO
    assert elect("handover", "job", "c", "10m", "--from=a", "--drain=1m")[0] == YES
    runs["c"].says("started")
    assert elect("leader", "job")[:2] == (YES, "c\n")
    wait_for(lambda: "c:9000" in elect("info", "job")[1], "the new leader's metadata")
    assert elect("step-down", "job", "--drain=1m") == (YES, "c has stepped down\n", "")
    runs["b"].says("started")
    assert read("work") == "+-+-+" and runs["a"].ended() == runs["c"].ended() == ABORTED


@pytest.mark.parametrize("way", ["store", pytest.param("agent", marks=pytest.mark.thorough)])
def test_waiting_api_client_preempts_a_command(job, redis, agents, way):
    agent = agents(**on([redis], LEASE_MAX_TERM="1h")).start()
    run = job("--priority=5", at=redis if way == "store" else agent, command=WORKER)
    run.says("started")
    assert Electctl(agent).run("elect", "campaign", "job", "best", "10m", "--priority=1", "--wait=25s")[0] == YES
    assert read("work") == "+-" and run.ended() == ABORTED


@pytest.mark.thorough
@both_ways
def test_failing_preferred_host_backs_off(job, clock):
    standby = job("--restart", "--priority=2", command=WORKER, term="20s")
    standby.says("started")
    preferred = job("-v", "--restart", "--priority=1", command="echo attempt; exit 1", term="20s")
    preferred.says("not preempting other hosts for 30 s")
    clock.wait_for(lambda: read("work") == "+-+", "the standby to take over again", 5)
    clock.advance(10)
    assert read("work") == "+-+"
    attempts = preferred.output.count("attempt")
    standby.end()
    clock.wait_for(lambda: preferred.output.count("attempt") > attempts, "the demoted host to fill the vacancy")


@pytest.mark.thorough
@pytest.mark.parametrize("option", ["--once", "--once-per=1d", "--min-tenure=1h", "--fail-back-delay=1h"])
def test_option_prevents_preemption(job, redis, clock, option):
    job(option, "--priority=2", command="printf + >>work; echo started; exec sleep 1000").says("started")
    preferred = job("-v", option, "--priority=1", command="true")
    preferred.says("waiting,")
    clock.advance(10)
    assert run_once(redis, "job", "--wait=0", "--", "true")[0] == HELD
    assert preferred.running() and read("work") == "+"


@both_ways
def test_options_are_changed_one_at_a_time(store):  # noqa: F811
    def options(*words):
        code, out, err = Electctl().run("elect", "options", "job", *words, *address(store), "-o", "json")
        assert err == "" or (not words and "nothing is stored" in err), err
        result = json.loads(out)
        assert code == YES
        return result["fail_back_delay"], result["min_tenure"], result["lock_delay"]

    assert options() == (0, 0, 0)
    assert options("--lock-delay=5s") == (0, 0, 5000)
    assert options("--min-tenure=1m") == options() == (0, 60000, 5000)
    assert options("--lock-delay=0") == options() == (0, 60000, 0)


# --- stores ---


@pytest.mark.thorough
def test_short_jobs_readmit_a_restarted_server(servers, clock):  # noqa: F811
    nodes = servers(3)

    def short_job():
        return Electctl().run("run", "job", "--store", ",".join(node.url for node in nodes), "--wait=20s", "--", "true", advance=40)[0]

    assert short_job() == 0
    nodes[0].kill()
    nodes[0].start()
    assert short_job() == short_job() == 0
    nodes[1].kill()
    assert short_job() == 0


@pytest.mark.thorough
def test_a_job_reports_a_server_that_it_could_not_readmit(servers, clock):  # noqa: F811
    nodes = servers(3)
    words = "run", "job", "--store", ",".join(node.url for node in nodes), "--wait=20s", "--", "true"
    assert Electctl().run(*words, advance=40) == (0, "", "")
    nodes[0].call("FLUSHALL")
    nodes[1].call("ACL", "SETUSER", "default", "-hgetall")
    code, _, err = Electctl().run(*words, advance=60)
    assert code == 0 and "exiting before a restarted Redis node has rejoined" in err, err


@pytest.mark.thorough
def test_job_runs_on_a_cluster(servers):  # noqa: F811
    [node] = servers(1, "--cluster-enabled", "yes", "--cluster-port", str(free_port()))
    node.call("CLUSTER", "ADDSLOTS", *range(16384))
    code, output = run_once(node, "job", "--", "true")
    assert code == MISCONFIGURED and "--redis-mode" in output
    assert [run_once(node, "job", "--redis-mode=cluster", "--once-per=1d", "--", "echo", "RAN")[1].count("RAN") for _ in range(2)] == [1, 0]


def test_key_layout_follows_the_agents(redis, agents):
    agent = agents(**on([redis], LEASE_MAX_TERM="1h"), REDIS_KEY_LAYOUT="kind").start()
    assert Electctl(agent).run("elect", "campaign", "job", "alice", "10m")[0] == YES
    assert run_once(redis, "job", "--wait=0", "--", "true") == (HELD, "")


# --- command line and terminal ---


def test_options_override_variables_and_conflicts_are_named(redis, agent):
    assert run_once(redis, "job", *address(agent), "--", "true") == (0, "")
    assert redis.call("KEYS", "*") == []
    for words, message in ((("job", *address(agent), *address(redis)), "--store conflicts with --host"),
                           (("job", *address(redis), "--redis", redis.url + "/1"), "--store conflicts with --redis"),
                           (("job", "--once", "--once-per=1h"), "--once conflicts with --once-per"),
                           (("job", "--once-per=8d"), "--once-per"),
                           (("job", "--store=embedded"), "require an agent"),
                           ((), "missing election name")):
        code, output = run_once(redis, *words, "--", "nice", "true")
        assert code == WRONG_USE and message in output


@pytest.mark.parametrize("stdin", ["", "</dev/null"])
def test_ctrl_c_stops_the_calling_script(shell, stdin):  # noqa: F811
    shell.type(f"bash -c 'electctl run job -- sh -c \"echo go; exec sleep 1000\" {stdin}; touch next'\n")
    shell.hears("go")
    shell.wait_until_idle()
    shell.type("\x03")
    shell.hears("ready> .*")
    assert not os.path.exists("next")


def test_wrapped_prompt_gets_input_and_ctrl_c_prevents_a_restart(shell):  # noqa: F811
    shell.type("electctl run job --restart -- timeout 600 sh -c 'trap \"exit 0\" INT; read a; echo \"<$a>\"; while :; do sleep 0.1; done'\n")
    shell.hears(".*electctl: leading with token .*")
    shell.type("words\n")
    shell.hears("<words>")
    shell.wait_until_idle()
    shell.type("\x03")
    shell.hears(".*ready> .*")
