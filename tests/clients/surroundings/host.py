"""A service whose logger, resolver and runtime can fail. test_client_surroundings.py describes the protocol."""
import json
import logging
import os
import pathlib
import socket
import sys
import threading
from collections.abc import Callable
from typing import Any

from election_agent import Election, Jobs, Lease, Shards

api, term, hosts = sys.argv[1], int(sys.argv[2]) / 1000, pathlib.Path(sys.argv[3])
fault, getaddrinfo = "", socket.getaddrinfo


def emit(line: str) -> None:
    os.write(1, f"\n{line}\n".encode())  # a traceback on the same pipe may be in the middle of a line


def log(record: logging.LogRecord) -> bool:
    if fault == "block_log":
        threading.Event().wait()
    emit(record.getMessage())
    return False


def resolve(host: str, *arguments: Any) -> Any:
    try:
        return getaddrinfo(hosts.read_text().split()[0] if host == "agents.test" and not arguments[-1] else host, *arguments)
    except FileNotFoundError:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known") from None


def failing(function: Callable[..., Any], during: str, error: type[Exception]) -> Callable[..., Any]:
    def call(*arguments: Any, **options: Any) -> Any:
        if fault == during:
            raise error
        return function(*arguments, **options)
    return call


def work(lease: Lease) -> None:
    canceled = threading.Event()  # unlike lease.wait(), it does not check the deadline
    lease.on_cancel(lambda: fault == "block_callback" and threading.Event().wait())
    lease.on_cancel(canceled.set)
    emit("started")
    canceled.wait()
    emit(f"reason {lease.reason}\ncanceled")
    raise ValueError("cleanup failed")


logging.getLogger("election_agent").setLevel(logging.INFO)
logging.getLogger("election_agent").addFilter(log)
for owner, name, replacement in [(socket, "getaddrinfo", resolve), (json, "dumps", failing(json.dumps, "no_memory", MemoryError)),
                                 (threading.Thread, "start", failing(threading.Thread.start, "no_threads", RuntimeError))]:
    setattr(owner, name, replacement)
if api == "election":
    Election("job", term=term).supervise(work, lambda: emit("on_stop"))
elif api == "shards":
    Shards("job", 1, term=term).supervise(lambda _, lease: work(lease), lambda _: emit("on_stop"))
else:
    jobs = Jobs(term=term)
    jobs.add("job", "@every 1s", lambda lease, _: work(lease))
    jobs.supervise()
for line in sys.stdin:
    fault = line.strip()
    emit("ok")
