"""A retry of `electctl run --restart` gets the input of the first attempt, or does not start."""
import filecmp
import os
import pathlib
import shlex
import signal
import socket
import subprocess

import pytest

from harness.program import Program
from harness.rest_calls import leader_of, resign
from harness.run import ABORTED, ELECTCTL, environment
from harness.run_fixtures import at_noon, job, read  # noqa: F401

DAILY = "--once-per=1d"
# Each attempt copies its input to the file `first` or `retry`. Only the retry succeeds.
COPY = "if [ -e first ]; then cat >retry; else cat >first; exit 42; fi"
FAIL_ONCE = "! mkdir $ELECTION_NAME 2>/dev/null"
RUN = f'"$ELECTCTL" run job {DAILY} --restart -- sh -c "$COPY"'
ENLARGE_PIPE = "python3 -c 'import fcntl; fcntl.fcntl(0, fcntl.F_SETPIPE_SZ, 1 << 17)'; "
LIMIT = 16 << 20


def numbers(last: int) -> str:
    return "".join(f"{n + 1}\n" for n in range(last))


@pytest.fixture
def store(agents, clock):
    return agents(EMBEDDED_PATH=":memory:").start()


@pytest.fixture
def bash(store, clock):
    """Runs a script, and returns its exit status and its output."""
    def run(script: str) -> tuple[int, str]:
        env = {**environment(store), "ELECTCTL": ELECTCTL, "COPY": COPY, "FAIL_ONCE": FAIL_ONCE}
        shell = Program().run("bash", "-c", script, env=env, start_new_session=True)
        try:
            clock.wait_for(lambda: not shell.running(), "the script", 120)
        finally:
            if shell.running():  # electctl would retry for the rest of the day
                os.killpg(shell.pid, signal.SIGTERM)
        return shell.ended(), shell.output

    return run


@pytest.fixture(params=["pipe", "socket"])
def stream(request):
    """The descriptor of an open input, and the file through which the test writes to it."""
    source, producer = os.pipe() if request.param == "pipe" else (end.detach() for end in socket.socketpair())
    with open(producer, "wb", buffering=0) as file:
        yield source, file
    os.close(source)


@pytest.mark.parametrize("script, expected", [
    (f"printf 'a\\nb\\n' >file; {{ read line; {RUN}; }} <file", "b\n"),
    (f"{RUN} <<END\na\nEND", "a\n"),
    (f"echo a | {RUN}", "a\n"),
    (f"seq 300000 | {RUN}", numbers(300000)),
    (f"COPY={shlex.quote(ENLARGE_PIPE + COPY)}; seq 3000 | {RUN}", numbers(3000)),
    (f"{RUN} </dev/null", ""),
    (f"echo a | {RUN.replace(DAILY, '--schedule=@daily')}", "a\n"),
    (f"echo a | {RUN.replace(DAILY, '--once')}", "a\n"),
], ids=["file", "here-document", "pipe", "large-pipe", "enlarged-pipe", "null", "schedule", "once"])
def test_a_retry_reads_the_same_input(bash, script: str, expected: str) -> None:
    status, output = bash(script)
    assert status == 0, output
    assert (read("first") == expected, read("retry") == expected) == (True, True)


@pytest.mark.timed
def test_a_job_with_a_closed_input_is_retried(agent) -> None:
    """Runs in real time, because the library of the movable clock would open descriptor 0."""
    run = Program().run("sh", "-c", '"$@" <&-', "sh", ELECTCTL, "run", "job", DAILY, "--restart", "--", "sh", "-c", FAIL_ONCE, env=environment(agent))
    assert run.ended() == 0 and "attempt 1" in run.output


def test_a_retry_waits_for_a_producer_that_is_silent(job, clock, stream) -> None:  # noqa: F811
    source, producer = stream
    run = job(DAILY, "--restart", stdin=source, command="if [ -e first ]; then echo retrying; cat >retry; else head -n 1 >first; exit 42; fi")
    producer.write(b"a\n")
    clock.wait_for(lambda: "retrying" in run.log, "the retry", 30)
    producer.write(b"b\n")
    producer.close()
    assert run.ended_within(30) == 0 and (read("first"), read("retry")) == ("a\n", "a\nb\n")


def test_a_job_reads_from_each_writer_of_a_named_pipe_and_is_not_restarted(bash) -> None:
    command = "read line; touch first; until [ -e written ]; do sleep 0.1; done; echo $line $(cat) >>got; exit 42"
    producer = "echo a >fifo; until [ -e first ]; do sleep 0.1; done; echo b >fifo; touch written"
    status, output = bash(f"mkfifo fifo; {{ {producer}; }} & COPY={shlex.quote(command)}; {RUN} <fifo")
    assert (status, read("got")) == (42, "a b\n") and "not restarting" in output and "named pipe" in output, output


def test_a_retry_after_a_lost_lease_reads_the_same_input(job, store, clock) -> None:  # noqa: F811
    pathlib.Path("file").write_text("a\n")
    with open("file") as file:
        run = job(DAILY, "--restart", stdin=file, command=COPY.replace("exit 42", "echo started; sleep 1000"))
    run.says("started")
    assert resign(store, "job", leader_of(store, "job"))[0] == 200
    assert run.ended_within(60) == 0 and "lease lost" in run.output and read("retry") == "a\n"


def test_a_command_that_reads_nothing_is_retried_with_an_idle_input(job, stream) -> None:  # noqa: F811
    run = job(DAILY, "--restart", stdin=stream[0], command=FAIL_ONCE)
    assert run.ended_within(30) == 0 and "attempt 1" in run.output


@pytest.mark.parametrize("producer", ["printf 'a\\nb\\nc\\n'", "echo a; until [ -e a ]; do sleep 0.1; done; printf 'b\\nc\\n'"], ids=["finished", "slow"])
def test_the_input_of_a_surrounding_loop_is_not_consumed(bash, producer: str) -> None:
    status, output = bash(f'{{ {producer}; }} | while read name; do "$ELECTCTL" run $name {DAILY} --restart -- sh -c "$FAIL_ONCE" || exit; done')
    assert status == 0 and all(map(os.path.isdir, "abc")), output


def test_a_job_is_not_restarted_after_reading_more_than_can_be_saved(bash) -> None:
    status, output = bash(f"seq 3000000 | tee input | {RUN}")
    assert status == 42 and "not restarting" in output and "redirect it from a file" in output
    assert os.path.getsize("input") > LIMIT and filecmp.cmp("input", "first", shallow=False) and not os.path.exists("retry")


def test_a_service_continues_to_read_where_it_stopped(job, clock) -> None:  # noqa: F811
    run = job("--restart", stdin=subprocess.PIPE, command="read line; echo got $line")
    run.write_line("a\nb")
    clock.wait_for(lambda: "got b" in run.log, "the restart", 30)


def test_a_reset_connection_stops_a_command_that_reads_from_it(job) -> None:  # noqa: F811
    source, producer = socket.socketpair()
    with source, producer:
        run = job(DAILY, "--restart", stdin=source, command="cat; echo complete")
        producer.sendall(b"part\n")
        run.says("part")
        source.sendall(b"unread data turns the close into a reset")
    assert run.ended_within(30) == ABORTED and "not restarting" in run.output and "complete" not in run.log


def test_the_input_does_not_end_when_the_supervisor_is_killed(job) -> None:  # noqa: F811
    run = job(DAILY, "--restart", "--kill-after=1s", stdin=subprocess.PIPE, command="trap '' TERM; (cat; echo complete); true")
    run.write_line("part")
    run.says("part")
    os.kill(run.keeper, signal.SIGKILL)
    assert run.ended_within(30) == 70 and "complete" not in run.log
