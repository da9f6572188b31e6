"""The records of retired jobs do not use up a store's limit on checkpoints."""
import json

import pytest

from harness import checkpoints
from harness.agent import wait_for
from harness.electctl import Electctl
from harness.postgres import Postgres

USAGE = "election_agent_checkpoint_usage_percent"
RECORD = json.dumps({"job": {"schedule": "@daily", "due_at": "2025-03-02T12:00:00.000Z", "runner": "service"}}, separators=(",", ":"))


def retire(agent, job: str) -> str:
    checkpoints.store(agent, {f"default/{job}": RECORD})
    assert Electctl(agent).run("jobs", "forget", job)[0] == 0
    return checkpoints.read(agent, f"default/{job}")


def test_the_embedded_store_deletes_the_oldest_retired_records_when_it_is_full(agents):
    agent = agents(EMBEDDED_CHECKPOINT_MEMORY=1).start()
    retired = retire(agent, "oldest").ljust(800)
    kept = {f"default/poller-{i}": "x" * 800 for i in range(100)}
    checkpoints.store(agent, kept)
    for batch in range(3):
        checkpoints.store(agent, {f"default/tenant-{batch}-{i}": retired for i in range(500)})
    for _ in range(2):  # the second time after a restart
        listed = checkpoints.listed(agent)
        assert {*kept, *(f"default/tenant-2-{i}" for i in range(500))} <= set(listed) and "default/oldest" not in listed
        assert 1000 < len(listed) < 1100
        wait_for(lambda: agent.metric(USAGE) == 9, "the usage of the other checkpoints")
        agent.stop()
        agent.start()


@pytest.mark.thorough
def test_postgres_deletes_retired_records_only_when_it_is_full(agents):
    with Postgres() as database:
        def rows(pattern: str) -> int:
            return int(database.sql(f"SELECT count(*) FROM election.ela_records WHERE key LIKE 'election/%{pattern}%'"))

        def copy(job: str, count: int) -> None:
            agent.stop()
            database.sql(f"""INSERT INTO election.ela_records SELECT key || '-' || n, value, version, epoch, written - interval '400 days'
                             FROM election.ela_records, generate_series(1, {count}) n WHERE key LIKE 'election/%/{job}'""")
            agent.start()

        agent = agents(DRIVER=None, STORE=database.start().url()).start()
        retire(agent, "tenant")
        checkpoints.store(agent, {"default/poller": "41"})
        copy("poller", 999)
        copy("tenant", 18999)
        assert checkpoints.read(agent, "default/tenant-1") and rows("tenant") == 19000
        checkpoints.store(agent, {f"default/new-{i}": RECORD for i in range(50)})
        wait_for(lambda: rows("tenant") == 18950, "the deletions")
        wait_for(lambda: agent.metric(USAGE) == 5, "the usage of the other checkpoints")
        assert (rows("poller"), rows("new")) == (1000, 50)
        agent.stop()
