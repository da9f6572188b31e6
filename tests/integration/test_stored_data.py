"""Each store opens the data that any release has written. record_stored_data.py creates the recordings."""
import json
import sys

import pytest

from harness.electctl import Electctl
from harness.events import Events
from harness.previous import ROOT
from harness.procedures import LONG_TERMS, TERM_MS
from harness.redis_setup import servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign
from harness.stored_data import AT_NOON, DAILY, IN_BERLIN, STORES, Kubernetes, Postgres, read_recording, recordings

sys.path.append(str(ROOT / "clients/python/src"))
from election_agent._job_record import format_record, parse_record  # noqa: E402

# The jobs that have succeeded or are paused, and the exit status of `electctl run` for each.
SKIPPED_JOBS = {"periodic_job": (DAILY, "backup", 0), "scheduled_job": (AT_NOON, "report", 0), "paused_job": (DAILY, "import", 73),
                "zoned_job": (IN_BERLIN, "invoices", 0)}


def for_each(*stores):
    return pytest.mark.parametrize("file", recordings(*stores), ids=lambda file: file.stem)


def recorded_part(value, recorded):
    """Leaves out the members that later releases have added, and those that were empty."""
    if isinstance(value, dict) and isinstance(recorded, dict):
        return {key: recorded_part(value.get(key), member) if member else member for key, member in recorded.items()}
    return value


def check_responses(clock, agent, recording):
    def is_confirmed(path, recorded):
        began = clock.monotonic()
        status, response = clock.call(agent.json, "GET", path)
        # The clock advances during the call, and Redis's history is omitted after 1 s.
        if status == 412 or (clock.monotonic() - began >= 1 and recorded_part(response, recorded) != recorded):
            return False
        assert recorded_part(response, recorded) == recorded, path
        return True

    for path, recorded in recording["responses"].items():
        clock.wait_for(lambda: is_confirmed(path, recorded), f"the recorded response to {path}")
    if recording["jobs"]:
        jobs = clock.wait_for(lambda: clock.call(agent.json, "GET", "/jobs")[1].get("jobs"), "the jobs")
        assert [recorded_part(*pair) for pair in zip(jobs, recording["jobs"], strict=True)] == recording["jobs"]
    for job in recording["jobs"]:
        text = recording["responses"][f"/elections/default/{job['election']}/checkpoint"]["value"]
        assert recorded_part(json.loads(format_record(parse_record(text))), json.loads(text)) == json.loads(text)


@for_each(*STORES)
def test_stored_data_opens_whole(request, agents, clock, file):
    recording = read_recording(file)
    store = STORES[file.stem.partition("-")[0]](request)
    store.restore(recording["data"])
    agent = agents(**store.settings, **LONG_TERMS).spawn()
    clock.wait_for(agent.is_listening, "the agent")
    if "standby" in recording["features"]:
        clock.wait_for(lambda: agent.json("GET", "/status")[1]["state"] == "standby", "the standby state")
        clock.wait_for(lambda: clock.call(agent.json, "PUT", "/status", {"state": "active"})[0] == 200, "the activation")
    check_responses(clock, agent, recording)

    def renew():
        for election, lease in recording["leases"].items():
            clock.wait_for(lambda: extend(agent, election, term=TERM_MS, **lease)[0] == 200, f"a renewal of {election}")

    for _ in range(2):  # Redis has restarted, which requires a hold-off
        renew()
        clock.jump(TERM_MS / 2000)
    renew()
    assert clock.wait_for(lambda: campaign(agent, "job", "b", TERM_MS)[1].get("leader"), "the end of the hold-off") == "a"
    assert resign(agent, "job", **recording["leases"]["job"])[0] == 200
    assert int(clock.wait_for(lambda: campaign(agent, "job", "b", TERM_MS)[1].get("token"), "a successor")) > int(recording["leases"]["job"]["token"])
    for feature in SKIPPED_JOBS.keys() & recording["features"]:
        *job, status = SKIPPED_JOBS[feature]
        assert Electctl(agent).run("run", *job, "--", "echo", "ran", TZ="UTC", advance=60)[:2] == (status, "")


def test_the_first_postgres_tables_get_the_version_index(request, agents, clock):
    recording = read_recording(recordings("postgres")[0])
    store = Postgres(request)
    store.restore(recording["data"])
    has_index = "SELECT to_regclass('ela_version') IS NOT NULL"
    assert store.server.sql(has_index) == "f"
    agents(**store.settings).spawn()
    clock.wait_for(lambda: store.server.sql(has_index) == "t", "the index")


@for_each("resumed")
def test_a_pause_that_has_ended_does_not_lengthen_a_redis_hold_off(request, agents, clock, file):
    recording = read_recording(file)
    store = STORES["redis"](request)
    store.restore(recording["data"])
    agent = agents(**store.settings, **LONG_TERMS).start(clock=clock)
    assert not campaign(agent, "other", "b", 15000)[1].get("elected")
    clock.wait_for(lambda: campaign(agent, "other", "b", 15000)[1].get("elected"), "the end of the hold-off", 40)


@for_each("owner", "renew")
def test_a_sidecar_respects_a_stored_lease(request, clock, file):
    store, strategy = Kubernetes(request), file.stem.partition("-")[0]
    store.restore(read_recording(file)["data"])
    second = store.start_sidecar(request, "second", strategy=strategy)
    clock.advance(8)
    assert store.save()[-1]["spec"]["holderIdentity"] == "first" and not second.leads()
    if strategy == "owner":
        clock.wait_for(store.start_sidecar(request, "first").leads, "the owner to resume")
    else:
        clock.wait_for(second.leads, "the Lease to expire")


@for_each("events")
@pytest.mark.parametrize("database, first", [(1, "elected job a"), (0, "elected other b")])
def test_redis_events_reach_only_their_database(agents, redis, clock, file, database, first):
    messages = read_recording(file)["data"]
    agent = agents(DRIVER="redis", REDIS_URLS=f"{redis.url}/{database}").start(clock=clock)
    with Events(agent, "/elections/default/events") as events:
        clock.wait_for(events.words, "the snapshot")
        for message in messages:
            redis.call("PUBLISH", "ela/events", message)
        assert campaign(agent, "other", "b", 15000)[1]["elected"]
        events.wait("complete", first)
