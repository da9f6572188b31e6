"""Adds a release's data to tests/stored_data. Existing files are never recorded again.

    EA_TEST_RECORD=NAME python3 -m pytest tests/integration/record_stored_data.py -k STORE

It runs the previous release, or the programs in the directory EA_TEST_PREVIOUS. The first builds lack some of the features.
"""
import json
import os
import subprocess
import time

import pytest

from harness.previous import released
from harness.procedures import LONG_TERMS, TERM_MS
from harness.program import wait_for
from harness.rest_calls import campaign
from harness.stored_data import CHECKPOINT, DIRECTORY, ELECTION, JOB, STORES


@pytest.mark.parametrize("name", STORES)
def test_record(request, agents, monkeypatch, name):
    monkeypatch.setenv("TZ", zone := f"TEST{time.gmtime().tm_hour - 12:+}")
    store = STORES[name](request)
    agent = agents(**store.settings, **LONG_TERMS)
    agent.program = released("election-agent")
    agent.start()
    token = wait_for(lambda: campaign(agent, "job", "a", TERM_MS, metadata="here", lock_delay=5000)[1].get("token"), "the lease")
    has_checkpoint = agent.json("PUT", CHECKPOINT, {"leader": "a", "token": token, "value": "offset=42"})[0] == 200
    if has_checkpoint:
        subprocess.run([released("electctl"), JOB[0], "--host", agent.url, *JOB[1:]], check=True, timeout=120)
    lease = agent.json("GET", ELECTION)[1]
    agent.stop()
    recording = {"time": time.time(), "zone": zone, "lease": {key: lease[key] for key in ("leader", "token", "metadata") if key in lease},
                 "has_checkpoint": has_checkpoint, "data": store.save()}
    with open(DIRECTORY / f"{name}-{os.environ['EA_TEST_RECORD']}.json", "x") as file:
        print(json.dumps(recording, indent=1), file=file)
