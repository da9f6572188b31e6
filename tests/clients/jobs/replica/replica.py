"""A service with jobs, in Python. job_programs.py has the protocol. With asyncio=1, it uses AsyncJobs and AsyncElection."""
import asyncio
import atexit
import contextlib
import ctypes
import functools
import json
import logging
import os
import queue
import signal
import socket
import sys
import threading
import time

from election_agent import AsyncElection, AsyncJobs, AuthError, ConfigError, Election, Jobs, Lease, UnavailableError

OPTIONS = dict(argument.split("=", 1) for argument in sys.argv[1:])
ASYNC = "asyncio" in OPTIONS
real_time = time.time
time.time = lambda: real_time() + int(OPTIONS.get("skew", 0)) / 1000
opened, steps, loop = threading.Event(), queue.Queue(), asyncio.new_event_loop()
endings = {}  # by job


def emit(event, **fields):
    os.write(1, (json.dumps({"event": event, **fields}) + "\n").encode())


def seconds(milliseconds):
    return int(milliseconds) / 1000


def call(method, *arguments):
    """With asyncio, calls the method on the loop."""
    async def on_loop():
        result = method(*arguments)
        return await result if asyncio.iscoroutine(result) else result

    return asyncio.run_coroutine_threadsafe(on_loop(), loop).result() if ASYNC else method(*arguments)


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def perform(action, lease):
    if action == "fail":
        raise OSError("out of paper")
    if action == "panic":
        sys.exit("out of paper")
    if action == "close":
        call(jobs.close)
    if action == "write":
        lease.write_checkpoint("mine")
    if action == "leave":
        jobs.remove("report")
        jobs.add("successor", "@every 1s", job_function("successor", "return"))
    while action == "gate" and not opened.is_set() and not lease.wait(0.02):
        pass
    if action == "deaf":
        lease.on_cancel(lambda: emit("canceled"))
        opened.wait()
    if action == "block_log":
        logging.getLogger().handlers[0].acquire()
    if action in ("read", "block_log"):
        atexit.register(lambda: 1 / 0)
        pair = socket.socketpair()
        pair[0].recv(1)
    if action == "checkpoint":
        try:
            lease.write_checkpoint("mine")
        except ConfigError:
            return
        raise AssertionError("the checkpoint was accepted")


async def perform_async(action, lease):
    if action == "close":
        await asyncio.wait_for(jobs.close(), 600)
    elif action == "gate":
        while not opened.is_set():
            await asyncio.sleep(0.02)
    else:
        perform("fail" if action == "panic" else action, lease)  # SystemExit would stop the loop


def job_function(job, action):
    def started(lease, at):
        token, last = None if action in ("unaware", "ignores") else lease.fencing_token, lease.last_success
        emit("started", job=job, at=at.timestamp(), token=token, last_success=last and last.timestamp(), attempt=lease.attempt, action=action)

    def unchecked(lease, at):
        started(lease, at)
        opened.wait()
        emit("completed", job=job, at=at.timestamp())

    def plain(lease, at):
        started(lease, at)
        perform(action, lease)
        if lease.is_valid():
            emit("completed", job=job, at=at.timestamp())

    async def coroutine(lease, at):
        assert asyncio.get_running_loop() is loop
        started(lease, at)
        await perform_async(action, lease)
        emit("completed", job=job, at=at.timestamp())

    def is_waiting(lease):
        return job not in endings and (action == "ignores" or lease.is_valid())

    def end(at):
        ending = endings.pop(job, None)
        emit("completed" if ending == "return" else "stopped", job=job, at=at.timestamp())
        if ending == "fail":
            raise OSError("out of paper")
        return (page for page in range(3)) if ending == "defer" else None

    def directed(lease, at):
        started(lease, at)
        while is_waiting(lease):
            time.sleep(0.05)
        return end(at)

    async def directed_coroutine(lease, at):
        started(lease, at)
        with contextlib.suppress(asyncio.CancelledError):
            while is_waiting(lease):
                await asyncio.sleep(0.05)
        return end(at)

    if action in ("obeys", "ignores"):
        return directed_coroutine if ASYNC else directed
    if action in ("unaware", "fenced"):
        return unchecked
    return coroutine if ASYNC and action not in ("deaf", "read", "panic") else plain


def after_run():
    emit("after_run")
    if OPTIONS.get("after_run") == "fail":
        raise OSError("cannot clean up")
    if OPTIONS.get("after_run") == "hang":
        opened.wait()


def step(lease, limit, action):
    emit("stepping")
    with lease.watchdog(seconds(limit)):
        perform(action, lease)
    emit("stepped", valid=lease.is_valid())


def work(lease):
    emit("leading", token=lease.fencing_token)
    while not lease.wait(0.02):
        if not steps.empty():
            step(lease, *steps.get())


async def work_async(lease):
    emit("leading", token=lease.fencing_token)
    while True:
        await asyncio.sleep(0.02)
        if not steps.empty():
            limit, action = steps.get()
            emit("stepping")
            try:
                with lease.watchdog(seconds(limit)):
                    await perform_async(action, lease)
            except asyncio.CancelledError:
                emit("stepped", valid=lease.is_valid())
                raise
            emit("stepped", valid=lease.is_valid())


def close(*timeout):
    call(jobs.close, *map(seconds, timeout))
    emit("closed")


def define(method, job, action, attempts, timeout, *schedule):
    options = {"attempts": int(attempts), "timeout": seconds(timeout), "overdue_after": seconds(OPTIONS.get("overdue", 0))}
    options = {key: value for key, value in options.items() if value}
    if ASYNC and action == "ignores":
        options["cancelable"] = False
    try:
        getattr(jobs, method)(job, " ".join(schedule), job_function(job, action), **options)
        emit("added")
    except (ConfigError, RuntimeError) as error:
        emit("error", message=str(error))


def remove(job):
    jobs.remove(job)
    emit("removed")


def report(event, function, *arguments):
    try:
        emit(event, ran=call(function, *arguments), error=None)
    except Exception as error:
        kind = {ConfigError: "config", AuthError: "auth", UnavailableError: "unavailable"}.get(type(error), "other")
        emit(event, error=kind, message=str(error))


def trigger(job, timeout):
    in_background(report, "triggered", jobs.trigger, job, *filter(None, [seconds(timeout)]))


def try_run(action, timeout):
    def plain(lease):
        emit("trying", token=lease.fencing_token)
        perform(action, lease)

    async def coroutine(lease):
        emit("trying", token=lease.fencing_token)
        await perform_async(action, lease)

    def start():
        return asyncio.wait_for(election.try_run(coroutine), seconds(timeout) or None) if ASYNC else election.try_run(plain)

    in_background(report, "tried", start)


def close_election():
    call(election.close)
    emit("election_closed")


def supervise():
    call(jobs.supervise)
    emit("supervising")


def status():
    state = jobs.status()
    each = {name: {"next_time": job.next_time, "last_error": job.last_error and str(job.last_error)} for name, job in state.jobs.items()}
    emit("status", running=state.running, store_reached=state.store_reached, jobs=each)


def stall(milliseconds: str) -> None:
    ctypes.PyDLL(None).usleep(int(milliseconds) * 1000)  # keeps the interpreter lock
    emit("resumed")


COMMANDS = {
    "add": functools.partial(define, "add"),
    "put": functools.partial(define, "put"),
    "overdue": lambda milliseconds: OPTIONS.update(overdue=milliseconds),
    "remove": remove,
    "trigger": trigger,
    "try": try_run,
    "close_election": lambda: in_background(close_election),
    "supervise": supervise,
    "status": status,
    "close": lambda *timeout: in_background(close, *timeout),
    "lead": lambda: call(election.supervise, work_async if ASYNC else work),
    "step": lambda *words: steps.put(words),
    "failures": lambda: emit("failures", count=election.status().consecutive_failures),
    "constructed": lambda *words: in_background(step, Lease(1), *words),
    "stall": stall,
    "open": opened.set,
    "end": endings.__setitem__,
    "skew": lambda milliseconds: OPTIONS.update(skew=milliseconds),
}


def read_commands():
    for line in open(0, closefd=False):
        name, *words = line.split()
        COMMANDS[name](*words)


logging.basicConfig(level=logging.INFO)
shared = {"name": OPTIONS["name"], "term": seconds(OPTIONS["term"]), "exact_name": "exact_name" in OPTIONS}
max_runs = int(OPTIONS["max_runs"]) if "max_runs" in OPTIONS else None
jobs = (AsyncJobs if ASYNC else Jobs)(after_run=after_run, max_runs=max_runs, error_messages="error_messages" in OPTIONS, **shared)
election = (AsyncElection if ASYNC else Election)("work", grace=seconds(OPTIONS.get("grace", 0)) or None, **shared)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
if ASYNC:
    in_background(loop.run_forever)
in_background(read_commands)
emit("ready")
signal.sigwait([signal.SIGTERM])
call(jobs.close)
call(election.close)
