"""Loopback ports that no other test process uses, even in another checkout.

Agents bind with SO_REUSEPORT, so two tests that were given the same port would silently share its connections.
"""
import functools
import itertools
import os
import socket

BLOCK = 250
# A Redis Cluster server also listens 10000 ports higher. That port must be outside all blocks and below the kernel's ephemeral ports.
# The blocks start above port 10080, to which browsers and fetch() do not connect.
BLOCKS = range(10250, 20000, BLOCK)


@functools.cache
def reserve_block():
    """Returns the ports of this process, in a cycle. The lock is an abstract socket, which the kernel releases when the process exits."""
    with socket.socket(socket.AF_UNIX) as lock:
        for i in range(len(BLOCKS)):
            first = BLOCKS[(os.getpid() + i) % len(BLOCKS)]
            try:
                lock.bind(f"\0election-agent-test-ports-{first}")
            except OSError:
                continue
            lock.detach()
            return itertools.cycle(range(first, first + BLOCK))
    raise AssertionError(f"more than {len(BLOCKS)} test processes are running")


def free_port():
    for port in itertools.islice(reserve_block(), BLOCK):
        with socket.socket() as probe:
            # As the servers do. Otherwise TIME_WAIT blocks each used port for a minute, and a fast run exhausts its block.
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
                return port
            except OSError:
                continue
    raise AssertionError("no port is free")


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        probe.settimeout(10)
        return probe.connect_ex(("127.0.0.1", port)) == 0
