"""electctl accepts the largest responses that an agent sends."""
import json
import urllib.parse

import pytest

from harness.calls import Client
from harness.electctl import Electctl

METADATA = '"' * 1024  # JSON doubles its size


def test_electctl_lists_a_full_group_with_the_longest_metadata(agent):
    with Client(agent, "http1.1") as client:
        for shard in range(256):
            assert client.call("Campaign", kind="default", election=f"orders.{shard}-of-256", candidate="a", term=60000, metadata=METADATA).code == "OK"
    code, out, err = Electctl(agent).run("elect", "shards", "orders")
    assert (code, err) == (0, "") and "255" in out


@pytest.mark.thorough
def test_doctor_reads_the_metrics_of_the_most_jobs_with_the_longest_names(agents, clock):
    agent = agents(DRIVER="memory").start()
    electctl = Electctl(agent)
    assert electctl.run("run", "--once-per", "1d", "job", "--", "true")[0] == 0
    record = agent.json("GET", "/elections/default/job/checkpoint")[1]["value"]
    with Client(agent, "http1.1") as client:
        for number in range(2000):
            name = {"kind": "k" * 63, "election": urllib.parse.quote(str(number).ljust(253, '"'))}
            assert client.call("Campaign", **name, candidate="a", term=600000).code == "OK"
            assert client.call("SetCheckpoint", **name, leader="a", value=record).code == "OK"
    clock.wait_for(lambda: agent.http("GET", "/metrics")[2].count("\nelection_agent_job_state{") == 2000, "the series of all jobs")
    code, out, _ = electctl.run("doctor", "-o", "json")
    assert code == 0 and "/metrics" not in json.dumps(json.loads(out))
