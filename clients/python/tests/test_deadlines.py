"""The thread that enforces the deadlines of all leases."""

import queue
import threading
import time

from election_agent._deadlines import Timer


def test_the_thread_has_ended_when_the_last_check_is_removed() -> None:
    timer = Timer()
    threads: queue.Queue[threading.Thread] = queue.Queue()

    def first() -> float:
        return 1

    def slow() -> float:
        threads.put(threading.current_thread())
        time.sleep(0.05)
        return 0

    timer.add(first)
    timer.add(slow)
    timer.remove(first)
    thread = threads.get(timeout=30)
    assert thread.is_alive()
    timer.remove(slow)
    assert not thread.is_alive()
