"""electctl run: one command at a time, somewhere, whatever happens to it, to electctl and to the store."""
import contextlib
import os
import signal
import socket
import subprocess
import time

import pytest

from harness import certificates
from harness.program import SEED, SLOW, Program, wait_for
from harness.run import ABORTED, ELECTCTL, children, environment, is_alive, keeper_of, run_once, stat_of
from harness.run_fixtures import both_ways, job, shell, store  # noqa: F401
from test_redis_tls import TlsServer
from test_tour import ROOT


@pytest.fixture
def start(job):  # noqa: F811
    return job


# --- a command's life ---


def test_a_command_runs_with_its_token_and_ends_with_its_code(redis):
    code, said = run_once(redis, "job", "--candidate=alice", "--", "sh", "-c", "echo $ELECTION_NAME $ELECTION_CANDIDATE $ELECTION_TOKEN; exit 7")
    name, candidate, first = said.split()
    assert (code, name, candidate) == (7, "job", "alice")
    code, said = run_once(redis, "job", "--", "sh", "-c", "echo $ELECTION_TOKEN; kill -KILL $$")
    assert code == 128 + signal.SIGKILL and int(said) > int(first) > 0
    assert run_once(redis, "job", "-k", "batch", "sh", "-c", "exit 4") == (4, "")  # as with sudo: the rest is the command's


def test_what_can_not_work_is_refused_before_anybody_is_elected(redis, tmp_path):
    code, said = run_once(redis, "job", "--", "no-such-program")
    assert (code, said) == (127, "electctl: no-such-program: command not found\n")
    (tmp_path / "script").write_text("#!/bin/sh\n")
    assert run_once(redis, "job", "--", tmp_path / "script")[0] == 126
    code, said = run_once(redis, "job", "--term=3s", "--kill-after=2500ms", "--", "true")
    assert code == 2 and "--kill-after=2500ms does not fit --term=3s" in said and "at most 1668ms" in said
    code, said = run_once(redis, "job", "--agent=localhost:1", "--store", redis.url, "--", "true")
    assert code == 2 and "one of them" in said
    code, said = run_once(redis, "job", "--redis=redis:/a", "--", "true")
    assert code == 2 and said.startswith("electctl: --redis: the URL must begin with one of redis://")
    assert redis.call("KEYS", "*") == []


def test_the_command_has_the_input_and_the_signals(start):
    run = start(command="trap 'echo hup' HUP; trap 'echo term; exit 3' TERM; read line; echo got $line; while :; do sleep 0.05; done", stdin=subprocess.PIPE)
    run.process.stdin.write("words\n")
    run.process.stdin.flush()
    run.says("got words")
    run.signal(signal.SIGHUP)
    run.says("hup")
    run.signal(signal.SIGTERM)
    assert run.ended() == 3 and "term" in run.output


def test_a_waiting_electctl_ends_when_it_is_told_to(start):
    start().says("leads")
    second = start("--verbose")
    second.says("waiting,")
    second.signal(signal.SIGTERM)
    assert second.ended() == 128 + signal.SIGTERM


def test_what_a_command_leaves_running_ends_with_it(start):
    run = start(command="sleep 1000 & setsid sleep 0.1 & exit 5")
    assert run.ended() == 5
    assert "stopping processes that the command left running" in run.output
    run = start(command="(sleep 0.05; echo last words) & exit 0")
    assert run.ended() == 0 and run.output == "last words\n"


def test_who_wakes_up_after_the_term_ends_at_once(start, clock):
    """As after `docker pause`, or in a suspended virtual machine."""
    run = start("--kill-after=2m", command="echo leads; trap '' TERM; while :; do sleep 0.05; done", term="10m")
    run.says("leads")
    frozen = [run.command, run.keeper, run.pid]
    for pid in reversed(frozen):
        os.kill(pid, signal.SIGSTOP)
    clock.jump(610)
    for pid in reversed(frozen):
        with contextlib.suppress(ProcessLookupError):  # who wakes up first has ended the others
            os.kill(pid, signal.SIGCONT)
    wait_for(lambda: not is_alive(frozen[0]), "the command to end")
    assert run.ended() == ABORTED


@pytest.mark.parametrize("policy, guarding, ending", [(("--other", "0"), os.SCHED_RR, os.SCHED_OTHER), (("--batch", "0"), os.SCHED_BATCH, os.SCHED_BATCH)])
def test_its_guards_go_before_others_only_while_they_guard(redis, policy, guarding, ending):
    """What its user has chosen stays. Of a process that nobody has waited for the kernel still tells how it ended."""
    if subprocess.run(["chrt", "--rr", "1", "true"], capture_output=True).returncode != 0:
        pytest.skip("real-time priority is not allowed here")

    def policy_of(pid):
        return os.sched_getscheduler(pid) & ~os.SCHED_RESET_ON_FORK

    with subprocess.Popen(["chrt", *policy, ELECTCTL, "run", "job", "--", "sh", "-c", "echo leads; cat"], env=environment(redis),
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as front:
        assert front.stdout.readline() == b"leads\n"
        keeper = keeper_of(front.pid)
        assert policy_of(front.pid) == policy_of(keeper) == guarding
        front.send_signal(signal.SIGSTOP)
        try:
            wait_for(lambda: stat_of(front.pid)[0] == "T", "the front to stand still")
            front.stdin.close()
            wait_for(lambda: not is_alive(keeper), "the keeper to end")
            assert policy_of(keeper) == ending
        finally:
            front.send_signal(signal.SIGCONT)
        wait_for(lambda: not is_alive(front.pid), "the front to end")
        assert policy_of(front.pid) == ending
    assert front.returncode == 0


# --- failover ---


@both_ways
def test_another_starts_when_electctl_is_killed_and_nothing_is_left_of_the_first(start):
    first = start("--kill-after=100ms", command="trap '' TERM; echo leads; sleep 1000 | cat | timeout 1000 sleep 1000")
    first.says("leads")
    group = wait_for(lambda: len(children(first.command)) == 3 and [first.command, *children(first.command)], "a pipeline")
    group += wait_for(lambda: children(group[-1]), "what timeout runs")
    second = start(command="echo leads")
    first.kill()
    second.says("leads")
    assert not any(map(is_alive, group))
    assert second.ended() == 0


def test_the_command_ends_with_the_keeper_of_the_leadership(start):
    run = start("--kill-after=100ms", command="trap '' TERM; echo leads; sleep 1000 | sleep 1000")
    run.says("leads")
    group = [run.command, *wait_for(lambda: len(children(run.command)) == 2 and children(run.command), "a pipeline")]
    os.kill(run.keeper, signal.SIGKILL)
    assert run.ended() == 70
    assert "supervisor killed" in run.output and not any(map(is_alive, group))


@pytest.mark.parametrize("failure", ["supervisor", pytest.param("store", marks=pytest.mark.repetition)])
def test_only_the_processes_of_the_command_are_signaled(redis, request, failure):
    """Children survive exec, so electctl is also the parent of an entry script's background processes."""
    entry = 'sleep 100 >&- 2>&- & echo $!; setsid sleep 100 >&- 2>&- & echo $!; exec "$@"'
    command = "trap '' TERM; setsid sleep 100 & echo $!; wait"
    run = Program().run("setsid", "sh", "-c", entry, "-", ELECTCTL, "run", "--term=3s", "job", "sh", "-c", command, env=environment(redis))
    request.addfinalizer(run.kill)
    *neighbors, child = run.wait_for(lambda: len(pids := [int(line) for line in run.log if line.isdigit()]) == 3 and pids, "the command")
    if failure == "store":
        redis.pause()
    else:
        os.kill(keeper_of(run.pid), signal.SIGKILL)
    run.ended()
    survivors = list(filter(is_alive, [*neighbors, child]))
    for pid in survivors:
        os.kill(pid, signal.SIGKILL)
    assert survivors == neighbors


def test_the_command_ends_when_both_of_its_guards_are_killed(start):
    run = start(command="trap '' TERM; echo leads; sleep 1000 | sleep 1000")
    run.says("leads")
    group = [run.command, *wait_for(lambda: len(children(run.command)) == 2 and children(run.command), "a pipeline")]
    keeper = run.keeper
    run.signal(signal.SIGKILL)
    os.kill(keeper, signal.SIGKILL)
    wait_for(lambda: not any(map(is_alive, group)), "their end")


@pytest.mark.timed
def test_a_command_that_ignores_term_is_dead_before_the_term_is_over(start, redis, tmp_path):
    work = f"trap 'echo asked' TERM; echo leads; while :; do date +%s.%N >>{tmp_path}/work; sleep 0.05; done"
    run = start(command=work, term="3s")
    run.says("leads")
    command = run.command
    paused = time.time()
    redis.pause()
    expiry = time.time() + 3  # at the latest
    wait_for(lambda: not is_alive(command), "its end")
    redis.go_on()
    assert paused + 1 < time.time() and float((tmp_path / "work").read_text().split()[-1]) < expiry
    assert run.ended() == ABORTED
    assert "asked" in run.output and "lease lost" in run.output


def test_a_stopped_keeper_goes_on_and_a_stopped_front_disturbs_nothing(start, clock):
    term = 20
    first = start(command="echo leads; read line; exit 0", term=f"{term}s", stdin=subprocess.PIPE)
    first.says("leads")
    second = start(term=f"{term}s")
    # SIGSTOP takes effect later, and the frontend undoes it immediately. Only with the frontend paused can the test see both steps.
    first.pause()
    os.kill(first.keeper, signal.SIGSTOP)
    wait_for(lambda: stat_of(first.keeper)[0] == "T", "the keeper to stop")
    first.go_on()
    wait_for(lambda: stat_of(first.keeper)[0] != "T", "the keeper to go on")
    first.pause()
    clock.advance(1.5 * term)
    assert is_alive(first.command) and "leads" not in second.output
    first.go_on()
    first.process.stdin.close()
    assert first.ended() == 0
    second.says("leads")


@both_ways
def test_who_is_stopped_while_it_waits_is_passed_over(start):
    first = start(command="echo leads; read line", stdin=subprocess.PIPE)
    first.says("leads")
    stopped, other = (start("-v", command="echo started; sleep 1000") for _ in range(2))
    for waiter in (stopped, other):
        waiter.says("waiting,")
    stopped.pause()
    first.process.stdin.close()
    assert first.ended() == 1
    other.says("started")
    stopped.go_on()
    assert "started" not in stopped.output


@pytest.mark.timed
def test_no_two_commands_run_at_once_whatever_breaks(monkeypatch):
    """Briefly what tests/chaos/failovers.py does a thousand times."""
    monkeypatch.syspath_prepend(str(ROOT / "tests/chaos"))
    import failovers
    _, waits, wrong = failovers.play(16, SEED, elections=4)
    assert len(waits) == 16 and not wrong, wrong


# --- once, restart, priority, health ---


@both_ways
def test_once_is_one_success_anywhere(start):
    first = start("--once", command="echo leads; read line", stdin=subprocess.PIPE)
    first.says("leads")
    waiter = start("--once", "-v", command="echo again; exit 9")
    waiter.says("waiting,")
    first.process.stdin.write("\n")
    first.process.stdin.flush()
    assert first.ended() == 0
    late = start("--once", command="echo again")
    assert (late.ended(), late.output) == (0, "")
    assert waiter.ended() == 0 and "again" not in waiter.log


@pytest.mark.parametrize("code", [0, 4])
def test_once_goes_on_elsewhere_when_it_is_stopped_in_the_middle(start, code):
    first = start("--once", command=f"trap 'exit {code}' TERM; echo leads; while :; do sleep 0.05; done")
    first.says("leads")
    second = start("--once", command="echo second")
    first.signal(signal.SIGTERM)
    assert first.ended() == code
    assert second.ended() == 0 and second.output == "second\n"


@both_ways
def test_once_goes_on_elsewhere_after_a_failure(start):
    first = start("--once", command="echo leads; read line; exit 4", stdin=subprocess.PIPE)
    first.says("leads")
    second = start("--once", command="echo second")
    first.process.stdin.close()
    assert first.ended() == 4
    assert second.ended() == 0 and second.output == "second\n"


@both_ways
def test_restart_gives_others_a_chance_and_starts_again(start, clock):
    run = start("--restart", command="echo leads; exit 1", term="20s")
    run.says("leads")
    clock.wait_for(lambda: run.output.count("leads") >= 2, "the second start")
    assert start(command="echo other").ended_within(60) == 0
    run.signal(signal.SIGTERM)
    assert run.ended() in (1, 128 + signal.SIGTERM)


def test_once_with_restart_ends_with_the_first_success(start, clock, tmp_path):
    run = start("--once", "--restart", command=f"test -e {tmp_path}/second || {{ touch {tmp_path}/second; exit 1; }}; echo done",
                term="20s")
    wait_for((tmp_path / "second").exists, "the first attempt")
    assert run.ended_within(60) == 0 and run.output == "electctl: command failed with status 1; campaigning again\ndone\n"


@both_ways
def test_the_most_wanted_takes_over(start, clock):
    reserve = start("--priority=2")
    reserve.says("leads")
    primary = start("--priority=1", command="echo primary; sleep 1000")
    clock.wait_for(lambda: "primary" in primary.output, "the preemption", 20)
    assert reserve.ended() == ABORTED


@pytest.mark.repetition
def test_a_sick_command_gives_the_leadership_up(start, tmp_path):
    asked = tmp_path / "asked"
    run = start(f"--health-cmd=echo >>{asked}; test ! -e {tmp_path}/sick", "--health-interval=400ms", "--health-failures=2")
    run.says("leads")
    other = start()
    wait_for(lambda: asked.exists() and asked.stat().st_size > 2, "more questions than may fail")
    assert run.running()
    (tmp_path / "sick").touch()
    assert run.ended() == ABORTED and "health check failed" in run.output
    other.says("leads")


# --- where it runs ---


def test_it_is_the_same_election_as_at_an_agent(start, redis, agents):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url).start()
    run = start("--candidate=alice", "-k", "batch", command="echo leads $ELECTION_TOKEN; sleep 1000")
    run.says("leads")
    token = run.output.split()[1]
    status, leader = agent.json("GET", "/election/batch/job")
    assert status == 200 and (leader["leader"], leader["token"]) == ("alice", token)
    assert agent.json("POST", "/election/batch/job", {"candidate": "bob", "term": 3000})[1]["elected"] is False


def test_a_redis_behind_tls_that_asks_for_a_certificate(tmp_path):
    home = certificates.make(tmp_path, "DNS:localhost,IP:127.0.0.1")
    server = TlsServer(tmp_path / "tls", home).start()
    try:
        ours = {"ELECTCTL_TLS_CA": str(home / "ca.crt"), "ELECTCTL_TLS_CERT": str(home / "client.crt"), "ELECTCTL_TLS_KEY": str(home / "client.key")}
        command = [ELECTCTL, "run", "job", f"--redis={server.secure_url()}", "--", "echo", "leads"]
        assert subprocess.run(command, env={**os.environ, **ours}, capture_output=True, timeout=30 * SLOW).stdout == b"leads\n"
    finally:
        server.stop()


def test_a_service_manager_hears_how_it_stands(start, tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(15 * SLOW)
        run = start(command="env | grep -c -e NOTIFY -e WATCHDOG; sleep 1000", env={"NOTIFY_SOCKET": str(tmp_path / "notify"), "WATCHDOG_USEC": "200000"})
        heard = ""
        while "leading with token" not in heard or "WATCHDOG=1" not in heard:
            heard += manager.recv(4096).decode() + "\n"
        assert "READY=1\nSTATUS=campaigning" in heard and heard.index("campaigning") < heard.index("leading"), heard
        run.says("0")
        run.signal(signal.SIGTERM)
        while "STOPPING=1" not in heard:
            heard += manager.recv(4096).decode() + "\n"
        run.ended()


@pytest.mark.skipif(os.getuid() != 0, reason="only root makes process namespaces")
def test_as_process_1_it_reaps_orphans_and_ends_with_the_command(start, redis, tmp_path):
    command = "(sleep 0.1 & ) ; (setsid sleep 0.1 & ); sleep 0.2; while ps -e -o stat= | grep -q Z; do sleep 0.05; done; trap 'exit 6' TERM; echo ready; while :; do sleep 0.05; done"
    run = start(command="exit 0")
    run.ended()
    run.run("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", ELECTCTL, "run", "job", "--redis", redis.url, "--", "sh", "-c", command)
    run.says("ready")
    os.kill(children(run.pid)[0], signal.SIGTERM)
    assert run.ended() == 6


# --- at a terminal ---


def test_the_keys_of_a_terminal_reach_the_command(shell):
    shell.type("electctl run job -- sh -c 'echo go; exec sleep 1000'\n")
    shell.hears(".*electctl: leading with token .*")
    shell.hears("go")
    shell.wait_until_idle()
    shell.type("\x03")
    shell.hears("ready> .*")
    shell.type("echo code $?\n")
    shell.hears(".*code 130")
    shell.type("electctl run job -- sh -c 'read a; echo \"<$a>\"; exec sleep 1000'\n")
    shell.hears(".*electctl: leading with token .*")
    shell.type("words\n")
    shell.hears("<words>")  # it has got the terminal
    shell.wait_until_idle()
    shell.type("\x1a")
    shell.hears(r".*\[1\]\+ +Stopped.*")
    shell.type("jobs\n")
    shell.hears(r".*\[1\]\+ +Stopped.*")
    shell.type("fg\n")
    shell.hears("(ready> )*electctl run .*")
    shell.wait_until_idle()
    shell.type("\x03")
    shell.type("echo $?\n")
    shell.hears(".*130")


def test_a_background_command_that_wants_the_terminal_waits_for_the_foreground(shell):
    shell.type("electctl run job -- sh -c 'read a; echo \"<$a>\"' &\n")
    shell.hears(r"\[1\].*")
    shell.hears(".*electctl: leading with token .*")
    shell.type("\n")
    wait_for(lambda: shell.type("\n") or time.sleep(0.1) or "Stopped" in shell.output, "the job to stop")
    shell.type("fg\n")
    shell.hears("(ready> )*electctl run .*")
    shell.type("words\n")
    shell.hears("<words>")


def test_a_pipeline_keeps_the_terminal(shell):
    shell.type("echo in | electctl run job -- cat | (cat; read a </dev/tty; echo \"<$a>\")\n")
    shell.hears("in")
    shell.type("words\n")
    shell.hears("<words>")


def test_who_can_never_have_the_terminal_is_not_stopped_for_ever(shell, tmp_path):
    os.mkfifo(tmp_path / "go")  # the subshell must give the terminal back before the command reads from it
    shell.type(f"(electctl run job -- sh -c 'read a <{tmp_path}/go; read a </dev/tty; echo code $?' &); echo >{tmp_path}/go\n")
    shell.hears(".*electctl: the command needs a terminal.*")
    shell.type("electctl run job -- echo next\n")
    shell.hears("next")
