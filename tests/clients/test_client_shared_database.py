"""The README's production setup: replicas under `election-agent exec` whose work needs the database that is also the store."""
import contextlib

import pytest

from harness import sdk
from harness.agent import BUILD, wait_for
from harness.postgres import Postgres
from harness.replicas import STARTUP_S
from harness.writers import Writers

pytestmark = [pytest.mark.thorough, pytest.mark.timed]

TERM_S = 15  # the default; a longer one would prolong the step-down and the hold-off after the crash


class Logs:
    """The lines that the services and their agents have written since this object was created."""

    def __init__(self, writers):
        self.writers = writers
        self.seen = {replica: (len(replica.log), len(replica.agent_log)) for replica in writers.all}

    def of(self, replica):
        lines, characters = self.seen.get(replica, (0, 0))
        return "".join(f"{line}\n" for line in replica.log[lines:] if line != "started") + replica.agent_log[characters:]

    def all(self):
        return "".join(map(self.of, self.writers.all))

    def wait_for_each(self, text):
        wait_for(lambda: all(text in self.of(replica) for replica in self.writers.running), f"every replica to log {text!r}", STARTUP_S)


@contextlib.contextmanager
def silence(writers):
    logs = Logs(writers)
    yield
    assert logs.all() == ""


@contextlib.contextmanager
def reported_outage(writers):
    logs = Logs(writers)
    yield logs
    writers.all_work_runs(2 * STARTUP_S)
    wait_for(lambda: all(("store is unavailable" in text) == ("store is available" in text) for text in map(logs.of, writers.running)),
             "every agent that logged the outage to log its end", STARTUP_S)
    assert "work failed" in logs.all()


def test_the_work_resumes_and_never_overlaps(tmp_path, language):
    with Postgres() as database, Writers(tmp_path, language, database.start()) as writers:
        with silence(writers):
            writers.start(3, TERM_S)
            before = writers.all_work_runs()["scheduler"]

        sdk.execute(*writers.prefix, BUILD / "electctl", "elect", "step-down", "scheduler", cwd=tmp_path)
        assert writers.all_work_runs()["scheduler"].replica is not before.replica

        with reported_outage(writers) as logs:
            database.crash()
            logs.wait_for_each("database may have lost commits")  # an agent's first reconnection can already succeed

        with silence(writers):
            for old in writers.running:
                writers.start(1, TERM_S)
                writers.stop(old)
                writers.all_work_runs()

        for _ in range(2):
            with reported_outage(writers) as logs:
                database.shut_down()
                logs.wait_for_each("request to agent failed")
                database.start()
                logs.wait_for_each("store is available")
            assert "resignation failed" not in logs.all()  # the work would have waited for its own lease to expire

        with silence(writers):
            while len(writers.running) > 1:
                writers.stop(writers.all_work_runs()["scheduler"].replica)
            writers.all_work_runs()
            writers.stop(*writers.running)
        assert writers.overlaps() == [] and writers.checkpoint_errors() == []
