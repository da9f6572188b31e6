"""examples/run and the README's first command, as cron, a container's runtime, systemd and people start them."""
import datetime
import glob
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import tarfile
import time

import pytest

from harness.program import BUILD, SLOW, Program, wait_for
from harness.run import ELECTCTL, children, is_alive, keeper_of
from harness.terminal import Terminal
from test_docs import blocks
from test_tour import ROOT

EXAMPLES = ROOT / "examples/run"


@pytest.fixture
def machine(tmp_path, redis):
    """What a machine has: the programs in its PATH, a folder to back up, and a shared one."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "data").mkdir()
    (tmp_path / "data/file").write_text("worth keeping")
    (tmp_path / "backups").mkdir()
    shutil.copy(EXAMPLES / "backup.sh", tmp_path / "bin")
    shutil.copy(EXAMPLES / "worker.sh", tmp_path / "bin/worker")
    return {"PATH": f"{tmp_path}/bin:{ELECTCTL.parent}:{os.environ['PATH']}", "ELECTCTL_STORE": redis.url}


def test_a_cron_job_makes_one_backup_on_three_machines_and_no_mail(machine, tmp_path):
    text = (EXAMPLES / "nightly-backup.cron").read_text()
    assert set(re.findall(r"^(\w+)=", text, re.M)) == set(machine)
    command = re.search(r"^0 2 \* \* \* root (.*)$", text, re.M)[1]
    command = command.replace(" /data", f" {tmp_path}/data").replace(" /backups", f" {tmp_path}/backups")
    machine["TZ"] = f"TEST{time.gmtime().tm_hour - 2:+}"  # just after the scheduled time
    script = (tmp_path / "bin/backup.sh").read_text()
    (tmp_path / "bin/backup.sh").write_text(script.replace("set -eu\n", f"set -eu\necho run >>{tmp_path}/runs\n"))
    machines = [subprocess.Popen(["/bin/sh", "-c", command], env=machine, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                 start_new_session=True) for _ in range(2)]
    assert machines[0].wait(20 * SLOW) == 0
    machines.append(subprocess.Popen(["/bin/sh", "-c", command], env=machine, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))  # its clock is late
    assert [(m.communicate(timeout=20 * SLOW)[0], m.returncode) for m in machines] == [(b"", 0)] * 3
    assert (tmp_path / "runs").read_text() == "run\n"
    with tarfile.open(tmp_path / "backups/backup.tar.gz") as backup:
        assert backup.extractfile("./file").read() == b"worth keeping"


@pytest.mark.thorough
def test_systemd_timer_of_the_guide(redis, tmp_path):
    (tmp_path / "backup.sh").write_text(f"#!/bin/sh\necho run >>{tmp_path}/runs\n")
    (tmp_path / "backup.sh").chmod(0o755)
    units = {}
    for text in blocks("docs/guides/cron-and-commands.md", "ini"):
        text = re.sub(r"redis://.*", redis.url, text).replace("/usr/bin/electctl", shlex.quote(str(ELECTCTL))).replace("/opt/", f"{tmp_path}/")
        name = re.match(r"# (\S+)", text)[1]
        (tmp_path / name).write_text(text)
        units[name] = dict(re.findall(r"^(\w+)=(.*)$", text, re.M))
    service, timer = units["nightly-backup.service"], units["nightly-backup.timer"]

    def analyze(*words):
        env = {**os.environ, "TZ": "UTC", "LC_ALL": "C", "XDG_RUNTIME_DIR": str(tmp_path)}
        return subprocess.run(["systemd-analyze", *words], env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120, check=True).stdout

    # --user does not load the system's targets, which reveal ordering cycles. Loading all system units would cause a false cycle.
    for target in glob.glob("/lib/systemd/system/*.target"):
        shutil.copy(target, tmp_path)
    # An unknown key is only a warning, which names the file. Without --user, the command writes to the machine's /run/systemd.
    assert "nightly-backup" not in analyze("verify", "--user", *(tmp_path / name for name in units))

    command = shlex.split(service["ExecStart"])
    schedule = command[command.index("--schedule") + 1]
    calendar = analyze("calendar", "--iterations=10", "--base-time=2026-01-01 12:00", timer["OnCalendar"])
    starts = [int(datetime.datetime.fromisoformat(f"{text}+00:00").timestamp()) for text in re.findall(r"(\d+-\d+-\d+ [\d:]+) UTC", calendar)]
    lines = "".join(f"{at + 30} CRON_TZ=UTC0 {schedule}\n" for at in starts[:-1])
    ours = subprocess.run([BUILD / "tests/unit/electctl/cron_times"], input=lines, capture_output=True, text=True, check=True, timeout=120).stdout
    assert len(starts) == 10 and ours.splitlines() == [f"{at} {following}" for at, following in zip(starts, starts[1:])]

    env = dict([service["Environment"].split("=", 1)], TZ=f"TEST{time.gmtime().tm_hour - 2:+}")  # just after the scheduled time
    for _ in range(2):
        done = subprocess.run(command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30 * SLOW)
        assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert (tmp_path / "runs").read_text() == "run\n"

    # --wait=0 stands for the end of the period, until which a paused job waits.
    paused = [word.replace("nightly-backup", "paused") for word in command]
    for words, status in (([*paused[:-1], "false"], 1), ([ELECTCTL, "jobs", "pause", "paused", "--for=2d"], 0),
                          ([*paused[:2], "--wait=0", *paused[2:]], int(service["SuccessExitStatus"]))):
        assert subprocess.run(words, env=env, stdin=subprocess.DEVNULL, timeout=30 * SLOW).returncode == status
    assert (tmp_path / "runs").read_text() == "run\n"


def test_an_upload_of_a_former_leader_is_refused(machine, tmp_path):
    def back_up(token):
        return subprocess.run(["backup.sh", tmp_path / "data", tmp_path / "backups"], env={**machine, "ELECTION_TOKEN": token}, capture_output=True, text=True)

    assert back_up("1797569205294677").returncode == 0
    kept = (tmp_path / "backups/backup.tar.gz").read_bytes()
    (tmp_path / "data/file").write_text("of a machine that was suspended")
    late = back_up("1797569205294676")
    assert late.returncode == 1 and "a newer leader has written" in late.stderr
    assert (tmp_path / "backups/backup.tar.gz").read_bytes() == kept
    assert sorted(os.listdir(tmp_path / "backups")) == [".token", "backup.tar.gz"]
    assert back_up("1797569205294678").returncode == 0


@pytest.mark.skipif(os.getuid() != 0, reason="only root makes process namespaces")
def test_a_container_works_until_it_is_stopped(machine):
    text = (EXAMPLES / "Dockerfile").read_text()
    command = [word for line in ("ENTRYPOINT", "CMD") for word in json.loads(re.search(rf"^{line} (.*)$", text, re.M)[1])]
    assert "COPY worker.sh /usr/bin/worker\n" in text
    container = Program().run("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", *command, env=machine)
    wait_for(lambda: "working with token" in container.output, "the worker")
    os.kill(children(container.pid)[0], signal.SIGTERM)
    assert container.ended() == 0 and container.output.endswith("worker stopped\n")


def test_a_service_is_up_and_says_who_leads(machine, tmp_path):
    unit = dict(re.findall(r"^(\w+)=(.*)$", (EXAMPLES / "worker.service").read_text(), re.M))
    assert unit["Type"] == "notify" and unit["SuccessExitStatus"] == str(128 + signal.SIGTERM)
    command = shlex.split(unit["ExecStart"].replace("/usr/local/bin/electctl", shlex.quote(str(ELECTCTL))).replace("/usr/local/bin/", f"{tmp_path}/bin/"))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(20 * SLOW)
        service = Program().run(*command, env={**machine, "NOTIFY_SOCKET": str(tmp_path / "notify")})
        assert manager.recv(4096).startswith(b"READY=1\n")
        while b"STATUS=leading with token" not in manager.recv(4096):
            pass
        service.signal(signal.SIGTERM)
        assert service.ended() in (0, 128 + signal.SIGTERM)


def test_a_script_in_a_terminal_starts_elsewhere_after_kill_9(redis, tmp_path, monkeypatch):
    command = ["run", "--redis", redis.url, "backup", "--", "./backup.sh"]
    (tmp_path / "backup.sh").write_text("#!/bin/sh\necho backing up; sleep 1000 | cat\n")
    (tmp_path / "backup.sh").chmod(0o755)
    monkeypatch.chdir(tmp_path)
    first = Terminal(ELECTCTL, *command)
    first.says("backing up")
    script = children(keeper_of(first.pid))[0]
    second = Terminal(ELECTCTL, *command)
    second.says("electctl: waiting, .* leads")
    first.signal(signal.SIGKILL)
    second.says("backing up")
    assert not is_alive(script)
    second.ctrl_c()
    first.end()
    second.end()
