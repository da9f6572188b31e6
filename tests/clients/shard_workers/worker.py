"""A member of a shard group. tests/integration/harness/shard_workers.py describes its commands and events."""
import asyncio
import contextlib
import json
import logging
import os
import sys
import threading
import time

import election_agent

orders = {}
options = {}
shards = None
loop = asyncio.new_event_loop() if "asyncio" in sys.argv else None


def emit(event, **fields):
    os.write(1, (json.dumps({"event": event, "at": time.monotonic(), **fields}) + "\n").encode())


def emit_error(event, error):
    kinds = {election_agent.ConfigError: "config", election_agent.AuthError: "auth"}
    emit(event, error=kinds.get(type(error), "other"), message=str(error))


def proceeds(shard, lease):
    """Reports the lease, and returns whether the work continues."""
    order = orders.get(shard)
    if order in ("fail", "return"):
        del orders[shard]
        if order == "fail":
            raise RuntimeError("work failed on purpose")
        return False
    at, valid = time.monotonic(), lease.is_valid()
    emit("working", at=at, shard=shard, token=lease.fencing_token, valid=valid, remaining=lease.remaining())
    return valid or order == "hang"


def stopped(shard, lease):
    emit("stopped", shard=shard, token=lease.fencing_token, reason=lease.reason.value if lease.reason else "")


def work(shard, lease):
    try:
        while proceeds(shard, lease):
            if lease.wait(int(options["tick"]) / 1000) and orders.get(shard) == "hang":
                time.sleep(0.05)
        return shard
    finally:
        stopped(shard, lease)


async def async_work(shard, lease):
    try:
        while proceeds(shard, lease):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(int(options["tick"]) / 1000)
        return shard
    finally:
        stopped(shard, lease)


def call(method, *arguments):
    async def on_loop():
        result = method(*arguments)
        return await result if asyncio.iscoroutine(result) else result

    return asyncio.run_coroutine_threadsafe(on_loop(), loop).result() if loop else method(*arguments)


def run(member):
    try:
        emit("finished", result=call(member.run, async_work if loop else work))
    except Exception as error:
        emit_error("finished", error)


def start(*words):
    global shards, options
    options = dict(word.split("=", 1) for word in words)
    durations = {key: int(options[key]) / 1000 for key in ("term", "fail_back_delay") if key in options}
    shards = (election_agent.AsyncShards if loop else election_agent.Shards)(
        options["group"], int(options["count"]), endpoints=options["endpoints"], name=options["name"], metadata=options["metadata"],
        exact_name="exact_name" in options, **durations)
    if options["mode"] == "run":
        threading.Thread(target=run, args=[shards], daemon=True).start()
    else:
        call(shards.supervise, async_work if loop else work, lambda shard: emit("on_stop", shard=shard))


def execute(command, *words):
    if command == "start":
        start(*words)
    elif command == "close":
        call(shards.close)
    elif command == "supervise":
        call(shards.supervise)
    elif command == "failures":
        return {"count": shards.status().consecutive_failures}
    elif command == "state":
        status = shards.status()
        return {"held": shards.held(), "running": status.running, "leading": status.leading, "contact": status.last_contact is not None,
                "last_error": str(status.last_error or "")}
    elif command == "threads":
        return {"threads": sum(thread.name.startswith("election") for thread in threading.enumerate())}
    elif command == "owner":
        owner = call(shards.owner, int(words[0]))
        return {"name": owner.name, "token": owner.fencing_token, "metadata": owner.metadata} if owner else {}
    elif command == "block":
        loop.call_soon_threadsafe(unblocked.wait)
    elif command == "unblock":
        unblocked.set()
    else:
        orders[int(words[0])] = command
    return {}


unblocked = threading.Event()
logging.basicConfig(level=logging.WARNING)
if loop:
    threading.Thread(target=loop.run_forever, daemon=True).start()
for line in sys.stdin:
    try:
        emit("reply", **execute(*line.split()))
    except election_agent.ElectionError as error:
        emit_error("reply", error)
