"""The scenario that every job example of the manual must pass: the database restarts during a run, for longer than the default term."""
import json
import time

import recipes
from harness.agent import wait_for
from harness.postgres import Postgres
from job_programs import last_attempt, store_checkpoint

OUTAGE_S = 20
UTC, BERLIN = "0 2 * * *", "CRON_TZ=Europe/Berlin 0 2 * * *"


class Restart:
    """Each example has an agent and tables of its own, because all of them call their job "report"."""

    def __init__(self, rig):
        self.rig, self.database, self.agents, self.programs = rig, Postgres(), {}, {}
        self.hold = rig.directory / "hold"  # a run waits while this file exists

    def __enter__(self):
        self.hold.touch()
        self.database.start()
        return self

    def __exit__(self, *_):
        for agent in self.agents.values():
            agent.kill()
        self.database.stop()

    def add(self, name, schedule, spawn):
        """`spawn` is called with the variables for the example. The job has missed a run, so its schedule need not change."""
        agent = self.agents[name] = self.rig.new_agent(DRIVER=None, STORE=self.database.url(), KEY_PREFIX=f"example_{name}").start()
        store_checkpoint(agent, "report", json.dumps({"job": {"schedule": schedule, "due_at": "2020-01-01T00:00:00.000Z"}}))
        self.programs[name] = spawn(ELECTION_ENDPOINTS=agent.url)

    def interrupt(self):
        self.database.shut_down()
        time.sleep(OUTAGE_S)
        self.database.start()

    def check_first_attempts_succeed(self, retried=()):
        for name in self.agents.keys() - retried:
            agent = self.agents[name]
            wait_for(lambda: last_attempt(agent)[0] not in (None, "running"), f"the result of {name}", recipes.STARTUP)
            assert last_attempt(agent)[:3] == ("succeeded", 0, 1), f"{name}:\n{self.programs[name].output}"

    def check_each_completes_once(self, retried=()):
        """For examples whose job prints "started" and "completed"."""
        for name, program in self.programs.items():
            program.wait_for(lambda: "started 2" in program.output, f"the run of {name}", 3 * recipes.STARTUP)
        self.interrupt()
        self.hold.unlink()
        self.check_first_attempts_succeed(retried)
        for name in self.programs.keys() - retried:
            program = self.programs[name]
            program.wait_for(lambda: "completed 2" in program.output, f"the output of {name}")
            assert program.output.count("started 2") == program.output.count("completed 2") == 1, f"{name}:\n{program.output}"
            assert "stepping down" in program.output, f"{name} has kept its lease:\n{program.output}"
