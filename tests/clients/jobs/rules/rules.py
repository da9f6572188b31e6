"""Prints scheduled times from the Python library. job_programs.py has the protocol."""
import sys

from election_agent import ElectionError
from election_agent._schedule import Schedule

for line in sys.stdin:
    _, seconds, text = line.rstrip("\n").split("\t")
    try:
        schedule = Schedule(text)
        print(schedule.latest(int(seconds)), schedule.next(int(seconds)), sep="\t", flush=True)
    except ElectionError as error:
        print("error", error, sep="\t", flush=True)
