"""An export from Kubernetes Leases has every acknowledged value, or fails."""
import threading

import pytest

from harness import checkpoints
from harness.electctl import UNREACHABLE, Electctl
from harness.program import wait_for
from lease_agents import agents, pair  # noqa: F401
from test_agent_leases import edit
from test_exports import check_commands_see_the_writes_of, exported


def test_commands_see_the_writes_that_the_watch_has_missed(pair, kube, tmp_path):  # noqa: F811
    kube.watches_frozen = True
    check_commands_see_the_writes_of(*pair, tmp_path)


def test_an_export_includes_the_deletion_of_a_lease_that_the_watch_has_missed(pair, kube):  # noqa: F811
    checkpoints.store(pair[0], {"default/a": "1", "default/b": "1"})
    assert exported(pair[1]) == {"a": "1", "b": "1"}
    kube.watches_frozen = True
    kube.remove("Lease", "b")
    assert exported(pair[1]) == {"a": "1"}


@pytest.mark.thorough
@pytest.mark.parametrize("verb", ["list", "get"])
def test_an_export_fails_if_the_api_server_rejects_its_requests(agents, kube, verb):  # noqa: F811
    first, second = agents(kube).start(), agents(kube, REDIS_OPERATION_TIMEOUT="1s").start()
    kube.watches_frozen = True
    checkpoints.store(first, {"default/a": "1"})
    kube.fault(verb=verb, resource="leases", status=403)
    assert Electctl(second).run("checkpoints")[:2] == (UNREACHABLE, "")
    kube.heal()
    wait_for(lambda: Electctl(second).run("checkpoints")[1].split()[-1:] == ["1"], "an export", 30)


def test_a_slow_list_of_leases_delays_only_the_export(agents, kube):  # noqa: F811
    agent = agents(kube, REDIS_OPERATION_TIMEOUT="500ms").start()
    checkpoints.store(agent, {"default/a": "1"})
    barrier = threading.Barrier(2, timeout=60)
    kube.fault(verb="list", resource="leases", barrier=barrier, times=1)
    status, body = agent.json("GET", "/checkpoints?complete=true")
    assert status == 412 and "still scanning" in body["message"], body
    assert agent.json("GET", "/elections")[0] == agent.json("GET", "/jobs")[0] == 200
    barrier.wait()
    assert exported(agent) == {"a": "1"}


def test_an_export_fails_if_a_lease_with_a_checkpoint_is_invalid(agents, kube):  # noqa: F811
    checkpoints.store(agents(kube).start(), {"default/a": "1", "default/job": "1"})
    edit(kube, holderIdentity="x" * 300)
    agent = agents(kube, REDIS_OPERATION_TIMEOUT="1s").start()
    code, out, err = Electctl(agent).run("checkpoints")
    assert (code, out) == (UNREACHABLE, "") and 'Lease "job"' in err, err
    kube.remove("Lease", "job")
    wait_for(lambda: Electctl(agent).run("checkpoints")[1].split()[-1:] == ["1"], "an export", 30)
