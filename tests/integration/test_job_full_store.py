"""A store that grants leases but rejects a job's record. Without the record, every host would run the job."""
import resource
from collections.abc import Callable
from typing import NamedTuple

import pytest

from harness import checkpoints
from harness.electctl import Electctl
from harness.pairs import postgres_for
from harness.program import BUILD
from harness.rest_calls import campaign
from harness.run import UNAVAILABLE, Run
from harness.run_fixtures import at_noon, job, read  # noqa: F401

WORK = "printf x >>work"
# PostgreSQL fails only the writes that need a new page, such as the one that adds the record to a row.
FAIL_RECORD_WRITES = """
CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full USING MESSAGE = 'No space left on device'; END $$;
CREATE TRIGGER full_disk BEFORE UPDATE ON election.ela_records FOR EACH ROW WHEN (NEW.value::text LIKE '%invoked%') EXECUTE FUNCTION fail();
"""


class FullStore(NamedTuple):
    url: str
    cause: str
    free_space: Callable[[], object]


@pytest.fixture
def checkpoint_limit(agents) -> FullStore:
    agent = agents(EMBEDDED_PATH=":memory:", EMBEDDED_CHECKPOINT_MEMORY=1).start()
    checkpoints.store(agent, {f"default/{i:04}": "x" * 813 for i in range(1024)})  # 1 KiB each
    return FullStore(agent.url, "too many checkpoints", lambda: checkpoints.delete(agent, "default/0000"))


@pytest.fixture
def embedded_disk(agents) -> FullStore:
    agent = agents()
    agent.run(BUILD / agent.program, env=agent.environment(), restore_signals=False)  # Python ignores SIGXFSZ
    agent.wait_for(agent.ready, "the agent to be ready")
    checkpoints.store(agent, {f"default/{i}": "x" * 800 for i in range(20)})
    _, hard = resource.prlimit(agent.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(agent.pid, resource.RLIMIT_FSIZE, ((agent.directory / "db/leases.mdb").stat().st_size, hard))

    def write(name: str) -> int:
        assert campaign(agent, name, "a", 15000)[1]["elected"]
        return agent.json("PUT", f"/elections/default/{name}/checkpoint", {"leader": "a", "value": "x" * 800})[0]

    assert any(write(f"filler-{i}") == 412 for i in range(1000))
    return FullStore(agent.url, "", lambda: resource.prlimit(agent.pid, resource.RLIMIT_FSIZE, (hard, hard)))


@pytest.fixture
def postgres_disk(request, agents) -> FullStore:
    server = postgres_for(request)
    agent = agents(DRIVER=None, EMBEDDED_PATH=None, STORE=server.url()).start()
    assert campaign(agent, "first", "a", 15000)[1]["elected"]
    agent.stop()
    server.sql(FAIL_RECORD_WRITES)
    return FullStore(server.url(), "No space left", lambda: server.sql("DROP TRIGGER full_disk ON election.ela_records"))


@pytest.fixture(params=["checkpoint_limit", "embedded_disk", pytest.param("postgres_disk", marks=pytest.mark.thorough)])
def store(request, clock) -> FullStore:
    return request.getfixturevalue(request.param)


def destination(store: FullStore) -> str:
    return f"--host={store.url}" if store.url.startswith("http:") else f"--store={store.url}"


@pytest.mark.parametrize("options", [
    [], *(pytest.param(more, marks=pytest.mark.thorough) for more in (["--restart"], ["--attempts=1"], ["--attempts=1", "--restart"]))], ids=" ".join)
def test_a_job_starts_only_when_the_store_has_space_for_its_record(job, store, clock, options) -> None:  # noqa: F811
    def start(*wait: str) -> Run:
        return job(destination(store), "--once-per=1d", *wait, *options, command=WORK, term="1m", env={"ELECTCTL_HOST": ""})

    first = start("--wait=0")
    assert first.ended_within(60) == UNAVAILABLE and read("work") == "", first.output
    assert "cannot record the attempt" in first.output and store.cause in first.output
    second = start()
    clock.wait_for(lambda: "cannot record the attempt" in second.output, "the second host to fail", 120)
    assert read("work") == ""
    store.free_space()
    assert second.ended_within(120) == start().ended_within(60) == 0 and read("work") == "x"


def test_doctor_reports_the_checkpoint_limit(checkpoint_limit: FullStore) -> None:
    assert "checkpoints have reached their limit" in Electctl().run("doctor", destination(checkpoint_limit))[1]
