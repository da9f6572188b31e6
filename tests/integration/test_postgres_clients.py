"""electctl and libelection directly on PostgreSQL."""
import concurrent.futures
import json
import os
import socket
import subprocess

import pytest

from harness.clock import environment
from harness.election import Node
from harness.postgres import PASSWORD, Postgres
from harness.program import BUILD, SANITIZER, wait_for
from test_postgres import on, pair, postgres, prefix, unavailable, url  # noqa: F401
from test_redis import campaign, leader_of

pytestmark = pytest.mark.xdist_group("postgres clients")


def electctl(*arguments, **env):
    done = subprocess.run([BUILD / "electctl", *arguments], capture_output=True, text=True, timeout=120, env={**os.environ, **environment(), **env})
    assert not SANITIZER.search(done.stderr) and PASSWORD not in done.stdout + done.stderr, done
    return done


def job_runs(store, *options, **env):
    done = electctl("run", "--store", store, *options, "backup", "--", "echo", "ran", **env)
    assert done.returncode == 0, done.stderr
    return done.stdout == "ran\n"


def findings(store, *options):
    done = electctl("doctor", "--store", store, "-o", "json", *options)
    return "\n".join(f"{f['grade']}: {f['text']}" for f in json.loads(done.stdout)["findings"] if f["about"] == "postgres")


def test_electctl_exits_while_connecting(clock):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        store = f"postgres://app@127.0.0.1:{silent.getsockname()[1]}/app?connect_timeout=600"
        done = clock.call(electctl, "run", "--store", store, "--wait", "0", "backup", "--", "echo", "ran")
    assert (done.returncode, done.stdout) == (69, ""), done.stderr


def test_once_per_from_short_lived_processes(url, prefix):  # noqa: F811
    options = ["--redis-prefix", prefix, "--once-per", "24h"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert sum(pool.map(lambda _: job_runs(url, *options), range(3))) == 1
    assert not job_runs(url.replace(":" + PASSWORD, ""), *options, PGPASSWORD=PASSWORD)
    info = electctl("elect", "info", "backup", "--store", url, "--redis-prefix", prefix, "-o", "json")
    assert json.loads(info.stdout)["events"][-1]["action"] == "resigned"


@pytest.mark.thorough
def test_once_is_skipped_only_within_its_term(postgres, prefix):  # noqa: F811
    options = ["--redis-prefix", prefix, "--once", "--term", "10m"]
    assert job_runs(postgres.url(), *options) and not job_runs(postgres.url(), *options)
    postgres.sql(f"UPDATE election.{prefix}_records SET written = written - interval '11 min'")
    assert job_runs(postgres.url(), *options)


@pytest.mark.thorough
@pytest.mark.parametrize("mode, runs_again", [("--once", True), ("--once-per=24h", False)])
def test_job_waits_for_the_holdoff_after_a_crash(mode, runs_again, clock):
    clock.step_wall(86400 + 3600 - clock.time() % 86400)  # the day must not end during the test
    with Postgres() as server:
        assert job_runs(server.start().url(), mode, "--term", "30s")
        server.crash()
        assert clock.call(job_runs, server.url(), mode, "--term", "30s") == runs_again


@pytest.mark.thorough
def test_role_without_ddl_privileges(postgres, on, prefix):  # noqa: F811
    postgres.sql(f"""CREATE SCHEMA {prefix}; CREATE ROLE "Web-App" LOGIN PASSWORD '{PASSWORD}'; GRANT USAGE ON SCHEMA {prefix} TO "Web-App";""")
    store, tables = postgres.url(user="Web-App"), f"{prefix}.ela"
    agent = on(store, KEY_PREFIX=tables).spawn()
    unavailable(agent, "permission denied", "electctl store schema")
    options = ["--redis-prefix", tables, "--host", agent.url]
    assert "cannot create it" in findings(store, *options)
    done = electctl("run", "--store", store, "--redis-prefix", tables, "job", "--", "true")
    assert done.returncode == 78 and "electctl store schema" in done.stderr
    postgres.sql("BEGIN;" + electctl("store", "schema", "Web-App", tables).stdout + "COMMIT;")
    wait_for(agent.ready, "the agent to recover")
    assert campaign(agent, "job", "a", 60000)[1]["elected"] and "wrong" not in findings(store, *options)
    postgres.sql(f'REVOKE DELETE ON {tables}_records FROM "Web-App"')
    found = findings(store, *options)
    assert "lacks DELETE" in found


@pytest.mark.thorough
def test_doctor_and_standby(pair, url, postgres, prefix):  # noqa: F811
    one, two = pair
    found = findings(url, "--redis-prefix", prefix, "--host", one.url)
    assert "wrong" not in found and "oldest snapshot" in found and "elections and takes" in found
    assert ("through a pooler" in found) == (url != postgres.url())
    assert electctl("control", "set-status", "standby", "--host", one.url).returncode == 0
    wait_for(lambda: "standby" in electctl("control", "status", "--host", two.url).stdout, "the other agent to follow")


@pytest.mark.thorough
def test_library_and_agents_share_priorities_and_handovers(url, on, prefix):  # noqa: F811
    agent = on(url, KEY_PREFIX=None, THREADS=2).start()  # the default tables
    nodes = []
    try:
        for name, servers, settings in (("low", agent.url, {"by": 1, "priority": 5}), ("high", "", {"store": url, "priority": 1})):
            nodes.append(Node(servers, name, prefix, **settings))
            nodes[-1].wait("start")
            assert leader_of(agent, prefix) == name
        assert nodes[0].wait("stop")[1] < nodes[1].wait("start")[1]
        nodes.append(Node("", "heir", prefix, store=url, priority=1))
        done = electctl("elect", "handover", prefix, "heir", "30s", "--drain", "30s", "--store", url)
        assert done.returncode == 0, done.stderr
        assert nodes[1].wait("stop")[1] < nodes[2].wait("start")[1]
    finally:
        for node in nodes:
            node.end()
