"""A rolling upgrade from an earlier release, on the data that the release has written."""
import os
import subprocess

import pytest

from harness.contenders import Contenders
from harness.electctl import NO, Electctl
from harness.pairs import postgres_for
from harness.previous import SAMPLE, released
from harness.program import BUILD
from harness.redis_setup import make_cluster, servers  # noqa: F401
from harness.rest_calls import campaign, extend, leader_of, resign
from harness.run_fixtures import at_noon  # noqa: F401
from harness.shards import Member, settle

LONG = 3000000
TERM = 15000


@pytest.fixture(params=["postgres", "redis", "cluster"])
def store(request, clock, servers):  # noqa: F811
    """(URL, Redis mode)."""
    if request.param == "postgres":
        return postgres_for(request).url(), None
    return (make_cluster(servers)[0].url, "cluster") if request.param == "cluster" else (servers()[0].url, "single")


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE)
def test_old_and_new_agents_share_elections_shards_and_jobs(store, agents, clock, release):
    url, mode = store
    old_electctl, new_electctl = released("electctl", release), BUILD / "electctl"

    def start(name, program):
        agent = agents(name, DRIVER=None, EMBEDDED_PATH=None, STORE=url, REDIS_MODE=mode)
        agent.program = program
        return agent.start()

    def run_job(electctl, target, name, *command):
        done = subprocess.run([electctl, "run", *target, "--schedule=0 12 * * *", name, "--", *command], capture_output=True, text=True,
                              timeout=120, env={**os.environ, **clock.environment()})
        return done.returncode, done.stdout

    def states(agent):
        code, result = Electctl(agent).json("jobs")
        return code, {row["election"]: row["state"] for row in result["jobs"]}

    direct = ["--store", url, *(["--redis-mode", mode] if mode else [])]
    old = start("old", released("election-agent", release))
    token = campaign(old, "leader", "ann", LONG)[1]["token"]
    ann = Member(old, "ann", term=LONG)
    settle([ann])
    assert run_job(old_electctl, direct, "backup", "echo", "ran") == (0, "ran\n")
    assert run_job(old_electctl, ["--host", old.url], "report", "false") == (1, "")

    new = start("new", "election-agent")
    assert not campaign(new, "leader", "bob", LONG)[1]["elected"]
    for one, other in ((new, old), (old, new)):
        assert extend(one, "leader", "ann", LONG, token=token)[0] == extend(other, "leader", "ann", LONG, token=token)[0] == 200
        assert resign(one, "leader", "ann", token=token)[0] == 200
        previous, token = token, campaign(one, "leader", "ann", LONG)[1]["token"]
        assert int(token) > int(previous) and not campaign(other, "leader", "bob", LONG)[1]["elected"]

    bob = Member(new, "bob", term=LONG)
    assert settle([ann, bob]) == 4
    for member, other in ((ann, bob), (bob, ann)):
        assert not any(campaign(member.agent, f"orders.{shard}-of-8", member.name, LONG)[1]["elected"] for shard in other.held)
        group = Electctl(member.agent).json("elect", "shards", "orders")[1]
        assert {row["name"]: set(row["shards"]) for row in group["members"]} == {"ann": ann.held, "bob": bob.held}

    for agent in (old, new):
        clock.wait_for(lambda: states(agent) == (NO, {"backup": "ok", "report": "failed"}), "the jobs")
    assert run_job(new_electctl, direct, "backup", "echo", "ran") == (0, "")
    clock.advance(2)  # the delay before a retry
    assert run_job(new_electctl, ["--host", new.url], "report", "echo", "ran") == (0, "ran\n")
    assert run_job(old_electctl, direct, "report", "echo", "ran") == (0, "")

    with Contenders(clock, [old, new], TERM) as contenders:
        clock.advance(TERM / 1000)
        contenders.wait_for_leaders()

    old.stop()
    ann.agent = new
    assert settle([ann, bob]) == 0 and leader_of(new, "leader") == "ann"
    assert extend(new, "leader", "ann", LONG, token=token)[0] == 200
    new.stop()
