"""Which peer messages wake the other agents on PostgreSQL. Each notification costs every agent two transactions."""
import json
import re
import signal
import subprocess
import urllib.parse
import uuid

import pytest

from harness.holders import Holder
from harness.postgres import Postgres, program
from harness.program import Program, wait_for
from harness.rest_calls import campaign, extend

pytestmark = pytest.mark.xdist_group("postgres_notifications")

TERM = 60000
WAITED = 5000  # as in a library's second and later calls


class Listener(Program):
    """Compares the message rows of the records table with the notifications that were sent for them."""

    name = "psql"

    def __init__(self, postgres, prefix):
        super().__init__()
        self.postgres, self.prefix, self.marks = postgres, prefix, 0
        self.run(program("psql"), "-XqAt", postgres.url(), stdin=subprocess.PIPE)
        self.write_line(f'LISTEN "election.{prefix}_changes";')
        self.notified_keys()

    def notified_keys(self):
        """Notifications arrive in commit order, so all earlier ones precede the mark."""
        self.marks += 1
        self.write_line(f"NOTIFY \"election.{self.prefix}_changes\", 'mark {self.marks}';")
        self.wait_for(lambda: f'"mark {self.marks}"' in self.output, "the notification")
        return set(re.findall(r'payload "(message/[^"]*)"', self.output))

    def rows(self):
        return set(self.postgres.sql(f"SELECT key FROM election.{self.prefix}_records WHERE key LIKE 'message/%'").splitlines())

    def messages(self):
        """Returns (type, candidate, was notified) for each message."""
        rows = self.postgres.sql(f"SELECT key, value FROM election.{self.prefix}_records WHERE key LIKE 'message/%'").splitlines()
        notified = self.notified_keys()
        fields = {key: urllib.parse.unquote(value).split("\t") for key, value in (row.split("|") for row in rows)}
        return {(text[1], text[5], key in notified) for key, text in fields.items()}

    def expect(self, *messages):
        wait_for(lambda: self.messages() >= set(messages), f"the messages {messages}")


@pytest.fixture(scope="module")
def postgres():
    with Postgres() as server:
        yield server.start()


@pytest.fixture
def site(agents, postgres):
    prefix = "t" + uuid.uuid4().hex[:8]
    one, two = (agents(name, DRIVER=None, EMBEDDED_PATH=None, STORE=postgres.url(), KEY_PREFIX=prefix).start() for name in ("one", "two"))
    listener = Listener(postgres, prefix)
    yield one, two, listener
    listener.kill()


def start_waiting(agent, candidate, **fields):
    """Returns the process of a campaign that waits until the process is killed."""
    body = json.dumps({"candidate": candidate, "term": TERM, "wait": TERM, **fields})
    return Program().run("curl", "-s", f"{agent.url}/election/job", "-d", body)


def call_again(agent, priority):
    assert campaign(agent, "job", "old", TERM, wait=100, waited=WAITED, priority=priority)[1]["leader"] == "leader"


def renew(agent, priority):
    status, response = extend(agent, "job", "leader", TERM, priority=priority)
    assert status == 200
    return response.get("successor")


def wait_until_quiet(agent, listener, priority, between=lambda: None):
    """Repeats a candidate's call until three calls in a row cause no message."""
    def is_quiet():
        before = listener.rows()
        for _ in range(3):
            call_again(agent, priority)
            between()
        return listener.rows() <= before

    wait_for(is_quiet, "calls without a message")


def test_repeated_calls_of_a_waiting_candidate_wake_no_agent(site):
    one, two, listener = site
    assert campaign(one, "job", "leader", TERM)[1]["elected"]
    for _ in range(2):
        call_again(two, 5)
    routine = {("move", "old", False), ("gone", "old", False)}
    listener.expect(*routine)
    assert listener.messages() == routine


def test_a_candidate_that_cannot_preempt_a_hold_stream_becomes_quiet(site):
    one, two, listener = site
    leader = Holder(one, "leader", TERM, priority=1)
    leader.wait("elected")
    wait_until_quiet(two, listener, 5)
    assert not any(notified for _, _, notified in listener.messages())
    client = start_waiting(two, "old", waited=WAITED, priority=6)
    wait_for(lambda: any(row["priority"] == 6 for row in two.json("GET", "/elections/default/job")[1]["candidates"]), "the call")
    client.kill()
    listener.expect(("gone", "old", True))
    leader.end()


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.repetition
def test_a_quiet_candidate_preempts_a_leader_whose_priority_gets_worse(site, restarts):
    one, two, listener = site
    assert campaign(one, "job", "leader", TERM)[1]["elected"]
    wait_until_quiet(two, listener, 1, lambda: renew(one, 1))
    client = start_waiting(two, "old", waited=WAITED, priority=1)
    if restarts:
        one.stop()
        one.start()
    wait_for(lambda: renew(one, 2) == "old", "the successor")
    client.kill()


def test_a_new_candidate_and_a_disconnection_wake_all_agents(site):
    one, two, listener = site
    assert campaign(one, "job", "leader", TERM)[1]["elected"]
    assert not campaign(two, "job", "new", TERM, wait=100)[1]["elected"]
    listener.expect(("move", "new", True), ("gone", "new", True))
    client = start_waiting(two, "old", waited=WAITED)
    listener.expect(("move", "old", False))
    client.kill()
    listener.expect(("gone", "old", True))


@pytest.mark.repetition
def test_a_routine_announcement_still_preempts_the_leader(site):
    one, two, listener = site
    leader = Holder(one, "leader", TERM, priority=5)
    leader.wait("elected")
    client = start_waiting(two, "better", waited=WAITED, priority=1)
    leader.wait("drain")
    leader.end()
    client.ended()
    assert json.loads(client.output)["elected"]
    listener.expect(("move", "better", False))


@pytest.mark.thorough
def test_the_reply_to_a_poll_by_the_leader_wakes_all_agents(site):
    """An agent that shuts down has only 2 s to find a successor."""
    one, two, listener = site
    leader = Holder(one, "leader", TERM, priority=1)
    leader.wait("elected")
    client = start_waiting(two, "old", waited=WAITED, priority=5)
    listener.expect(("move", "old", False), ("who", "", False))
    one.signal(signal.SIGTERM)
    listener.expect(("who", "", True), ("move", "old", True))
    leader.end()
    client.kill()


@pytest.mark.thorough
def test_the_first_announcement_to_a_new_leader_wakes_all_agents(clock, site):
    one, two, listener = site
    assert campaign(one, "job", "leader", TERM)[1]["elected"]
    client = start_waiting(two, "old", waited=WAITED)
    listener.expect(("move", "old", False))
    assert one.json("PUT", "/election/job", {"leader": "next", "term": TERM})[0] == 200
    clock.wait_for(lambda: ("move", "old", True) in listener.messages(), "the next announcement", 15, step=1)
    client.kill()
