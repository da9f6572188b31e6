"""Shows the running passes and their counts: in place on a terminal, and otherwise as a line every 30 s."""
import contextlib
import os
import pathlib
import shutil
import sys
import threading
import time
from collections.abc import Callable, Iterator

TERMINAL_INTERVAL_S = 0.5
LOG_INTERVAL_S = 30.0
ERASE_LINE = "\r\033[K"

lock = threading.Lock()  # for the output and `tasks`
tasks: dict[int, tuple[str, Callable[[], str]]] = {}  # the pass of each thread, and its count


def is_terminal() -> bool:
    return sys.stdout.isatty() and os.environ.get("TERM") != "dumb"


def report(text: str, end: str = "\n") -> None:
    """Prints over the progress line."""
    with lock:
        print(ERASE_LINE + text if is_terminal() else text, end=end, flush=True)


@contextlib.contextmanager
def task(title: str) -> Iterator[None]:
    """Marks this thread as working on that pass."""
    with lock:
        tasks[threading.get_ident()] = title, str
    try:
        yield
    finally:
        with lock:
            del tasks[threading.get_ident()]


def follow(file: pathlib.Path, count: Callable[[str], str] = str) -> None:
    """Derives the count of this thread's task from a file that a step writes."""
    def read() -> str:
        try:
            return count(file.read_text(errors="replace"))
        except FileNotFoundError:
            return ""

    with lock:
        if current := tasks.get(threading.get_ident()):
            tasks[threading.get_ident()] = current[0], read


def describe() -> str:
    """Passes with a count come first, because a terminal may have no room for the others."""
    passes: dict[str, list[str]] = {}
    with lock:
        for title, count in tasks.values():
            passes.setdefault(title, []).extend(filter(None, [count()]))
    return "; ".join([*(f"{title}: {', '.join(counts)}" for title, counts in passes.items() if counts),
                      *(title for title, counts in passes.items() if not counts)])


@contextlib.contextmanager
def display() -> Iterator[None]:
    began, done = time.monotonic(), threading.Event()

    def refresh() -> None:
        while not done.wait(TERMINAL_INTERVAL_S if is_terminal() else LOG_INTERVAL_S):
            if text := describe():
                line = f"[{time.monotonic() - began:.0f} s] {text}"
                if is_terminal():
                    report(line[:shutil.get_terminal_size().columns - 1], end="")  # a wrapped line could not be erased
                else:
                    report(line)

    thread = threading.Thread(target=refresh, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
        report("", end="")
