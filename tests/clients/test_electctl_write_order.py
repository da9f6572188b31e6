"""electctl numbers its checkpoint writes."""
import time

from harness.electctl import Electctl
from rig_fixtures import Rig


def test_every_write_has_a_higher_sequence_number_than_the_last(bare_rig: Rig) -> None:
    last = time.time_ns() // 1000
    for command in (["run", "--once-per=24h", "job", "--", "true"], ["jobs", "pause", "job", "--for=1h"],
                    ["checkpoints", "set", "feed", "1"]):
        bare_rig.proxy.requests.clear()
        status, _, errors = Electctl().run(*command, host=bare_rig.proxy.url)
        assert status == 0, errors
        writes = [request.body for request in bare_rig.proxy.sent("PUT") if request.path.endswith("/checkpoint")]
        assert writes
        for write in writes:
            assert int(write["sequence"]) > last
            last = int(write["sequence"])
