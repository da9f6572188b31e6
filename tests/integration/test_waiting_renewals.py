"""Near a connection limit, a renewal waits for the store only if no other shard can need its connection."""
import http.client
import json

import pytest

from harness.program import stopwatch
from harness.redis_setup import on, servers  # noqa: F401

RETRIES, INTERVAL_MS = 10, 1000


@pytest.mark.thorough
@pytest.mark.parametrize("mode, waits", [("single", True), ("sharding", False)])
def test_a_renewal_at_the_connection_limit(agents, servers, mode, waits):  # noqa: F811
    nodes = servers(2)
    url = nodes[0].url + (f"?addr=127.0.0.1:{nodes[1].port}" if mode == "sharding" else "")
    agent = agents(**on([url], REDIS_MODE=mode, LIMIT_CALLER_CONNECTIONS=1)).start()
    for node in nodes:
        node.kill()
    connection, elapsed = http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=120), stopwatch()
    connection.request("PATCH", "/election/job", json.dumps({"leader": "a", "term": 15000, "retries": RETRIES, "retry_interval": INTERVAL_MS}))
    assert connection.getresponse().status == 412
    assert (elapsed() >= (RETRIES - 1) * INTERVAL_MS) == waits
    connection.close()
