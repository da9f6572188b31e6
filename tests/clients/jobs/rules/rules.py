"""Calls the schedule and the decisions of the Python library. job_programs.py has the protocol."""
import sys
import time

from election_agent import ElectionError
from election_agent._failures import WorkFailures
from election_agent._job_plan import Plan, Run, Wait
from election_agent._job_record import format_record, parse_record
from election_agent._schedule import Schedule


class Commands:
    def times(self, seconds, text):
        schedule = Schedule(text)
        return schedule.latest(int(seconds)), schedule.next(int(seconds))

    def add(self, now, text, zone, host, attempts):
        self.plan = Plan(Schedule(text, zone or None), host, int(attempts), int(now))
        return "added", self.plan.schedule.text

    def decide(self, now, text):
        decision = self.plan.decide(parse_record(text) if text else None, int(now))
        if isinstance(decision, Wait):
            return "wait", decision.until
        if isinstance(decision, Run):
            self.run = decision
        return type(decision).__name__.lower(), format_record(decision.record)

    def finish(self, now, result, duration, candidate):
        return "finished", format_record(self.plan.finish(self.run, result, int(duration), candidate, int(now)))

    def pause(self, now):
        return "pause", self.plan.pause(int(now))

    def supervise(self, now, term, kind):
        self.work = WorkFailures(int(term) / 1000, sharded=kind == "shards")
        return ["ok"]

    def began(self, now, election):
        self.work.began(election)
        return ["ok"]

    def failed(self, now, election):
        return [self.work.ended(election, failed=True) * 1000]

    def returned(self, now, election):
        return [self.work.ended(election, failed=False) * 1000]

    def failures(self, now):
        return self.work.count(), "yields" if self.work.yields() else "preempts"


commands = Commands()
time.monotonic = time.clock_gettime = lambda *_: int(arguments[0]) / 1000
sys.stdout.reconfigure(line_buffering=True)
for line in sys.stdin:
    name, *arguments = line.rstrip("\n").split("\t")
    try:
        print(*getattr(commands, name)(*arguments), sep="\t")
    except ElectionError as error:
        print("error", error, sep="\t")
