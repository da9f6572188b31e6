"""`electctl checkpoints` on Kubernetes Leases."""
import pytest

from harness.electctl import YES, Electctl
from lease_agents import agents  # noqa: F401
from test_checkpoint_commands import check_all_subcommands

pytestmark = pytest.mark.thorough


def test_all_subcommands(agents, kube, tmp_path):  # noqa: F811
    electctl = Electctl(agents(kube).start())
    check_all_subcommands(lambda *words: electctl.run("checkpoints", *words), tmp_path)


def test_deleting_the_unlisted_leases_keeps_jobs_and_checkpoints(agents, kube):  # noqa: F811
    agent = agents(kube).start()
    electctl = Electctl(agent)
    job = "run", "--schedule=@yearly", "purge", "--", "echo", "ran"
    for words in job, ("run", "unused", "--", "true"), ("checkpoints", "set", "poller", "42"):
        assert electctl.run(*words)[0] == YES
    export = electctl.json("checkpoints")
    for name in {"purge", "unused", "poller"} - {row["election"] for row in export[1]["checkpoints"]}:
        kube.remove("Lease", name)
    agent.stop()
    electctl = Electctl(agents(kube).start())
    assert electctl.json("checkpoints") == export and len(export[1]["checkpoints"]) == 2
    assert electctl.run(*job)[:2] == (YES, "")
