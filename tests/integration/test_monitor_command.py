"""`election-agent monitor`, and its recipe in docs/operations/monitoring.md."""
import os
import re
import shutil
import signal
import socket
import subprocess

import pytest

from harness.agent import BUILD, free_port, wait_for
from harness.alerts import RULES, Recording
from harness.pairs import postgres_for
from harness.postgres import UNPRIVILEGED
from test_alert_incidents import campaign, identified
from test_alerts import slowly

MANUAL = (RULES.parents[2] / "docs/operations/monitoring.md").read_text()


def run_monitor(*flags, **options):
    return subprocess.run([BUILD / "election-agent", "monitor", *flags], env={}, capture_output=True, text=True, timeout=60, **options)


def warnings(agent):
    return [line["message"] for line in agent.events() if line["level"] != "info" and "stalled" not in line["message"]]


def listening_addresses(pid):
    """In the hexadecimal notation of /proc/net/tcp."""
    links = {os.path.realpath(entry).rpartition("/")[2] for entry in os.scandir(f"/proc/{pid}/fd")}
    rows = []
    for table in filter(os.path.exists, ("/proc/net/tcp", "/proc/net/tcp6")):
        with open(table) as file:
            rows += map(str.split, file)
    return {row[1] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in links}


@pytest.mark.parametrize("flags, message", [
    ([], "monitor requires the application's store"),
    (["--store=memory"], "monitor requires the application's store"),
    (["--store=embedded:db"], "monitor requires the application's store"),
    (["--store=redis://db.invalid", "--admin.port=none"], "--admin.port: monitor requires a port"),
    (["--store=redis://db.invalid", "--bind=unix:/monitor"], "--bind: monitor cannot listen on a Unix socket")])
def test_invalid_settings_are_rejected(flags, message):
    done = run_monitor("--check-config", *flags)
    assert done.returncode == 78 and message in done.stderr


def test_the_defaults_are_those_of_the_manual_despite_a_dotenv_file(tmp_path):
    (tmp_path / ".env").write_text("EA_ADMIN_PORT=1234\n")
    settings = run_monitor("--store=redis://db.invalid", "--print-config", cwd=tmp_path).stdout
    assert "bind: localhost" in settings and "port: 9780" in settings and "127.0.0.1:9780" in MANUAL
    assert "monitor --store=URL" in run_monitor("--help").stdout


def test_the_monitor_only_reads_and_logs(agents, redis, clock):
    agent = agents(DRIVER=None, STORE=redis.url).start()
    monitor = agents("monitor", STORE=redis.url, BIND=None).as_monitor().start()
    assert listening_addresses(monitor.pid) - {f"{1 << 24:032X}:{monitor.http_port:04X}"} == {f"0100007F:{monitor.http_port:04X}"}  # and ::1
    campaign(agent, "ann")
    for method, path, body in [("POST", "/election/other", {"candidate": "bob", "term": 60000}), ("PUT", "/status", {"state": "standby"}),
                               ("PUT", "/election/job", {"leader": "bob", "term": 60000}), ("DELETE", "/election/job", {"leader": "ann"})]:
        assert monitor.json(method, path, body)[0] == 405
    assert monitor.json("GET", "/election/job")[1]["leader"] == "ann"
    assert run_monitor(f"--store={redis.url}", f"--admin.port={monitor.http_port}", "--probe").returncode == 0
    monitor.signal(signal.SIGHUP)
    clock.wait_for(lambda: {"reloaded", "leader changed"} <= {line["message"] for line in monitor.events()}, "the log")
    assert [message for message in warnings(monitor) if "only one Redis node" not in message] == []


@pytest.mark.parametrize("name", [None, "shop"])
def test_the_label_of_a_monitor_is_its_name_or_else_its_address(agents, redis, name):
    monitor = agents("monitor", STORE=redis.url, NAME=name).as_monitor().start()
    assert monitor.metric("election_agent_monitor", agent=name or f"{socket.gethostname()}:{monitor.http_port}") == 1


def test_a_monitor_that_starts_first_creates_no_tables(agents, clock, request):
    server = postgres_for(request)
    settings = {"DRIVER": None, "STORE": server.url()}
    monitor = agents("monitor", METRIC_REQUIRED_ELECTIONS="job", **settings).as_monitor().start()
    clock.wait_for(lambda: monitor.metric("election_agent_has_leader") == 0 and "store is empty" in monitor.output, "the empty store")
    assert server.sql("SELECT count(*) FROM pg_namespace WHERE nspname = 'election'") == "0"
    assert campaign(agents(**settings).start(), "ann")["elected"]
    clock.wait_for(lambda: monitor.metric("election_agent_has_leader") == 1 and monitor.metric("election_agent_store_info"), "the leader")


def test_the_monitor_learns_a_store_id_that_is_written_after_it_has_connected(agents, clock, request):
    server = postgres_for(request)
    (agent,) = identified(agents(DRIVER=None, STORE=server.url()).start())
    agent.stop()
    server.sql("DELETE FROM election.ela_records WHERE key = 'store/id'")
    monitor = agents("monitor", STORE=server.url()).as_monitor().start()
    agent.start()
    clock.wait_for(lambda: monitor.metric("election_agent_store_info"), "the store ID", 10)


def test_a_failure_counts_although_the_only_other_replica_already_leads(agents, clock, request):
    url = postgres_for(request).url()
    agent = agents(DRIVER=None, STORE=url).start()
    assert campaign(agent, "ann")["elected"] and not campaign(agent, "bob", priority=1000000)["elected"]
    monitor = agents("monitor", STORE=url, METRIC_REQUIRED_ELECTIONS="job").as_monitor().start()
    clock.settle()
    monitor.pause()
    agent.json("DELETE", "/election/job", {"leader": "ann"})
    campaign(agent, "bob", priority=1000000)
    monitor.go_on()
    clock.wait_for(lambda: monitor.metric("election_agent_recent_failed_leases") == 1, "the failure", 10)


@pytest.mark.thorough
def test_two_applications_neither_cause_nor_mask_each_others_alerts(agents, clock, request, tmp_path):
    server = postgres_for(request)
    server.sql("CREATE DATABASE blog OWNER app")
    replicas, monitors = [], []
    for database in "app", "blog":
        replicas.append(agents(database, DRIVER=None, STORE=server.url(database)).start())
        campaign(replicas[-1], "ann")
        monitors.append(agents(f"{database}-monitor", STORE=server.url(database), METRIC_REQUIRED_ELECTIONS="job").as_monitor().start())
    recording = Recording(clock, tmp_path, *identified(*monitors))

    def alerts_after(metric, values):
        clock.wait_for(lambda: [monitor.metric(metric) for monitor in monitors] == values, metric)
        recording.repeat(360)
        return recording.firing()
    assert alerts_after("election_agent_has_leader", [1, 1]) == []
    assert replicas[1].json("DELETE", "/election/job", {"leader": "ann"})[0] == 200
    assert alerts_after("election_agent_has_leader", [1, 0]) == ["ElectionRequiredLeaderMissing job"]
    assert replicas[1].json("PUT", "/status", {"state": "standby"})[0] == 200
    assert alerts_after("election_agent_standby", [0, 1]) == ["ElectionAgentsAllStandBy"]


@pytest.mark.thorough
@pytest.mark.timed
def test_the_recipe_works_without_root(agents, request, tmp_path):
    """Only the addresses differ from the manual, and `gunicorn` is a program that leads."""
    server = postgres_for(request)
    server.sql("CREATE DATABASE wrong OWNER app")
    for program in "election-agent", "electctl":
        shutil.copy(BUILD / program, server.directory)
    server.write("gunicorn", "#!/bin/sh\ntrap 'exit 0' TERM\nelectctl run scheduler -- sleep 600 &\nwait\n").chmod(0o700)
    monitor_command, replica_command = re.findall(r"```sh\n(election-agent .*?)\n```", MANUAL, re.S)

    def paste(command, database="app"):
        agent = agents(f"agent-{free_port()}")
        for old, new in ("postgres://app@db/app", server.url(database)), ("9781", str(agent.http_port)), ("=::", "=127.0.0.1"):
            command = command.replace(old, new)
        agent.run(*UNPRIVILEGED, "sh", "-c", f"exec {command}", cwd=server.directory,
                  env={"PATH": f"{server.directory}:/usr/bin:/bin", "EA_ADMIN_PORT": str(agent.http_port)})
        request.addfinalizer(agent.stop)
        agent.wait_for(agent.ready, "the admin port")
        return identified(agent)[0]

    replica, monitor = paste(replica_command), paste(monitor_command)
    prometheus = agents("prometheus")
    shutil.copy(RULES, tmp_path)
    (tmp_path / "prometheus.yml").write_text(re.search(r"```yaml\n(.*?)```", MANUAL, re.S)[1].replace("9780", str(monitor.http_port)))
    prometheus.run("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address=127.0.0.1:{prometheus.http_port}",
                   cwd=tmp_path)
    prometheus.wait_for(lambda: prometheus.ready("/-/ready"), "Prometheus", 30)
    wait_for(slowly(lambda: prometheus.json("GET", "/api/v1/query?query=election_agent_has_leader==1")[1]["data"]["result"]), "a scrape", 60)
    assert "ElectionRequiredLeaderMissing" in prometheus.http("GET", "/api/v1/rules")[2]
    assert monitor.http("GET", "/")[0] == 200 and warnings(monitor) == []

    named = paste(f"{monitor_command} --name=shop")
    wait_for(lambda: named.metric("election_agent_has_leader"), "the leader")
    for scraped, alerts in (replica, []), (paste(replica_command, "wrong"), ["ElectionAgentsUseDifferentStores"]):
        recording = Recording(None, tmp_path, named, scraped)
        recording.repeat(360)
        assert recording.fired() == alerts
