"""A member of kazoo's SetPartitioner for bench/shards.py, with the commands and events of harness/shard_workers.py."""
import json
import sys
import threading
import time

from kazoo.client import KazooClient

REPORT_S = 1.0


def emit(event: str, **fields: object) -> None:
    sys.stdout.write(json.dumps({"event": event, "at": time.monotonic(), **fields}) + "\n")
    sys.stdout.flush()


def work(partitioner, changed: threading.Event, closed: threading.Event) -> None:
    shards, token = list(partitioner), time.monotonic_ns()
    while partitioner.acquired and not closed.is_set():
        for shard in shards:
            emit("working", shard=shard, token=token, valid=True, remaining=3 * REPORT_S)
        changed.wait(REPORT_S)
        changed.clear()
    for shard in shards:
        emit("stopped", shard=shard, token=token, reason="closed")


def main() -> None:
    options = dict(word.split("=", 1) for word in sys.stdin.readline().split()[1:])
    client = KazooClient(options["endpoints"], timeout=int(options["term"]) / 1000)
    client.start()
    changed, closed = threading.Event(), threading.Event()
    partitioner = client.SetPartitioner(f"/{options['group']}", range(int(options["count"])), identifier=options["name"],
                                        time_boundary=float(options["quiet_period"]), state_change_event=changed)
    emit("reply")

    def read_close() -> None:
        sys.stdin.readline()
        closed.set()
        changed.set()

    threading.Thread(target=read_close, daemon=True).start()
    while not closed.is_set() and not partitioner.failed:
        if partitioner.acquired:
            work(partitioner, changed, closed)
        elif partitioner.release:
            partitioner.release_set()
        else:
            changed.wait(REPORT_S)
            changed.clear()
    partitioner.finish()
    client.stop()
    emit("reply")


if __name__ == "__main__":
    main()
