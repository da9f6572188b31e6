#!/usr/bin/env python3
"""Prints the current leader and every change until Ctrl-C or SIGTERM. Uses only the standard library.

ELECTOR_SSE_URL is the sidecar (default: http://localhost:6060/sse). POD_NAME defaults to the host name."""
import functools
import http.client
import json
import os
import signal
import socket
import time
import urllib.request

URL = os.environ.get("ELECTOR_SSE_URL", "http://localhost:6060/sse")
ME = os.environ.get("POD_NAME") or socket.gethostname()
SILENCE_S = 40  # the elector sends a keepalive every 15 s


def leaders():
    """Yields the leader's name, "" if there is no leader, or None if the elector is unreachable."""
    while True:
        try:
            with urllib.request.urlopen(URL, timeout=SILENCE_S) as events:
                for line in events:
                    if line.startswith(b"data:"):
                        yield json.loads(line[5:])["name"]
        except (OSError, http.client.HTTPException):
            pass
        yield None
        time.sleep(1)


def main():
    leads = False
    for leader in leaders():
        was, leads = leads, leader == ME
        if leads and not was:
            print(f"{ME} acquired leadership", flush=True)  # start the work here
        elif was and not leads:
            print("lost leadership", flush=True)  # stop the work here, immediately
        if leader and not leads:
            print(f"leader: {leader}", flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # A forked child must not inherit this handler, even briefly, or a process pool can hang when it terminates its workers.
    os.register_at_fork(before=lambda: signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM]),
                        after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    unblock = functools.partial(signal.pthread_sigmask, signal.SIG_UNBLOCK, [signal.SIGTERM])
    os.register_at_fork(after_in_parent=unblock, after_in_child=unblock)
    try:
        main()
    except KeyboardInterrupt:
        pass
