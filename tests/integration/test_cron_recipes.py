"""Runs the cron guide's lines for pipes and for a shared lock, as cron does on several hosts. Only the directories are replaced."""
import gzip
import json
import re
import subprocess
import time

import pytest

from harness.procedures import section
from harness.program import BUILD, SLOW, Program, wait_for

HOSTS = 3
# Each job runs until the test lets it end.
EXCLUSIVE_JOB = """
echo start {name} >>journal
until [ -e {name}.end ]; do sleep 0.05; done
echo end {name} >>journal
exit $(cat {name}.end)
"""


def crontab(heading):
    return re.findall(r"^@\w+ root (.*)$", section("guides/cron-and-commands.md", heading), re.M)


class Hosts:
    def __init__(self, directory, store):
        self.directory = directory
        # In this zone, it is just after midnight: all jobs are due, and no other scheduled time passes during the test.
        zone = time.strftime("TEST+%H:%M", time.gmtime(time.time() - 60))
        self.env = {"PATH": f"{directory}:{BUILD}:/usr/bin:/bin", "ELECTCTL_STORE": store, "TZ": zone}
        self.started = []

    def script(self, name, text):
        (self.directory / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.directory / name).chmod(0o755)

    def start(self, line):
        line = re.sub("/opt/|/srv/", "./", line)
        self.started.append(Program().run("/bin/sh", "-c", line, cwd=self.directory, env=self.env, start_new_session=True))
        return self.started[-1]

    def electctl(self, *words):
        command = ["electctl", *words, "--host", "none", "-o", "json"]
        return json.loads(subprocess.run(command, env=self.env, capture_output=True, timeout=30 * SLOW).stdout or "{}")

    def states(self):
        return {job["election"]: job["state"] for job in self.electctl("jobs")["jobs"]}

    def journal(self):
        path = self.directory / "journal"
        return path.read_text().splitlines() if path.exists() else []

    def end_job(self, name, status=0):
        (self.directory / "status").write_text(str(status))
        (self.directory / "status").rename(self.directory / f"{name}.end")


@pytest.fixture
def hosts(tmp_path, redis):
    (tmp_path / "hosts").mkdir()
    group = Hosts(tmp_path / "hosts", redis.url)
    yield group
    for name in "scan", "merge":
        group.end_job(name)
    for program in group.started:
        program.kill()


def results(programs):
    """Cron sends mail if there is any output."""
    return [(program.ended(), program.output) for program in programs]


@pytest.fixture
def export(hosts):
    hosts.script("stats", "echo export >>journal; echo rows")
    [line] = crontab("Pipes, redirections and `&&`")
    return line


def test_every_part_of_a_line_runs_on_one_host(hosts, export):
    assert results([hosts.start(export) for _ in range(HOSTS)]) == [(0, "")] * HOSTS
    assert results([hosts.start(export)]) == [(0, "")]  # a host whose clock is late
    assert hosts.journal() == ["export"]
    assert gzip.decompress((hosts.directory / "out.gz").read_bytes()) == b"rows\n"


def test_a_failure_inside_the_pipe_fails_the_job_and_another_host_retries(hosts, export):
    hosts.script("stats", "echo export >>journal; [ -e broken ] && exit 3; echo rows")
    (hosts.directory / "broken").touch()
    assert hosts.start(export).ended() == 3
    assert hosts.states() == {"stats": "failed"}
    (hosts.directory / "broken").unlink()
    assert hosts.start(export).ended() == 0
    assert hosts.journal() == ["export", "export"]
    assert gzip.decompress((hosts.directory / "out.gz").read_bytes()) == b"rows\n"


def test_the_second_command_of_a_list_runs_on_one_host(hosts, export):
    line = export.removesuffix("'") + " && echo upload >>journal'"
    assert results([hosts.start(line) for _ in range(HOSTS)]) == [(0, "")] * HOSTS
    assert hosts.journal() == ["export", "upload"]


@pytest.fixture
def jobs(hosts):
    for name in "scan", "merge":
        hosts.script(f"{name}.sh", EXCLUSIVE_JOB.format(name=name))
    scan, merge = crontab("Jobs that share a lock")
    return {"scan": scan, "merge": merge}


@pytest.mark.parametrize("first, second", [("scan", "merge"), ("merge", "scan")])
def test_jobs_that_share_a_lock_each_run_once_and_never_overlap(hosts, jobs, first, second):
    programs = [hosts.start(jobs[first]) for _ in range(HOSTS)]
    wait_for(hosts.journal, "the first job")
    programs += [hosts.start(jobs[second]) for _ in range(HOSTS)]
    wait_for(lambda: len(hosts.electctl("elect", "info", "index").get("candidates", [])) == 2, "the second job to wait for the lock")
    hosts.end_job(second)
    hosts.end_job(first)
    assert results(programs) == [(0, "")] * 2 * HOSTS
    assert hosts.journal() == [f"start {first}", f"end {first}", f"start {second}", f"end {second}"]
    assert hosts.states() == {"scan": "ok", "merge": "ok"}


def test_one_jobs_success_does_not_hide_the_failure_of_another(hosts, jobs):
    hosts.end_job("merge", 3)
    hosts.end_job("scan")
    assert [hosts.start(jobs[name]).ended() for name in ("merge", "scan")] == [3, 0]
    assert hosts.states() == {"scan": "ok", "merge": "failed"}
