#!/usr/bin/env python3
"""soak_checks.py DIRECTORY...: checks the records of deployments, and prints their events. It calls no agent and no store."""
import collections
import itertools
import math
import pathlib
import statistics
import sys
from collections.abc import Iterator

from soak_history import JOB_INTERVALS, LOOPS, History

SLACK_S = 1.5  # for one beat, and for scheduling delays
RUN_S = 10  # longer than any run of a job
ALERT_WINDOW_S = 630  # the longest range in the alert rules, a scrape and an evaluation
GROWTH_LIFE_S = 1200  # a younger process has too few samples
STEADY_LIFE_S = 2400  # the memory of a younger process may rise in each quarter while it warms up
STORE_SETTLE_S = 90  # until the records of the last event have expired
STORE_SAMPLES_MIN = 12  # Each half must cover a minute, because the size rises during a run of a job.
GROWTH_MARGINS = {"kB": (512, 0.05), "descriptors": (2, 0), "keys": (2, 0.05), "bytes": (1024, 0.05)}  # the minimum, and the share of the usage
Findings = Iterator[tuple[float, str]]


def check_exclusion(history: History) -> Findings:
    for resource in *LOOPS, *JOB_INTERVALS:
        for old, new in itertools.combinations(history.work[resource], 2):
            # Frozen work can end only after its process continues, but its lease must be invalid by then.
            ended_late = (old.end or 0) > new.start and all(e.frozen_host != old.host for e in history.events_between(new.start, new.start))
            if old.last_beat > new.start or ended_late:
                yield new.start, f"overlap in {resource}: {old} and {new}"
        for old, new in itertools.pairwise(history.work[resource]):
            if new.token <= old.token:
                yield new.start, f"fencing token of {resource} did not increase: {new} after {old}"
        for migration, work in itertools.product(history.work["migration"], history.work[resource]):
            if work.start < (migration.end or math.inf) and migration.start < (work.end or work.last_beat):
                yield migration.start, f"overlap of a pause's command with {resource} on {work}"


def check_checkpoints(history: History) -> Findings:
    lowest, highest = collections.Counter(), collections.Counter()
    for line in history.lines:
        if line.word == "read" and not lowest[line.resource] <= line.value <= highest[line.resource]:
            yield line.at, f"checkpoint of {line.resource} is {line.value} on {line.host}, after {lowest[line.resource]} was acknowledged"
        elif line.word in ("writing", "wrote"):
            bound = lowest if line.word == "wrote" else highest
            bound[line.resource] = max(bound[line.resource], line.value)


def are_jobs_interrupted(history: History, begin: float, end: float) -> bool:
    return any(event.interrupts_jobs and begin <= event.begin + event.vacancy_s + SLACK_S for event in history.events_between(begin, end))


def check_runs(history: History) -> Findings:
    for job, interval in JOB_INTERVALS.items():
        first = math.ceil((history.begin + history.wall_offset) / interval) * interval
        for scheduled in range(first, int(history.end + history.wall_offset) - RUN_S, interval):
            at = scheduled - history.wall_offset
            runs = [work for work in history.work[job] if work.scheduled == scheduled]
            for run in runs[:-1]:
                if not are_jobs_interrupted(history, run.start, (run.end or run.last_beat) + SLACK_S):
                    yield at, f"repeated run of {job}, after {run}"
            # A run that is late or interrupted is still due until the next scheduled time.
            period = at + interval - RUN_S, at + interval
            is_paused = any(job in event.paused_jobs for event in history.events_between(*period))
            if not (any(run.is_complete for run in runs) or is_paused or are_jobs_interrupted(history, *period)):
                yield at, f"missed run of {job}"


def check_gaps(history: History) -> Findings:
    for resource in LOOPS:
        for begin, end in history.gaps(resource):
            allowed = max([begin, *(event.begin + event.vacancy_s for event in history.events_between(begin, begin + SLACK_S))])
            if end > allowed + SLACK_S:
                yield begin, f"gap of {end - begin:.1f} s in {resource}, of which {allowed - begin:.1f} s are allowed"


def check_observers(history: History) -> Findings:
    observations = [line for line in history.lines if line.word == "saw"]
    for event, leader in itertools.product(history.events, history.work["scheduler"]):
        if leader.start + 2 * SLACK_S < event.end < leader.last_beat:
            for host, token in {line.host: line.token for line in observations if line.at <= event.end}.items():
                if token != leader.token:
                    yield event.end, f"observer on {host} has the fencing token {token}, but {leader} leads"


def usage_medians(history: History) -> Iterator[tuple[str, float, str, list[int]]]:
    """Yields the age of the store and of each long-lived process, and its median usage in each quarter, which a burst or an outage does not change."""
    lives = collections.defaultdict(list)
    for sample in history.records["usage"]:
        lives[sample["name"], sample["pid"]].append(sample)
    for sample in history.records["store"]:
        lives["the store", 0].append(sample)
    for (name, _), life in lives.items():
        if (age := life[-1]["at"] - life[0]["at"]) >= GROWTH_LIFE_S:
            for unit in (unit for unit in GROWTH_MARGINS if unit in life[0]):
                yield name, age, unit, [statistics.median_low(sample[unit] for sample in life[len(life) * i // 4:len(life) * (i + 1) // 4]) for i in range(4)]


def growth_margin(unit: str, usage: int) -> float:
    least, share = GROWTH_MARGINS[unit]
    return max(least, share * usage)


def check_growth(history: History) -> Findings:
    for name, age, unit, (first, second, third, last) in usage_medians(history):
        step = growth_margin(unit, second)
        is_steady = unit != "kB" or age >= STEADY_LIFE_S
        keeps_rising = is_steady and min(third - second, last - third) > step
        # A leak that events cause stops in the final quiet period, so the total is limited too. It leaves room for warm-up,
        # and for clients that move between agents.
        if keeps_rising or last > (1.5 if is_steady else 2) * first + step:
            yield history.end, f"growth of {name}: {first}, {second}, {third} and {last} {unit}"


def check_store_growth_at_rest(history: History) -> Findings:
    """Events can hide a growing key from check_growth(), because they sometimes reset it."""
    samples = [sample for sample in history.records["store"] if history.events and sample["at"] > history.events[-1].begin + STORE_SETTLE_S]
    if len(samples) < STORE_SAMPLES_MIN:
        return
    for unit in "keys", "bytes":
        first, second = (min(sample[unit] for sample in half) for half in (samples[:len(samples) // 2], samples[len(samples) // 2:]))
        if second - first > growth_margin(unit, first):
            yield history.end, f"growth of the store in the final quiet period: from {first} to {second} {unit}"


def check_quiet_periods(history: History) -> Findings:
    for quiet in (event for event in history.events if event.is_quiet):
        yield from ((work.start, f"new leader in a quiet period: {work}") for work in history.work["scheduler"] if quiet.begin < work.start < quiet.end)
        samples = [sample for sample in history.records["alerts"] if quiet.begin <= sample["at"] <= quiet.end]
        if not samples:
            yield quiet.begin, "alerts were not evaluated"
            continue
        # An event every minute is a valid reason for some alerts, which end once their range has passed.
        inherited = samples[0]["states"] if quiet is not history.events[0] else {}
        firing = {alert: sample["at"] for sample in samples for alert, state in sample["states"].items()
                  if state == "firing" and (alert not in inherited or sample["at"] > quiet.begin + ALERT_WINDOW_S)}
        yield from ((at, f"alert in a quiet period: {alert}") for alert, at in firing.items())
        yield from ((row["at"], f"warning in a quiet period: {row['text']}") for row in history.records["warning"] if quiet.begin <= row["at"] <= quiet.end)


def check_processes(history: History) -> Findings:
    yield from ((row["at"], row["text"]) for row in history.records["failure"])
    for row in history.records["cron"]:
        if row["status"] and row["at"] < history.end and not are_jobs_interrupted(history, row["begin"], row["at"]):
            yield row["at"], f"cron entry exited with status {row['status']}"


def check_completeness(history: History) -> Findings:
    """The other checks would pass without these records."""
    if len(history.events) < 2 or not history.events[-1].is_quiet:
        yield history.end, "no record of the final quiet period"
    if not any(sample["name"] == "agent1" for sample in history.records["usage"]):
        yield history.end, "no record of the resource usage of agent1"
    if not any(sample["at"] > history.events[-1].begin for sample in history.records["store"] if history.events):
        yield history.end, "no record of the store's final size"
    replicas = {work.host for resource in LOOPS for work in history.work[resource]}
    for word in "read", "wrote", "saw":
        for host in replicas - {line.host for line in history.lines if line.word == word}:
            yield history.end, f'no record of "{word}" on {host}'


CHECKS = (check_exclusion, check_checkpoints, check_runs, check_gaps, check_observers, check_growth, check_store_growth_at_rest, check_quiet_periods,
          check_processes, check_completeness)


def print_events(history: History) -> None:
    gaps = {resource: history.gaps(resource) for resource in LOOPS}
    print(f"{'Time':>6}  {'Event':<36} Allowed gap  Leader gap  Shard gap  New owners  Warnings")
    for event in history.events:
        longest = [max((end - begin for begin, end in gaps[resource] if event.begin < end <= event.end), default=0) for resource in LOOPS]
        owners = sum(event.begin <= work.start < event.end for resource in LOOPS for work in history.work[resource])
        warnings = sum(event.begin <= row["at"] < event.end for row in history.records["warning"])
        print(f"{history.format_time(event.begin):>6}  {event.title:<36} {event.vacancy_s:9.1f} s {longest[0]:9.1f} s {max(longest[1:]):8.1f} s"
              f" {owners:11} {warnings:9}")
    print(f"{sum(len(history.work[name]) for name in LOOPS)} leaderships, {sum(len(history.work[name]) for name in JOB_INTERVALS)} runs")
    for name, _, unit, medians in usage_medians(history):
        print(f"{name}: {', '.join(map(str, medians))} {unit}")


def report(directories: list[pathlib.Path]) -> int:
    """Returns the exit status."""
    results = collections.Counter()
    for directory in directories:
        print(f"\n{directory.name}")
        print_events(history := History(directory))
        for check in CHECKS:
            findings = sorted(check(history))
            is_skipped = check is check_growth and not any(usage_medians(history))
            results["failed" if findings else "skipped" if is_skipped else "passed"] += 1
            for at, text in findings:
                print(f"FAILED at {history.format_time(at)}: {text}")
    print(f"\n{results['passed']} passed, {results['failed']} failed, {results['skipped']} skipped")
    return 1 if results["failed"] else 0


if __name__ == "__main__":
    sys.exit(report([pathlib.Path(name) for name in sys.argv[1:]]) if sys.argv[1:] else __doc__)
