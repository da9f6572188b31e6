"""An agent that is short of CPU time must not mistake its own delay for a jump of the server's clock."""
import time

import pytest
from harness.preload import preload_path
from harness.program import BUILD
from harness.redis_setup import make_cluster, managed, on, servers  # noqa: F401
from harness.replicated import Endpoint
from harness.rest_calls import campaign, says

HOLD_OFF = "hold-off in effect"


class SlowServer(Endpoint):
    """Passes the INFO of every second poll immediately, and the script that reads the server's clock 100 ms later."""

    polls = 0

    def relay(self, data, source, sink):
        info, separator, rest = data.partition(b"$4\r\nINFO\r\n")
        if separator and b"EVAL" in rest:
            self.polls += 1
            if self.polls % 2 == 0:
                sink.sendall(info + separator)
                time.sleep(0.1)
                data = rest
        sink.sendall(data)


@pytest.mark.timed
@pytest.mark.parametrize("mode", ["single", pytest.param("cluster", marks=pytest.mark.thorough)])
def test_a_stalled_agent_starts_no_hold_off(agents, servers, managed, tmp_path, mode):  # noqa: F811
    server = (make_cluster(servers, 1) if mode == "cluster" else servers(1))[0]
    slow = managed(SlowServer(server))
    if mode == "cluster":
        server.call("CONFIG", "SET", "cluster-announce-port", slow.port)
    agent = agents(**on([slow], REDIS_MODE=mode, THREADS=1, REDIS_OPERATION_TIMEOUT="10s"))
    environment = agent.environment()
    agent.environment = lambda: {
        **environment, "LD_PRELOAD": preload_path(BUILD / "tests/conformance/slow_recv.so"), "ELECTION_TEST_SLOW_RECV": str(tmp_path / "busy"),
        "ASAN_OPTIONS": environment.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
    agent.start()
    (tmp_path / "busy").touch()
    before = slow.polls
    agent.wait_for(lambda: slow.polls >= before + 5 or says(agent, HOLD_OFF), "five polls")
    (tmp_path / "busy").unlink()
    assert not says(agent, HOLD_OFF), agent.output
    assert campaign(agent, "job", "alice", 60000)[1]["elected"]


def test_a_hold_off_in_any_slot_logs_its_reason(agents, servers, clock):  # noqa: F811
    server, = make_cluster(servers, 1)
    settings = on([server], REDIS_MODE="cluster", THREADS=1)
    first = agents("first", **settings).start()
    assert campaign(first, "job", "alice", 60000)[1]["elected"]
    first.stop()
    slot = server.call("CLUSTER", "KEYSLOT", "ela/{job}")
    key, = (key for key in server.call("CLUSTER", "GETKEYSINSLOT", slot, 100) if "/info/node/" in key)
    server.call("HSET", key, "marker", "0" * 40 + server.call("HGET", key, "marker")[40:])  # as if another server had written it
    second = agents("second", **settings).start()
    assert campaign(second, "job", "bob", 60000)[0] == 412
    second.wait_for(lambda: says(second, HOLD_OFF, "server restarted or failed over"), "the reason")
