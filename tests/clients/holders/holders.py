"""Holds a lease in each way that the library offers. lease_holders.py describes the interface."""
import asyncio
import contextlib
import functools
import logging
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from election_agent import AsyncElection, AsyncJobs, AsyncShards, Election, ElectionError, Jobs, Lease, Shards

TERM, SCHEDULE = int(os.environ["TERM_MS"]) / 1000, os.environ["SCHEDULE"]


class FailingHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        raise OSError("the logger has failed")


def report(event: str, holder: str) -> None:
    os.write(1, f"{time.time_ns() // 1000} {event} {holder}\n".encode())


def create(election: Any, shards: Any, jobs: Any) -> list[Any]:
    options = {"name": os.environ["NAME"], "exact_name": bool(os.environ["EXACT_NAME"]), "term": TERM}
    elections = [election(name, grace=TERM / 3, priority=int(os.environ["PRIORITY"]), **options) for name in ("run", "supervise", "if_leader")]
    return [*elections, shards("shard", 1, grace=TERM / 3, **options), jobs(**options)]


def with_threads() -> None:
    def save(holder: str, lease: Lease, value: str) -> None:
        if holder != "job":
            with contextlib.suppress(ElectionError):
                lease.write_checkpoint(value)
                report(value, holder)

    def work(holder: str, lease: Lease) -> None:
        try:
            report("start", holder)
            while not lease.wait(1):
                save(holder, lease, "progress")
        finally:
            report("over", holder)
            save(holder, lease, "saved")

    def stop(holder: str) -> None:
        while not os.path.exists(holder):
            time.sleep(0.05)
        report("stopped", holder)

    def work_and_stop(holder: str, lease: Lease) -> None:
        try:
            work(holder, lease)
        finally:
            stop(holder)

    def guard() -> None:
        while True:
            guarded.if_leader(functools.partial(work_and_stop, "if_leader"))
            time.sleep(0.1)

    def obey() -> None:
        for command in sys.stdin:
            if command == "cancel\n":
                signal.pthread_kill(main_thread, signal.SIGINT)
            else:
                with ThreadPoolExecutor(len(everything)) as pool:
                    list(pool.map(lambda one: one.close(0.001 if one is jobs else 600), everything))
                report("closed", "all")

    running, supervised, guarded, shards, jobs = everything = create(Election, Shards, Jobs)
    supervised.supervise(functools.partial(work, "supervise"), lambda: stop("supervise"))
    guarded.supervise()
    shards.supervise(lambda _, lease: work("shard", lease), lambda _: stop("shard"))
    jobs.add("job", SCHEDULE, lambda lease, _: work_and_stop("job", lease))
    jobs.supervise()
    main_thread, commands = threading.get_ident(), threading.Thread(target=obey)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job inherits SIG_IGN
    threading.Thread(target=guard, daemon=True).start()
    commands.start()
    with contextlib.suppress(KeyboardInterrupt):
        running.run(functools.partial(work_and_stop, "run"))
    report("returned", "run")
    commands.join()


async def with_asyncio() -> None:
    async def save(holder: str, lease: Lease, value: str) -> None:
        if holder != "job":
            with contextlib.suppress(ElectionError):
                await lease.write_checkpoint_async(value)
                report(value, holder)

    async def work(holder: str, lease: Lease) -> None:
        report("start", holder)
        with contextlib.suppress(asyncio.CancelledError):
            while True:
                await asyncio.sleep(1)
                await save(holder, lease, "progress")
        report("over", holder)
        await save(holder, lease, "saved")

    async def stop(holder: str) -> None:
        while not os.path.exists(holder):
            await asyncio.sleep(0.05)
        report("stopped", holder)

    async def work_and_stop(holder: str, lease: Lease) -> None:
        await work(holder, lease)
        await stop(holder)

    async def guard() -> None:
        while True:
            await guarded.if_leader(functools.partial(work_and_stop, "if_leader"))
            await asyncio.sleep(0.1)

    running, supervised, guarded, shards, jobs = everything = create(AsyncElection, AsyncShards, AsyncJobs)
    supervised.supervise(functools.partial(work, "supervise"), lambda: stop("supervise"))
    guarded.supervise()
    shards.supervise(lambda _, lease: work("shard", lease), lambda _: stop("shard"))
    jobs.add("job", SCHEDULE, lambda lease, _: work_and_stop("job", lease))
    jobs.supervise()
    tasks = [asyncio.create_task(running.run(functools.partial(work_and_stop, "run"))), asyncio.create_task(guard())]
    tasks[0].add_done_callback(lambda _: report("returned", "run"))
    while command := await asyncio.to_thread(sys.stdin.readline):
        if command == "cancel\n":
            for task in asyncio.all_tasks() - {asyncio.current_task()}:
                task.cancel()
        else:
            await asyncio.gather(*(one.close(0.001 if one is jobs else 600) for one in everything))
            report("closed", "all")


logging.basicConfig(level=logging.INFO, handlers=[FailingHandler() if os.environ["FAILING_LOGGER"] else logging.StreamHandler()])
if sys.argv[1] == "asyncio":
    asyncio.run(with_asyncio())
else:
    with_threads()
