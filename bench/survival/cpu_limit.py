"""cpu_limit.py PID CORES: limits the CPU time of a process until it is killed.

The caller must then send that process SIGCONT. Like a container's quota, the limit stops the process for the rest of
each period. Unlike a control group, it needs no privileges.
"""

import os
import pathlib
import signal
import sys
import time

PERIOD_S = 0.1


def limit(pid: int, cores: float) -> None:
    threads = list(pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat"))

    def used() -> float:
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    debt = 0.0  # The process overruns its quota until the next check.
    while True:
        began, before = time.monotonic(), used() - debt
        os.kill(pid, signal.SIGCONT)
        while time.monotonic() < began + PERIOD_S and used() - before < PERIOD_S * cores:
            time.sleep(0.002)
        os.kill(pid, signal.SIGSTOP)
        time.sleep(max(0, began + PERIOD_S - time.monotonic()))
        debt = min(max(0, used() - before - (time.monotonic() - began) * cores), 3 * PERIOD_S * cores)


if __name__ == "__main__":
    limit(int(sys.argv[1]), float(sys.argv[2]))
