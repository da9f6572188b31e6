"""Checkpoints and an operator's options stay until they are deleted, within limits, and beside the previous release."""
import os
import subprocess
import sys

import pytest

from harness.bulk import elect_all, pipeline
from harness.checkpoints import delete, listed, read, store
from harness.pairs import LONG, postgres_for
from harness.previous import SAMPLE, extract_release, released
from harness.program import BUILD, wait_for
from harness.redis_setup import all_count, on, servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign

YEAR_S = 365 * 86400
USAGE = "election_agent_checkpoint_usage_percent"
CONSUMER = """
import sys
from election_agent import Election
def work(lease):
    print(lease.read_checkpoint())
    lease.write_checkpoint(sys.argv[2])
with Election("feed", endpoints=sys.argv[1]) as election:
    election.run(work)
"""


def on_postgres(server):
    return {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": server.url()}


def set_lock_delay(agent, election):
    assert agent.json("PUT", f"/elections/default/{election}/options", {"lock_delay": 30000})[0] == 200


def write_new(agent, election):
    assert campaign(agent, election, "a", LONG)[1]["elected"]
    return agent.json("PUT", f"/elections/default/{election}/checkpoint", {"leader": "a", "value": "new"})


def test_the_embedded_store_keeps_both_for_years_and_beside_many_locks(agents, clock):
    agent = agents(THREADS=1).start()
    store(agent, {"default/feed": "42"})
    set_lock_delay(agent, "payroll")
    agent.kill()
    agent.start()
    clock.jump(2 * YEAR_S)
    locks = [f"default/lock-{i}" for i in range(10100)]
    elect_all(agent, locks)
    pipeline(agent, [("DELETE", f"/election/{name}", {"leader": "a"}) for name in locks])
    store(agent, {"default/other": "1"})
    assert read(agent, "default/feed") == "42"
    assert agent.json("GET", "/elections/default/payroll")[1]["lock_delay"] == 30000


def test_redis_keeps_only_the_options_of_an_operator(agents, redis):
    agent = agents(**on([redis])).start()
    set_lock_delay(agent, "payroll")
    redis.call("PEXPIRE", "ela/meta/default/payroll", 3600000)  # as a grant by the previous release does
    for name in "payroll", "proposed":
        assert campaign(agent, name, "a", LONG, min_tenure=1000, metadata="m")[1]["elected"]
        assert extend(agent, name, "a", LONG)[0] == resign(agent, name, "a")[0] == 200
    assert redis.call("PTTL", "ela/meta/default/payroll") == -1 < redis.call("PTTL", "ela/meta/default/proposed")


def test_a_server_that_missed_a_deletion_does_not_restore_the_value(agents, servers):  # noqa: F811
    nodes, key = servers(3), "ela/info/checkpoint/default/feed"
    agent = agents(**on(nodes)).start()
    all_count(agent, nodes)
    store(agent, {"default/feed": "42"})
    old = wait_for(lambda: nodes[0].call("GET", key), "the value")
    assert delete(agent, "default/feed")[0] == 200
    wait_for(lambda: all(node.call("STRLEN", key) and node.call("GETRANGE", key, -3, -2) != " 4" for node in nodes), "the marker")
    nodes[0].call("SET", key, old)
    nodes[1].kill()
    assert read(agent, "default/feed") is None and listed(agent, complete="true") == {}


def test_a_full_embedded_store_rejects_only_new_checkpoints(agents):
    agent = agents(THREADS=2, EMBEDDED_CHECKPOINT_MEMORY=1).start()
    store(agent, {f"default/{i:03}": "x" * 814 for i in range(820)})  # 1 KiB each
    assert agent.metric(USAGE) == 80
    store(agent, {f"default/{i:03}": "y" * 814 for i in range(1000)} | {f"k/{i:03}": "y" * 820 for i in range(24)})
    agent.kill()
    agent.start()
    status, error = write_new(agent, "new")
    assert status == 429 and "electctl checkpoints delete" in error["message"] and agent.metric(USAGE) == 100
    store(agent, {"default/000": "z" * 814})
    assert delete(agent, "default/001")[0] == write_new(agent, "new")[0] == 200
    assert len(listed(agent, page_size=1000)) == 1024


@pytest.mark.thorough
def test_a_full_postgres_store_rejects_only_new_checkpoints(request, agents):
    server = postgres_for(request)
    agent = agents(**on_postgres(server)).start()
    store(agent, {"default/old": "1"})
    set_lock_delay(agent, "payroll")
    agent.stop()
    server.sql("INSERT INTO election.ela_records SELECT key || n, value, version, epoch, written "
               "FROM election.ela_records, generate_series(1, 19999) n WHERE key = 'election/default/old'")
    server.sql("UPDATE election.ela_records SET written = now() - interval '999 days' WHERE key LIKE 'election/%'")
    agent.start()
    status, error = write_new(agent, "new")
    assert status == 429 and "electctl checkpoints delete" in error["message"] and agent.metric(USAGE) == 100
    store(agent, {"default/old": "2"})
    assert delete(agent, "default/old7")[0] == write_new(agent, "new")[0] == 200
    entries = listed(agent, page_size=1000, complete="true")
    assert len(entries) == 20001 and entries["default/payroll"]["lock_delay"] == 30000
    agent.stop()


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE)
@pytest.mark.parametrize("name", ["embedded", "redis", "postgres"])
def test_both_releases_work_after_a_deletion_and_a_rollback(request, agents, servers, tmp_path, name, release):  # noqa: F811
    """On the embedded store, the agents take turns with one directory."""
    extract_release(release, tmp_path, "clients/python/src")
    old_library, new_library = tmp_path / "clients/python/src", BUILD.parent / "clients/python/src"
    postgres = postgres_for(request) if name == "postgres" else None
    if postgres:
        settings = {**on_postgres(postgres), "KEY_PREFIX": "election.ela"}  # the same schema in both releases
    else:
        settings = on(servers(3)) if name == "redis" else {"EMBEDDED_PATH": str(tmp_path / "db")}
    old, new = agents("old", **settings), agents("new", **settings)
    old.program = released("election-agent", release)
    running = set()

    def use(agent):
        if name == "embedded" and agent not in running:
            for other in running:
                other.stop()
            running.clear()
        if agent not in running:
            running.add(agent.start())
        return agent

    def run(*command, **env):
        return subprocess.run(command, env={**os.environ, **env}, capture_output=True, text=True, timeout=120, check=True).stdout.strip()

    def consume(library, agent, value):
        return run(sys.executable, "-B", "-c", CONSUMER, use(agent).url, value, PYTHONPATH=str(library))

    def run_job(agent):
        return run(released("electctl", release), "run", "--host", use(agent).url, "--once-per=24h", "backup", "--", "echo", "ran")

    assert consume(old_library, old, "1") == "None" and consume(new_library, new, "2") == "1"
    for library, agent in (old_library, old), (old_library, new), (new_library, old):
        assert delete(use(new), "default/feed")[0] == 200
        assert consume(library, agent, "3") == "None" and read(use(new), "default/feed") == "3"
    assert (run_job(old), run_job(new)) == ("ran", "")
    assert delete(use(new), "default/backup")[0] == 200
    use(old).wait_for(lambda: old.json("GET", "/jobs")[1]["jobs"] == [], "the deletion in the list, which can lag")
    assert (run_job(old), run_job(new)) == ("ran", "")
    assert delete(use(old), "default/feed")[0] == 200 and consume(new_library, new, "3") == "None"

    set_lock_delay(use(new), "payroll")
    for agent in running:
        agent.stop()
    if postgres:
        postgres.sql("UPDATE election.ela_records SET written = now() - interval '999 days' WHERE key LIKE 'election/%'")
    old.start()
    store(old, {"default/other": "1"})
    assert read(old, "default/feed") == "3" and old.json("GET", "/elections/default/payroll")[1]["lock_delay"] == 30000
    old.stop()
