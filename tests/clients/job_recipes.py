"""The recipes for `Jobs` in docs/clients/python.md, and the scenario that each of them must pass."""
import re
import signal
import time

import python_programs
import recipes
from job_programs import last_attempt

# A run waits while the file "hold" exists. It uses a thread pool, whose threads Python joins before it runs atexit.
# It reports its start after that thread has started, because uWSGI would exit in a starting thread that takes its signal.
REPORTS = """
import asyncio, os, time
from concurrent.futures import ThreadPoolExecutor

def wait():
    while os.path.exists("hold"):
        time.sleep(0.02)

def write(lease, at):
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(wait)
        os.write(1, f"started {at} in {os.getpid()}\\n".encode())
        waiting.result()
    os.write(1, f"completed {at}\\n".encode())
"""


def write(directory, *names, arguments=""):
    """Writes the files of a recipe with a short interval, and more arguments for add()."""
    python_programs.write(directory, *names)
    for file in map(directory.joinpath, names):
        file.write_text(re.sub(r'"0 2 \* \* \*"(.*)\)', rf'"@every 1s"\1{arguments})', file.read_text()))


def runs(replica, event):
    return re.findall(rf"{event} (\S{{10}}.\S+)", replica.output)


def runs_each_time_once_and_finishes_its_run_after_sigterm(rig, replica):
    hold = rig.directory / "hold"
    replica.wait_for(lambda: len(runs(replica, "completed")) >= 3, "three runs", 3 * recipes.STARTUP)  # one worker has two of them
    hold.touch()
    before = len(runs(replica, "started"))
    replica.wait_for(lambda: len(started := runs(replica, "started")) > len(runs(replica, "completed")) and len(started) >= before, "a run to start",
                     recipes.STARTUP)
    for _ in range(2):  # a launcher such as uv can forward a signal that the process has already received
        replica.signal(signal.SIGTERM)
        time.sleep(0.5)  # time for a recipe that does not wait for its run to exit
    hold.unlink()
    replica.ended(120)
    completed = runs(replica, "completed")
    assert completed == runs(replica, "started") == sorted(set(completed)), replica.output
    assert last_attempt(rig.agent)[:3] == ("succeeded", 0, 1) and rig.agent.json("GET", "/election/report")[0] == 404
    # The master exits normally after a worker's crash.
    assert not re.search("may not run in uWSGI|Segmentation Fault|job failed|process forked", replica.output), replica.output
