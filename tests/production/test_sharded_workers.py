"""Workers in all four languages share one group of shards on a production-like deployment, through joins, crashes and agent restarts."""
import contextlib

import pytest

from deployment import Deployment
from harness.shard_workers import Group, command
from shared_stores import STORES

pytestmark = [pytest.mark.thorough, pytest.mark.serial]

LANGUAGES = ["go", "python", "typescript", "java"]


def test_workers_in_all_languages_share_a_group(tmp_path):
    for variant in [*LANGUAGES, "asyncio"]:
        command(variant)  # compiles, so before any lease runs
    with contextlib.ExitStack() as stack:
        site = Deployment(tmp_path, stack, STORES["redis"])
        stack.callback(site.print_logs)
        site.wait_until_ready()
        env = {"ELECTION_BEARER": site.grant("candidate default orders.*"), "ELECTION_TLS_CA": site.ca}
        site.wait_for_rules()
        group = stack.enter_context(Group(site.urls, env, count=9, term=6000, fail_back_delay=None))
        members = []

        def join(*variants):
            for variant in variants:
                first = len(group.workers) % len(site.urls)
                members.append(group.worker(variant).join(endpoints=",".join(site.urls[first:] + site.urls[:first])))

        def check():
            group.balanced(*members)
            assert group.violations() == []

        join(*LANGUAGES)
        check()

        members.pop(1).kill()
        check()

        # The new member joins while the agents restart, so shards move during the restarts.
        join("asyncio")
        for agent in site.agents:
            agent.stop()
            agent.spawn()
            site.wait_until_ready()
        check()

        site.agents[0].kill()
        members.pop(0).kill()
        check()
        site.agents[0].spawn()
        site.wait_until_ready()

        join("go")
        check()

        owner = group.owners()[0]
        assert all(member.call("owner", 0).get("token", owner.token) >= owner.token for member in members)
        while len(members) > 1:
            members.pop().leave()
            check()
