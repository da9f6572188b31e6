"""The embedded store and the shipped Redis servers keep acknowledged writes through a power failure."""
import concurrent.futures
import http.client
import itertools
import os
import random
import re
import statistics
import subprocess
import time

import pytest
import yaml

from harness.electctl import Electctl
from harness.previous import ROOT, SAMPLE, released
from harness.program import wait_for
from harness.redis import Server
from harness.rest_calls import campaign, extend, leader_of, resign, says
from harness.volatile_disk import VolatileDisk

TERM = 600000
WRITERS = 6


@pytest.fixture
def disk(tmp_path):
    return VolatileDisk(tmp_path)


@pytest.fixture
def on_disk(agents, disk):
    def start(program="election-agent", **settings):
        agent = agents(EMBEDDED_PATH=disk.root / "db", THREADS=2, **settings)
        agent.program = program
        environment = {**agent.environment(), **disk.environment()}
        agent.environment = lambda: environment
        return agent.start()

    return start


@pytest.fixture
def rng():
    return random.Random(os.environ.get("EA_TEST_SEED"))


def write(agent, election, value):
    return agent.json("PUT", f"/elections/default/{election}/checkpoint", {"leader": "a", "value": value})


def read(agent, election):
    return agent.json("GET", f"/elections/default/{election}/checkpoint")[1].get("value")


def warnings(agent):
    return [line for line in agent.log if re.search(r'"level":"(warn|error)', line) and '"part":"store"' in line]


class Writer:
    """Takes and releases leases and writes checkpoints until the agent is gone, and remembers the acknowledged results."""

    def __init__(self, name):
        self.name, self.checkpoint, self.held, self.released = name, -1, {}, []

    def run(self, agent):
        try:
            assert campaign(agent, self.name, "a", TERM)[1]["elected"]
            for number in itertools.count():
                election = f"{self.name}-{number}"
                token = campaign(agent, election, "a", TERM, metadata=election, min_tenure=1000 + number)[1]["token"]
                if number % 2:
                    assert resign(agent, election, "a")[0] == 200
                    self.released.append(election)
                else:
                    self.held[election] = {"leader": "a", "token": token, "metadata": election, "min_tenure": 1000 + number}
                for value in range(3 * number, 3 * number + 3):
                    # Each % takes three bytes in the journal, which is therefore compacted after 350 writes.
                    assert write(agent, self.name, f"{value} {'%' * 1000}")[0] == 200
                    self.checkpoint = value
        except (OSError, http.client.HTTPException):
            pass

    def check(self, agent):
        assert int(read(agent, self.name).split()[0]) - self.checkpoint in (0, 1), "only the write in flight is uncertain"
        for election, expected in self.held.items():
            assert expected.items() <= agent.json("GET", f"/elections/default/{election}")[1].items()
        assert [election for election in self.released if leader_of(agent, election)] == []


def kill_under_load(agent, name, checkpoints):
    writers = [Writer(f"{name}-{number}") for number in range(WRITERS)]
    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        runs = [pool.submit(writer.run, agent) for writer in writers]
        try:
            wait_for(lambda: any(run.done() for run in runs) or min(each.checkpoint for each in writers) * WRITERS > checkpoints, "the load", 120)
        finally:
            agent.kill()
        for run in runs:
            run.result()
    return writers


def check_all(agent, writers):
    for writer in writers:
        writer.check(agent)
    tokens = [int(lease["token"]) for writer in writers for lease in writer.held.values()]
    assert int(campaign(agent, "next", "a", TERM)[1]["token"]) > max(tokens)
    assert resign(agent, "next", "a")[0] == 200


def test_a_power_failure_under_load_loses_no_acknowledged_write(on_disk, disk, rng):
    agent, writers = on_disk(), []
    for name, checkpoints in ("first", 30), ("second", 400):
        writers += kill_under_load(agent, name, checkpoints)
        disk.lose_power(rng)
        agent = on_disk()
        check_all(agent, writers)


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE)
@pytest.mark.parametrize("ending", ["shutdown", "crash", "power failure"])
def test_the_previous_release_and_this_one_open_each_others_directory(on_disk, disk, rng, release, ending):
    previous = released("election-agent", release)
    # The previous release survives a power failure only with this setting.
    old = (previous, {"EMBEDDED_SYNC": "power"} if ending == "power failure" else {})
    (disk.root / "db").mkdir()
    disk.boot()  # it does not sync a directory that it creates either
    writers = []
    for number, (program, settings) in enumerate([old, ("election-agent", {})] * 2 + [old]):
        agent = on_disk(program, **settings)
        if writers:
            check_all(agent, writers)
        writers += kill_under_load(agent, f"run{number}", 30)
        if ending == "shutdown":
            assert campaign(agent.start(), "last", "a", TERM, metadata=f"run{number}")[1]["elected"]
            agent.stop()
        elif ending == "power failure":
            disk.lose_power(rng)


def test_a_write_takes_only_the_syncs_that_it_needs(on_disk, disk):
    agent = on_disk()
    assert campaign(agent, "feed", "a", TERM)[0] == write(agent, "feed", "first")[0] == 200
    for request, syncs in [(lambda: write(agent, "feed", "second"), 1), (lambda: campaign(agent, "job", "a", TERM), 2),
                           (lambda: extend(agent, "job", "a", TERM), 0), (lambda: campaign(agent, "job", "b", TERM), 0),
                           (lambda: resign(agent, "job", "a"), 2), (lambda: campaign(agent, "job", "a", TERM, metadata="host"), 3),
                           (lambda: resign(agent, "job", "a"), 2)]:
        before = disk.syncs()
        assert (request()[0], disk.syncs() - before) == (200, syncs)


@pytest.mark.parametrize("ending", ["shutdown", pytest.param("crash", marks=pytest.mark.timed)])
def test_process_mode_syncs_checkpoints_in_the_background_and_at_shutdown(on_disk, disk, ending):
    agent = on_disk(EMBEDDED_SYNC="process")
    assert campaign(agent, "feed", "a", TERM)[0] == 200
    for value in "offset=1", "offset=2":
        assert write(agent, "feed", value)[0] == 200
        if ending == "crash":
            agent.wait_for(lambda: value.encode() in disk.synced(disk.root / "db/leases.options"), "the background sync", 30)
    agent.kill() if ending == "crash" else agent.stop()
    disk.lose_power()
    agent.spawn().wait_for(agent.is_listening, "the agent to listen")  # it is not ready until the leases have expired
    agent.wait_for(lambda: agent.ready("/livez"), "the agent to respond")
    assert read(agent, "feed") == "offset=2"


@pytest.mark.timed
@pytest.mark.parametrize("sync", [None, "process"])
def test_the_error_for_a_slow_disk_names_process_mode_unless_it_is_set(on_disk, disk, sync):
    agent = on_disk(EMBEDDED_SYNC=sync)
    assert campaign(agent, "feed", "a", TERM)[0] == 200
    disk.hang.touch()
    try:
        if sync:
            assert write(agent, "feed", "fast")[0] == 200
        status, error = campaign(agent, "job", "a", 2 * TERM)  # a new longest term is synced in both modes
        assert extend(agent, "feed", "a", TERM)[0] == 200
    finally:
        disk.hang.unlink()
    assert status == 412 and "the disk was too slow" in error["message"]
    assert ("set embedded.sync to process" in error["message"]) == (sync is None)
    assert write(agent, "feed", "recovered")[0] == 200


def with_checkpoints(agent, *values):
    assert campaign(agent, "feed", "a", TERM)[0] == 200
    for value in values:
        assert write(agent, "feed", value)[0] == 200
    return agent.directory / "db/leases.options"


@pytest.mark.parametrize("obstacle, cause", [(os.mkdir, "Is a directory"), (lambda path: os.symlink(path, path), "symbolic links")])
def test_an_unreadable_journal_stops_the_start(agent, obstacle, cause):
    journal = with_checkpoints(agent, "offset=42")
    agent.stop()
    saved = journal.rename(agent.directory / "saved")
    obstacle(journal)
    for _ in range(2):
        assert agent.spawn().ended() == 74
        assert says(agent, f"cannot read {journal}", cause)
    journal.rename(agent.directory / "obstacle")
    saved.rename(journal)
    assert (read(agent.start(), "feed"), leader_of(agent, "feed")) == ("offset=42", "a")


def tear(text):
    return text.replace(b"set=2\n", b"      ")


@pytest.mark.parametrize("change, value", [(lambda text: text, "offset=2"), (tear, "offset=1")], ids=["intact", "interrupted write"])
def test_an_unacknowledged_write_does_not_stop_the_start(agent, change, value):
    journal = with_checkpoints(agent, "offset=1", "offset=2")
    agent.kill()
    journal.write_bytes(change(journal.read_bytes()))
    assert read(agent.start(), "feed") == value
    agent.stop()
    assert bool(says(agent, "skipping an incomplete last line", "default/feed")) == (change is tear)
    assert not warnings(agent)
    assert read(agent.start(), "feed") == value


@pytest.mark.parametrize("end, change, value", [
    ("kill", lambda text: text.replace(b"offset=1", b"offset=7"), "offset=2"),
    ("kill", lambda text: text.replace(b"offset=2", b"offset=7"), "offset=1"),
    ("kill", lambda text: text.replace(b"set=2\n", bytes(6)), "offset=1"),
    ("stop", lambda text: text[:text.index(b"set=2")], "offset=1"),
], ids=["first line", "last line", "zeros", "truncated file"])
def test_a_damaged_line_stops_the_start_until_it_is_deleted(agent, end, change, value):
    journal = with_checkpoints(agent, "offset=1", "offset=2")
    getattr(agent, end)()
    journal.write_bytes(damaged := change(journal.read_bytes()))
    for _ in range(2):
        assert agent.spawn().ended() == 65
        assert says(agent, f"damaged lines in {journal}", "delete each logged line")
        assert says(agent, "damaged line in the options file", "default/feed")
        assert journal.read_bytes() == damaged
    line = re.search(r'"line":(\d+)', agent.output)[1]
    subprocess.run(["sed", "-i", f"{line}d", journal], check=True, timeout=60)
    assert (read(agent.start(), "feed"), leader_of(agent, "feed")) == (value, "a")


def test_a_power_failure_during_a_long_write_does_not_stop_the_start(on_disk, disk):
    agent = on_disk()
    for seed in range(8):
        assert campaign(agent, "feed", "a", TERM)[0] == write(agent, "feed", str(seed))[0] == 200
        disk.hang.touch()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(write, agent, "feed", "%" * 1000)
            wait_for(lambda: b"%25" * 1000 in (disk.root / "db/leases.options").read_bytes(), "the unsynced write")
            agent.kill()
        disk.lose_power(random.Random(seed))
        journal = disk.root / "db/leases.options"
        saved = journal.rename(disk.root / "saved")
        journal.mkdir()
        assert agent.spawn().ended() == 74  # A failed start must not hide the power failure from the next one.
        journal.rmdir()
        saved.rename(journal)
        assert read(agent.start(), "feed") in (str(seed), "%" * 1000)


def test_lines_overwrite_only_synced_padding(on_disk, disk):
    """A power failure while a file grows can leave zeros, which would look like damage among the lines."""
    agent, journal = on_disk(), disk.root / "db/leases.options"
    elections = [f"{number:0200}" for number in range(400)]
    assert campaign(agent, "feed", "a", TERM)[0] == 200
    disk.hang.touch()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(write, agent, "feed", "first")
        wait_for(lambda: journal.exists() and journal.stat().st_size, "the padding")
        is_unwritten = journal.read_bytes().isspace()
        disk.hang.unlink()
    assert is_unwritten
    for election in elections:
        assert campaign(agent, election, "a", TERM, metadata="m")[0] == 200
    for election in elections:  # These lines need no sync.
        assert resign(agent, election, "a")[0] == 200
        assert len(journal.read_bytes().rstrip()) <= len(disk.synced(journal))


def test_zeros_after_the_padding_cause_no_warning(on_disk, disk):
    agent = on_disk()
    assert campaign(agent, "feed", "a", TERM)[0] == write(agent, "feed", "1")[0] == 200
    agent.kill()
    disk.lose_power()
    with open(disk.root / "db/leases.options", "ab") as journal:
        journal.write(bytes(4096))
    assert read(agent.start(), "feed") == "1" and not says(agent, "skipping")


@pytest.mark.timed
def test_all_threads_share_the_commits_of_a_slow_disk(on_disk, disk):
    """Otherwise, the threads take turns, and each request waits for twice as many commits."""
    agent = on_disk()
    elections = [f"feed-{number}" for number in range(16)]
    for election in elections:
        assert campaign(agent, election, "a", TERM)[0] == 200
    disk.delay.write_text("250")

    def count_syncs(election):
        rng = random.Random(election)
        for value in range(6):
            time.sleep(rng.random() / 2)  # Each thread then receives requests during each commit.
            before = disk.syncs()
            assert write(agent, election, str(value))[0] == 200
            yield disk.syncs() - before

    with concurrent.futures.ThreadPoolExecutor(len(elections)) as pool:
        counts = sum(pool.map(list, map(count_syncs, elections)), [])
    assert statistics.mean(counts) < 2.9  # about 2.2, or 3.5 if they take turns


@pytest.mark.timed
def test_checkpoints_set_lengthens_its_term_on_a_slow_disk(on_disk, disk):
    agent = on_disk()
    disk.delay.write_text("550")
    code, _, err = Electctl(agent).run("checkpoints", "set", "feed", "600")
    assert (code, read(agent, "feed")) == (0, "600"), err


def compose_options():
    commands = {tuple(service["command"]) for name, service in yaml.safe_load((ROOT / "deploy/compose.yaml").read_text())["services"].items()
                if name.startswith("redis")}
    [(_, *options)] = commands
    return options


def kubernetes_options():
    documents = yaml.safe_load_all((ROOT / "deploy/examples/agent-with-redis.yaml").read_text())
    [options] = [each["spec"]["template"]["spec"]["containers"][0]["args"] for each in documents if each and each["kind"] == "StatefulSet"]
    at = options.index("--dir")
    return options[:at] + options[at + 2:]


def manual_options():
    recipe = re.search(r"redis\.conf\) <<END\n(.*?)END", (ROOT / "docs/operations/high-availability.md").read_text(), re.S)[1]
    settings = [line.split(" ", 1) for line in recipe.splitlines()]
    return [word for name, value in settings if name not in ("bind", "requirepass") for word in (f"--{name}", value)]


def hosted_options():
    settings = re.findall(r"^(append\w+) (\w+)$", (ROOT / "docs/stores/redis-hosted.md").read_text(), re.M)
    return [word for name, value in settings for word in (f"--{name}", value)]


@pytest.mark.parametrize("options", [compose_options, kubernetes_options, manual_options, hosted_options])
def test_the_shipped_redis_servers_keep_a_checkpoint_through_a_power_failure(agents, disk, monkeypatch, request, options):
    servers = [Server(disk.root / f"redis-{number}", *options()) for number in range(3)]

    def start():
        with monkeypatch.context() as patch:
            for name, value in disk.environment().items():
                patch.setenv(name, value)
            for server in servers:
                request.addfinalizer(server.stop)
                server.start()

    start()
    disk.boot()  # Redis does not sync the directory in which it creates the AOF's directory
    agent = agents(DRIVER=None, STORE=",".join(server.url for server in servers)).start()
    with_checkpoints(agent, *(f"offset={number}" for number in range(20)))
    for server in servers:
        server.kill()
    agent.kill()
    disk.lose_power()
    start()

    def has_checkpoint(server):
        wait_for(lambda: "loading:0" in server.call("INFO", "persistence"), "Redis to load its data")
        return any(b"offset=19" in file.read_bytes() for file in server.directory.rglob("appendonly*") if file.is_file())

    assert sum(map(has_checkpoint, servers)) >= 2


@pytest.mark.thorough
def test_lmdb_1_is_rejected_before_it_writes_a_file(agents, tmp_path, monkeypatch):
    """A system can replace the library after the build."""
    source = 'const char *mdb_version(int *major, int *minor, int *patch) { *major = 1; return "LMDB 1.0.0"; }'
    subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-o", tmp_path / "lmdb.so", "-"], input=source, text=True, timeout=120, check=True)
    monkeypatch.setenv("LD_PRELOAD", str(tmp_path / "lmdb.so"))
    agent = agents().spawn()
    assert agent.ended() == 78 and "replace it with LMDB 0.9" in "".join(agent.log)
    assert not (agent.directory / "db").exists()
    monkeypatch.delenv("LD_PRELOAD")
    agent.start()
