"""Conformance adapter for Python, with threads or asyncio. harness/sdk.py describes the protocol."""
import asyncio
import contextlib
import json
import logging
import os
import socket
import ssl
import sys
import threading
import time
import urllib.parse

from election_agent import AsyncElection, AuthError, ConfigError, Election, LeaseLostError, UnavailableError


def configure(arguments):
    """Sets the options, and the state with which every scenario starts."""
    global options, name, signal_only, mode, on_stop_mode, slow_log, journal, addresses
    global released, ending, created, many, calls, offsets, orders, stop_delay, current
    options = dict(argument.split("=", 1) for argument in arguments if argument != "asyncio=1")
    name, signal_only, addresses = options.pop("election"), options.pop("signal_only", ""), options.pop("resolve", "")
    mode, on_stop_mode, slow_log = options.pop("mode", ""), options.pop("on_stop", ""), int(options.pop("slow_log", 0)) / 1000
    journal = open(options.pop("journal"), "ab", buffering=0)
    for key in options.keys() & {"term", "grace", "fail_back_delay", "min_tenure", "lock_delay"}:
        options[key] = int(options[key]) / 1000
    if "priority" in options:
        options["priority"] = int(options["priority"])
    if identity := options.pop("identity", None):
        options["ssl_context"] = ssl.create_default_context(cafile=options.pop("ca_file"))
        options["ssl_context"].load_cert_chain(identity + ".crt", identity + ".key")
    released, ending, created, many, calls = threading.Event(), False, [], [], []
    offsets, orders, stop_delay, current = [0, 0], [], 0, None


def resolve_test_name(host, port, family=0, type=0, proto=0, flags=0):
    hosts = addresses.split(",") if host == "agents.test" and not flags else [host]
    return [found for one in hosts for found in getaddrinfo(one, port, family, type, proto, flags)]


use_asyncio = "asyncio=1" in sys.argv
configure(sys.argv[1:])
getaddrinfo, socket.getaddrinfo = socket.getaddrinfo, resolve_test_name
monotonic, clock_gettime = time.monotonic, time.clock_gettime
time.monotonic = lambda: monotonic() + offsets[0]
time.clock_gettime = lambda clock: clock_gettime(clock) + offsets[1]


def emit(event, **fields):
    os.write(1, json.dumps({"event": event, **fields}).encode() + b"\n")


def report(error):
    kinds = {ConfigError: "config", AuthError: "auth", UnavailableError: "unavailable", LeaseLostError: "lost"}
    emit("error", type=kinds.get(type(error), "other"), message=str(error))


def started(lease):
    global current
    current = lease
    emit("started", token=lease.fencing_token)


def step(lease):
    if signal_only or lease.is_valid():
        journal.write(b"%d\n" % lease.fencing_token)
    order = orders.pop() if orders else None
    if order == "fail":
        raise RuntimeError("work failed")
    return order != "return"


def cleanup(lease):
    emit("canceled", reason=lease.reason.value)
    end = monotonic() + stop_delay
    while monotonic() < end and not orders and not ending:
        if lease.remaining():
            journal.write(b"%d\n" % lease.fencing_token)
        yield 0.02
    orders.clear()


def work(lease):
    started(lease)
    try:
        while step(lease):
            if lease.wait(0.02):
                for pause in cleanup(lease):
                    time.sleep(pause)
                return
    finally:
        emit("stopped")


async def async_work(lease):
    started(lease)
    try:
        while step(lease):
            await asyncio.sleep(0.02)
    except asyncio.CancelledError:
        for pause in cleanup(lease):
            await asyncio.sleep(pause)
        raise
    finally:
        emit("stopped")


def until_released(lease):
    while not released.is_set() and not ending:
        if lease.remaining():
            journal.write(b"%d\n" % lease.fencing_token)
        yield 0.02
    released.clear()


def on_stop():
    emit("on_stop")
    if on_stop_mode == "fail":
        raise RuntimeError("cleanup failed")
    return until_released(current) if on_stop_mode == "wait" else ()


def job(lease, ending_with):
    emit("job_started", token=lease.fencing_token)
    if ending_with == ["fail"]:
        raise RuntimeError("job failed")
    if ending_with != ["return"]:
        yield from until_released(lease)
    if ending_with == ["write"]:
        lease.write_checkpoint("job")


def paced(steps):
    """Turns a function that returns pauses into a function or coroutine function that ignores cancellation."""
    def blocking(*arguments):
        for pause in steps(*arguments):
            time.sleep(pause)

    async def asynchronous(*arguments):
        for pause in steps(*arguments):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(pause)
    return asynchronous if use_asyncio else blocking


def guard(ending_with):
    try:
        emit("job_done", ran=resolve(election.if_leader(paced(lambda lease: job(lease, ending_with)))))
    except Exception as error:
        report(error)


def watch():
    async def follow():
        async for leader in election.watch():
            emit("watched", **(vars(leader) if leader else {}))

    for leader in () if use_asyncio else election.watch():
        emit("watched", **(vars(leader) if leader else {}))
    if use_asyncio:
        resolve(follow())
    emit("watch_ended")


def status():
    state = election.status()
    times = {key: value and value * 1000 for key, value in vars(state).items() if key in ("last_contact", "last_error_time")}
    emit("status", **{**vars(state), **times, "last_error": state.last_error and str(state.last_error)})


def supervise(election, *functions):
    async def on_loop():
        election.supervise(*functions)
    return resolve(on_loop()) if use_asyncio else election.supervise(*functions)


def census():
    emit("census", leading=sum(one.is_leader() for one in many), calls=len(calls), threads=threading.active_count())


def count_call(lease):
    calls.append(lease)
    return asyncio.Event().wait() if use_asyncio else lease.wait()


def jump_when_elected(record):
    if slow_log and "acquired leadership" in record.getMessage():
        offsets[:] = slow_log, slow_log
    return True


def create(name):
    created.append((AsyncElection if use_asyncio else Election)(name, **options))
    return created[-1]


def reset():
    global ending
    ending = True
    for one in created:
        resolve(one.close())
    while any(thread not in own_threads and not thread.name.startswith("asyncio_") for thread in threading.enumerate()):
        time.sleep(0.002)
    for _ in range(5):  # the callbacks that report the result
        resolve(asyncio.sleep(0)) if use_asyncio else None
    emit("reset")


def resolve(value):
    return asyncio.run_coroutine_threadsafe(value, loop).result() if use_asyncio else value


def run():
    global result

    def run_on_thread():
        try:
            election.run(work)
        except BaseException as error:
            report(error)
        else:
            emit("finished")

    def ended(future):
        report(future.exception()) if not future.cancelled() and future.exception() else emit("finished")

    election = create(name)
    if mode == "supervise":
        supervise(election, async_work if use_asyncio else work, paced(on_stop))
    elif mode == "idle":
        supervise(election)
    elif mode != "none" and use_asyncio:
        result = asyncio.run_coroutine_threadsafe(election.run(async_work), loop)
        result.add_done_callback(ended)
    elif mode != "none":
        threading.Thread(target=run_on_thread, name="election", daemon=True).start()
    return election


def query():
    emit("state", leader=election.is_leader(), remaining=current.remaining() * 1000 if current else 0)


logging.basicConfig(level=logging.INFO)
logging.getLogger("election_agent").addFilter(jump_when_elected)
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
own_threads = threading.enumerate()
for command, *values in map(str.split, sys.stdin):
    seconds = [int(value) / 1000 for value in values if value.lstrip("-").isdigit()]
    try:
        if command == "run":
            election = run()
        elif command == "configure":
            configure(map(urllib.parse.unquote, values))
        elif command == "reset":
            reset()
        elif command == "cancel":
            result.cancel()
        elif command == "close":
            resolve(election.close(*seconds))
            emit("closed")
        elif command == "status":
            status()
        elif command == "job":
            threading.Thread(target=guard, args=[values], daemon=True).start()
        elif command == "supervise":
            supervise(election)
            guard(["return"])
        elif command == "read_checkpoint":
            emit("checkpoint", value=resolve(current.read_checkpoint_async()) if use_asyncio else current.read_checkpoint())
        elif command == "write_checkpoint":
            resolve((current.write_checkpoint_async if use_asyncio else current.write_checkpoint)(values[0]))
            emit("written")
        elif command == "release":
            released.set()
        elif command == "watch":
            threading.Thread(target=watch, daemon=True).start()
        elif command == "many":
            for number in range(int(values[0])):
                many.append(create(f"{name}-{number}"))
                supervise(many[-1], count_call)
            census()
        elif command in ("census", "close_many"):
            for one in many if command == "close_many" else ():
                resolve(one.close())
            census()
        elif command in ("return", "fail"):
            orders.append(command)
        elif command == "leader":
            leader = resolve(election.leader())
            emit("leader", **(vars(leader) if leader else {}))
        elif command == "block":
            loop.call_soon_threadsafe(time.sleep, *seconds)
            loop.call_soon_threadsafe(query)
        else:
            stop_delay = seconds[0] if command == "stop_delay" else stop_delay
            offsets = seconds if command == "jump_clock" else offsets
            if len(values) < 3:
                query()
    except Exception as error:
        report(error)
