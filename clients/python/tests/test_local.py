"""Elections, shards and jobs on local://, whose state lasts as long as the process."""

import asyncio
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from queue import Queue

import pytest
import vectors

from election_agent import AsyncElection, AsyncShards, ConfigError, Election, Jobs, Lease, Shards

TIMEOUT = 60


@pytest.fixture(autouse=True)
def local(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ELECTION_ENDPOINTS", "local://")
    monkeypatch.setenv("ELECTION_BEARER_FILE", "/nonexistent/bearer")  # must be ignored


def wait_for(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def run_program(code: str) -> str:
    command, source = [sys.executable, "-c", textwrap.dedent(code)], Path(__file__).parents[1]
    return subprocess.check_output(
        command, cwd=source / "src", stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT
    )


def test_elections_with_one_name_take_turns_and_share_the_checkpoint() -> None:
    leases: Queue[Lease] = Queue()
    with Election("turns") as first, Election("turns") as second, Election("turns") as third:
        first.supervise(leases.put)
        old = leases.get(timeout=TIMEOUT)
        old.write_checkpoint("first")
        for follower in second, third:
            follower.supervise(leases.put)
            assert not follower.if_leader(leases.put)
        second.close()  # a follower's withdrawal leaves the lease alone
        leader = third.leader()
        assert leader and leader.fencing_token == old.fencing_token and leases.empty()
        first.close()
        new = leases.get(timeout=TIMEOUT)
        assert new.fencing_token > old.fencing_token and new.read_checkpoint() == "first"
        assert third.status().last_error is None


def test_a_retired_job_record_is_not_a_checkpoint(caplog: pytest.LogCaptureFixture) -> None:
    table = vectors.load("checkpoints.json")
    leases: Queue[Lease] = Queue()
    with Election("retired") as election:
        election.supervise(leases.put)
        lease = leases.get(timeout=TIMEOUT)
        for row in table["reads"]:
            lease.write_checkpoint(row["stored"])
            caplog.clear()
            assert lease.read_checkpoint() == (None if row["ignored"] else row["stored"])
            assert (table["warning"] in caplog.text) == row["ignored"]


def test_asyncio_elections_with_one_name_take_turns() -> None:
    async def append(lease: Lease) -> str:
        text = (lease.read_checkpoint() or "") + "x"
        await asyncio.sleep(0.01)
        lease.write_checkpoint(text)
        return text

    async def main() -> None:
        runs = asyncio.gather(*(AsyncElection("async-turns").run(append) for _ in range(2)))
        assert set(await asyncio.wait_for(runs, TIMEOUT)) == {"x", "xx"}

    asyncio.run(main())


def test_one_member_owns_every_shard() -> None:
    token = 0
    for _ in range(2):
        with Shards("group", 4, metadata="web:80") as shards:
            shards.supervise()
            wait_for(lambda: shards.held() == [0, 1, 2, 3])
            owner, status = shards.owner(3), shards.status()
            assert owner and owner.fencing_token > token and owner.metadata == "web:80"
            assert status.leading and status.last_contact and not status.last_error
            token = owner.fencing_token
        assert shards.owner(3) is None


def test_one_asyncio_member_owns_every_shard() -> None:
    async def main() -> None:
        owned: asyncio.Queue[int] = asyncio.Queue()
        async with AsyncShards("async-group", 4) as shards:
            shards.supervise(lambda shard, _: owned.put(shard))
            assert {await owned.get() for _ in range(4)} == set(shards.held()) == {0, 1, 2, 3}
        assert await shards.owner(3) is None

    asyncio.run(asyncio.wait_for(main(), TIMEOUT))


def test_two_instances_run_each_scheduled_time_once() -> None:
    times: list[datetime] = []
    with Jobs() as first, Jobs() as second:
        for jobs in first, second:
            jobs.add("shared", "@every 1s", lambda _, at: times.append(at))
            jobs.supervise()
        wait_for(lambda: len(times) >= 2)
    assert times == sorted(set(times))


@pytest.mark.parametrize(
    ("endpoints", "size", "message"),
    [
        ("127.0.0.1:1,local://", 0, "local:// must be the only endpoint"),
        (" local:// ,127.0.0.1:1", 0, "local:// must be the only endpoint"),
        ("local://name", 0, 'or local://, got "local://name"'),
        (" local://,", 1025, "metadata: must be between 0 and 1024 bytes, got 1025"),
    ],
)
def test_local_is_never_a_fallback_and_keeps_the_size_limit(
    monkeypatch: pytest.MonkeyPatch, endpoints: str, size: int, message: str
) -> None:
    monkeypatch.setenv("ELECTION_ENDPOINTS", endpoints)
    with pytest.raises(ConfigError, match=message):
        Election("invalid", metadata="x" * size).run(Lease.is_valid)


def test_a_forked_child_leads_although_its_parent_does() -> None:
    output = run_program("""
        import os
        from election_agent import Election

        def fork(lease):
            lease.write_checkpoint("inherited")
            if os.fork() == 0:
                print(Election("job").run(lambda lease: lease.read_checkpoint()), flush=True)
                os._exit(0)
            os.wait()

        Election("job").run(fork)
    """)
    assert "inherited" in output and output.count("using local:// instead of an agent") == 2


def test_a_lease_that_cannot_be_resigned_expires() -> None:
    """The work of a closed event loop never returns. A second Ctrl-C has the same effect."""
    assert "elected again" in run_program("""
        import asyncio
        from election_agent import AsyncElection, Election

        async def abandon():
            leading = asyncio.Event()

            async def work(lease):
                leading.set()
                await asyncio.Event().wait()

            AsyncElection("job", term=1).supervise(work)
            await leading.wait()

        loop = asyncio.new_event_loop()
        loop.run_until_complete(abandon())
        loop.close()
        print(Election("job").run(lambda lease: "elected again"))
    """)


def test_a_patched_clock_does_not_end_a_lease(monkeypatch: pytest.MonkeyPatch) -> None:
    leases: Queue[Lease] = Queue()
    with Election("patched-clock") as election:
        election.supervise(leases.put)
        lease, later = leases.get(timeout=TIMEOUT), time.monotonic() + 3600
        with monkeypatch.context() as patch:
            patch.setattr(time, "monotonic", lambda: later)
            lease.write_checkpoint("the store accepts this, as it accepts a renewal")
            assert lease.is_valid()
            assert 0 < lease.remaining() <= 15
    assert lease.remaining() == 0


def test_a_lease_ends_as_soon_as_another_candidate_has_replaced_it() -> None:
    """The blocked event loop stops the renewals, so no response can report the loss."""
    assert "valid: False" in run_program("""
        import asyncio, os
        from election_agent import AsyncElection, Election

        async def work(lease):
            Election("job").run(lambda _: print("valid:", lease.is_valid(), flush=True))
            os._exit(0)

        asyncio.run(AsyncElection("job", term=1).run(work))
    """)


@pytest.mark.parametrize("sharded", [False, True])
def test_run_fails_if_its_work_awaits_a_canceled_future(sharded: bool) -> None:
    async def work(*_: object) -> None:
        reply = asyncio.get_running_loop().create_future()
        reply.cancel()
        await reply

    run = AsyncShards("foreign", 1).run(work) if sharded else AsyncElection("foreign").run(work)
    with pytest.raises(RuntimeError, match="canceled while its lease was valid"):
        asyncio.run(run)
