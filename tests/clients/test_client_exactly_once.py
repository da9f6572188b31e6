"""The recipe for exactly-once effects in docs/guides/exactly-once.md, on a database that is also the store."""
import os
import re
import signal

import pytest

from harness import sdk
from harness.agent import wait_for
from harness.postgres import Postgres
from job_programs import Slot, last_attempt, store_checkpoint
from job_scenario import has_result, revoke
from scenario import python_program

pytestmark = pytest.mark.thorough

SERVICE = """
import os, signal, psycopg2
from contextlib import closing
DATABASE_URL, STOP_AT = os.environ["DATABASE_URL"], os.environ["STOP_AT"]

def reach(step):
    if step == STOP_AT:
        signal.raise_signal(signal.SIGSTOP)

def create_invoices(cursor, since, until):
    cursor.execute("INSERT INTO invoices VALUES (%s, %s)", [os.environ["NAME"], until.timestamp()])
    reach("transaction")

def job(lease, scheduled_at):
    reach("start")
    bill(lease, scheduled_at)
    reach("commit")

jobs = Jobs(name=os.environ["NAME"], term=60, after_run=lambda: jobs.close())
jobs.add("billing", os.environ["SCHEDULE"], job)
jobs.run()
"""


def recipe(kind):
    page = (sdk.ROOT / "docs/guides/exactly-once.md").read_text()
    return re.search(rf"^```{kind}\n(.*?)^```", page, re.M | re.S)[1]


@pytest.mark.parametrize("step, fault, author", [("commit", "kill", "first"), ("transaction", "kill", "second"), ("start", "long pause", "second"),
                                                 ("transaction", "short pause", "first"), ("transaction", "long pause", "second")])
def test_a_repeated_run_has_its_effect_once(bare_rig, step, fault, author):
    with Postgres() as database:
        database.start().sql(recipe("sql") + "CREATE TABLE invoices (author text, until bigint)", user="app")
        agent = bare_rig.agent = bare_rig.new_agent(DRIVER=None, STORE=database.url()).start()
        slot, code = Slot(1), recipe("python")
        store_checkpoint(agent, "billing", slot.record())

        def start(name, code, stop_at=""):
            return python_program(bare_rig, code + SERVICE, NAME=name, STOP_AT=stop_at, DATABASE_URL=database.url(), SCHEDULE=slot.schedule)

        first = start("first", code.replace("'60s'", "'8s'") if fault == "long pause" else code, step)
        first.wait_for(lambda: os.waitid(os.P_PID, first.pid, os.WSTOPPED | os.WNOHANG), f"the step {step}", 20)
        if fault == "kill":
            first.kill()
        revoke(agent, "billing")
        second = start("second", code)
        if fault == "short pause":
            has_result(agent, "running", 0, 2, job="billing")
            wait_for(lambda: database.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'progress'"), "the row lock")
            first.go_on()
        assert second.ended(60) == 0
        first.go_on()
        assert first.ended(60) == (-signal.SIGKILL if fault == "kill" else 0)
        assert database.sql("SELECT * FROM invoices") == f"{author}|{slot.at}" and last_attempt(agent, "billing") == ("succeeded", 0, 2, "second")
        agent.stop()
