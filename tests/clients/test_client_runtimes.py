"""Behavior of the client libraries that is specific to one language's runtime."""
import textwrap

import pytest

from harness import sdk
from harness.program import SEED

PRELUDE = """
import asyncio, contextvars, logging, os, sys, threading, time
from election_agent import AsyncElection, ConfigError, Election
election = Election("job", term=600)
"""
PYTHON = {
    "a forked child is not leader and does not resign": """
        def work(lease):
            if os.fork() == 0:
                assert lease.wait() and not election.is_leader() and lease.remaining() == 0
                election.close()
                sys.exit(0)  # unwinds through run()
            assert os.wait()[1] == 0
            assert election.is_leader() and election.leader().fencing_token == lease.fencing_token
            return "result"
        assert election.run(work) == "result"
    """,
    "a forked child can campaign itself": """
        election.start()
        while not election.is_leader():
            time.sleep(0.01)
        token = election.leader().fencing_token
        if os.fork() == 0:
            assert election.run(lambda lease: lease.fencing_token) > token
            sys.exit(0)
        election.close()
        assert os.wait()[1] == 0
    """,
    "close works inside the work, is final, and leaves no thread": """
        assert election.run(lambda lease: (election.close(), lease.wait())) is None
        assert election.run(lambda lease: sys.exit(1)) is None
        while threading.active_count() > 1:
            time.sleep(0.01)
    """,
    "a failure after cancellation does not end the run": """
        tokens = []
        def work(lease):
            tokens.append(lease.fencing_token)
            if len(tokens) == 1:
                lease.cancel()
                raise OSError("cleanup failed")
        election.run(work)
        assert tokens[0] < tokens[1]
    """,
    "a failing log handler does not affect the election": """
        logger = logging.Logger("failing")
        logger.addHandler(logging.Handler())  # emit() raises NotImplementedError
        assert Election("job", term=600, logger=logger).run(lambda lease: "result") == "result"
    """,
    "metadata that is not text is rejected": """
        try:
            Election("job", metadata=b"10.0.0.1:80")
            sys.exit("no error")
        except ConfigError as error:
            assert "metadata" in str(error)
    """,
    "asyncio.run lets background work clean up before it resigns": """
        variable, seen = contextvars.ContextVar("variable"), []
        async def main():
            started = asyncio.Event()
            async def work(lease):
                try:
                    started.set()
                    await asyncio.Event().wait()
                finally:
                    await asyncio.sleep(0.2)
                    seen.append((variable.get(), election.leader().fencing_token == lease.fencing_token))
            variable.set("inherited")
            AsyncElection("job", term=600).start(work)
            await started.wait()
        asyncio.run(main())
        assert seen == [("inherited", True)], seen
    """,
}


@pytest.mark.parametrize("case", PYTHON)
def test_python(bare_rig, case):
    program = bare_rig.spawn("/usr/bin/python3", "-B", "-X", "dev", "-c", PRELUDE + textwrap.dedent(PYTHON[case]),
                             PYTHONPATH=sdk.ROOT / "clients/python/src", ELECTION_ENDPOINTS=bare_rig.agent.url)
    assert program.ended(60) == 0 and "Traceback" not in program.output, program.output
    assert not bare_rig.lease()


@pytest.mark.thorough
def test_node_has_no_unhandled_rejection_and_exits_by_itself(bare_rig):
    script = """
        import assert from 'node:assert/strict'
        import { setTimeout as sleep } from 'node:timers/promises'
        import { ConfigError, Election } from 'election-agent-client'
        assert.throws(() => new Election('job', { term: 5 }), ConfigError)
        new Election('job', { termMs: 10 }).start()
        const election = new Election('job', { termMs: 600000 })
        let calls = 0
        assert.equal(await election.run(({ cancel }) => (++calls < 20 ? cancel() : 'result')), 'result')
        election.start()
        await assert.rejects(election.run(assert.fail), /already running/)
        while (!election.isLeader()) await sleep(10)
        await election.close()
        await election.run(assert.fail)
    """
    program = bare_rig.spawn("node", "--input-type=module", "-e", script, cwd=sdk.project("typescript"), ELECTION_ENDPOINTS=bare_rig.agent.url)
    assert program.ended(60) == 0 and [line.split(":")[0] for line in program.log] == ["election stopped"], program.output
    assert not bare_rig.lease()


@pytest.mark.thorough
def test_go(bare_rig):
    output = sdk.execute(sdk.go(), "test", "-v", "-count=1", "-vet=off", "./...", cwd=sdk.ROOT / "clients/go", EA_TEST_AGENT=bare_rig.agent.url)
    assert "--- PASS" in output and "--- SKIP" not in output


@pytest.mark.thorough
def test_java(bare_rig, tmp_path):
    class_path = f"{sdk.project('java')}/client.jar:."
    sdk.execute(*sdk.JAVAC, "-cp", class_path, "-d", ".", *(sdk.ROOT / "tests/clients/java").glob("*.java"), cwd=tmp_path)
    for main in (["electionagent.client.JsonFuzz", SEED, 20000], ["Lifecycle", bare_rig.agent.url]):
        sdk.execute(*sdk.JAVA, "-ea", "-cp", class_path, *main, cwd=tmp_path)
