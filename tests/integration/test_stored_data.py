"""Each store opens the data that earlier releases have written. record_stored_data.py creates the files."""
import json
import os
import subprocess

import pytest

from harness.procedures import LONG_TERMS, TERM_MS
from harness.program import BUILD
from harness.rest_calls import campaign, extend, resign
from harness.stored_data import CHECKPOINT, DIRECTORY, ELECTION, JOB, STORES


@pytest.mark.parametrize("file", sorted(DIRECTORY.glob("*.json")), ids=lambda file: file.stem)
def test_stored_data_opens_whole(request, agents, clock, file):
    recording = json.loads(file.read_text())
    clock.step_wall(recording["time"] + 1 - clock.time())  # leases, options and checkpoints expire
    store = STORES[file.stem.partition("-")[0]](request)
    store.restore(recording["data"])
    agent = agents(**store.settings, **LONG_TERMS).spawn()
    token = recording["lease"]["token"]
    clock.wait_for(lambda: agent.is_listening() and extend(agent, "job", "a", TERM_MS, token=token)[0] == 200, "a renewal")
    assert recording["lease"].items() <= agent.json("GET", ELECTION)[1].items()

    clock.jump(TERM_MS / 2000)
    assert extend(agent, "job", "a", TERM_MS, token=token)[0] == 200
    clock.jump(TERM_MS / 2000)  # Redis has restarted, which requires a hold-off
    clock.wait_for(lambda: resign(agent, "job", "a", token=token)[0] == 200, "the resignation")
    assert int(clock.wait_for(lambda: campaign(agent, "job", "b", TERM_MS)[1].get("token"), "a successor")) > int(token)
    if recording["has_checkpoint"]:
        assert agent.json("GET", CHECKPOINT)[1]["value"] == "offset=42"
        assert agent.json("GET", "/elections/default/job")[1]["lock_delay"] == 5000
        env = {**os.environ, **clock.environment(), "TZ": recording["zone"]}
        assert subprocess.check_output([BUILD / "electctl", JOB[0], "--host", agent.url, *JOB[1:]], env=env, timeout=60) == b""
