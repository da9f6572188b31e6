"""Conformance adapter for Python, with threads or asyncio. harness/sdk.py describes the protocol."""
import asyncio
import json
import logging
import os
import ssl
import sys
import threading
import time

from election_agent import AsyncElection, AuthError, ConfigError, Election, UnavailableError

options = dict(argument.split("=", 1) for argument in sys.argv[1:])
name, use_asyncio, signal_only = options.pop("election"), options.pop("asyncio", ""), options.pop("signal_only", "")
journal = open(options.pop("journal"), "ab", buffering=0)
for key in options.keys() & {"term", "grace", "fail_back_delay", "min_tenure", "lock_delay"}:
    options[key] = int(options[key]) / 1000
if "priority" in options:
    options["priority"] = int(options["priority"])
if identity := options.pop("identity", None):
    options["ssl_context"] = ssl.create_default_context(cafile=options.pop("ca_file"))
    options["ssl_context"].load_cert_chain(identity + ".crt", identity + ".key")

offsets, orders, stop_delay, current = [0, 0], [], 0, None
monotonic, clock_gettime = time.monotonic, time.clock_gettime
time.monotonic = lambda: monotonic() + offsets[0]
time.clock_gettime = lambda clock: clock_gettime(clock) + offsets[1]


def emit(event, **fields):
    os.write(1, json.dumps({"event": event, **fields}).encode() + b"\n")


def report(error):
    kinds = {ConfigError: "config", AuthError: "auth", UnavailableError: "unavailable"}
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
    while monotonic() < end and not orders:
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


def resolve(value):
    return asyncio.run_coroutine_threadsafe(value, loop).result() if use_asyncio else value


def run():
    election = (AsyncElection if use_asyncio else Election)(name, **options)
    result = asyncio.run_coroutine_threadsafe(election.run(async_work), loop) if use_asyncio else election.start(work)
    result.add_done_callback(lambda _: report(result.exception()) if result.exception() else emit("finished"))
    return election


def query():
    emit("state", leader=election.is_leader(), remaining=current.remaining() * 1000 if current else 0)


logging.basicConfig(level=logging.INFO)
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
for command, *values in map(str.split, sys.stdin):
    seconds = [int(value) / 1000 for value in values]
    try:
        if command == "run":
            election = run()
        elif command == "close":
            resolve(election.close())
            emit("closed")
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
            query()
    except Exception as error:
        report(error)
