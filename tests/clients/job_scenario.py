"""Shared by the tests of Jobs that run in every language."""
import json
import time

import pytest

import job_programs
from fault_proxy import forward
from harness.agent import wait_for
from harness.electctl import Electctl
from job_programs import Slot, checkpoint, last_attempt, store_checkpoint

LANGUAGES = job_programs.languages("replica")
every_language = pytest.mark.parametrize("language", LANGUAGES)
with_asyncio = pytest.mark.parametrize("language", [*LANGUAGES, "asyncio"])


def owed(agent, *jobs, seconds=-1):
    """Registers jobs whose time comes in this many seconds, and returns their slot."""
    slot = Slot(seconds)
    for job in jobs or ["report"]:
        store_checkpoint(agent, job, slot.record())
    return slot


def completions(replicas, job="report"):
    """Closes the jobs of the live replicas, which waits for their runs."""
    for replica in replicas:
        if replica.running():
            replica.ask("close", "closed")
    return sorted(at for replica in replicas for at in replica.times("completed", job))


def has_result(agent, *attempt, job="report"):
    wait_for(lambda: last_attempt(agent, job)[:len(attempt)] == attempt, f"the attempt {attempt} of {job}")


def is_vacant(agent, job="report"):
    return agent.json("GET", f"/election/default/{job}")[0] == 404


def has_checked(replica):
    wait_for(lambda: replica.ask("status")["store_reached"], "the replica to read a record")


def last_error(replica, job="report"):
    return replica.ask("status")["jobs"][job]["last_error"] or ""


def listed(agent):
    return {row["election"]: row for row in Electctl(agent).json("jobs")[1]["jobs"]}


def timestamp(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + f".{int(seconds % 1 * 1000):03}Z"


def stored(agent, job="report"):
    """Returns the member `job` of the record."""
    return json.loads(checkpoint(agent, job) or '{"job": {}}')["job"]


def with_members(record, **members):
    root = json.loads(record)
    return json.dumps({**root, "job": {**root["job"], **members}})


def other_attempt(result, period, number=1):
    """Returns an attempt that the host "other" has just started."""
    return {"result": result, "status": int(result == "failed"), "number": number, "host": "other", "period": timestamp(period),
            "invoked_at": timestamp(period), "started_at": timestamp(time.time()), "duration_ms": 0}


def lease(agent, job="report"):
    status, body = agent.json("GET", f"/election/default/{job}")
    return body if status == 200 else None


def revoke(agent, job="report"):
    """Ends the lease without the knowledge of its holder, as an expiration does."""
    assert agent.json("DELETE", f"/election/default/{job}", {"leader": lease(agent, job)["leader"]})[0] == 200


def job_of(request):
    """Returns "events" for the event stream."""
    return request.path.partition("?")[0].split("/")[3]


def inject(proxy, faults):
    """faults[JOB][METHOD] lists the faults for the next requests."""
    def fault(exchange):
        pending = faults.get(job_of(exchange), {}).get(exchange.command)
        (pending.pop(0) if pending else forward)(exchange)

    proxy.default = fault


def sent(proxy, method, job):
    return sum(job_of(request) == job for request in proxy.sent(method))
