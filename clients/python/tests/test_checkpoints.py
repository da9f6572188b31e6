import asyncio
from collections.abc import Callable
from functools import partial
from queue import Queue
from unittest.mock import patch

import pytest
import vectors

from election_agent import ConfigError, Election, Lease, UnavailableError
from election_agent._limits import require_checkpoint
from election_agent._writes import Seconds, Write, WriteQueue, sequence_after

TABLE = vectors.load("checkpoints.json")


def test_a_value_is_checked_before_it_is_sent() -> None:
    for row in TABLE["writes"]:
        value = row["text"] * row["times"]
        if row["cut"]:
            value = value.encode("utf-16")[:-2].decode("utf-16", "surrogatepass")
        checks: list[Callable[[str], None]] = [partial(require_checkpoint, local=row["local"])]
        for check in checks if row["local"] else [*checks, Lease(1).write_checkpoint]:
            if row["error"]:
                with pytest.raises(ConfigError, match=row["error"]):
                    check(value)
            else:
                check(value)


def test_sequence_numbers_increase_whatever_the_clock_does() -> None:
    for row in TABLE["sequences"]:
        assert sequence_after(row["last"], row["now"]) == row["next"]


@pytest.mark.parametrize("row", TABLE["queues"], ids=lambda row: str(row["title"]))
def test_concurrent_writes(row: dict[str, str]) -> None:
    responses: dict[int, asyncio.Future[None]] = {}
    calls: dict[int, asyncio.Task[None]] = {}
    limits: dict[int, Seconds] = {}
    done: list[str] = []

    async def send(write: Write, limit: Seconds) -> None:
        limits[write.sequence] = limit
        responses[write.sequence] = asyncio.Future()
        await responses[write.sequence]

    def result(call: asyncio.Task[None]) -> str:
        return "?" if not call.done() else "-" if call.exception() else "+"

    async def main() -> None:
        queue = WriteQueue(send, lambda: "cancel" in done)
        for step in row["steps"].split():
            done.append(step)
            number = int(step[-1]) if step[-1].isdigit() else 0
            if step.startswith("write"):
                limit = partial(lambda end: end not in done, f"expire{number}")
                calls[number] = asyncio.create_task(queue.add(Write("", number), limit))
            elif step.startswith("store"):
                responses[number].set_result(None)
            elif step.startswith("fail"):
                responses[number].set_exception(UnavailableError("outage"))
            elif step == "wait":
                queue._tick()
            for _ in range(10):
                await asyncio.sleep(0)
        assert "".join(map(str, responses)) == row["sent"]
        assert "".join(str(n) for n in limits if limits[n]() <= 0) == row["aborted"]
        assert "".join(map(result, calls.values())) == row["results"]
        assert queue.idle.is_set == ("?" not in row["results"])

    with patch("election_agent._writes._MAX_TURN", 3600):
        asyncio.run(main())


async def write_all(lease: Lease, *values: str) -> list[type]:
    calls = map(lease.write_checkpoint_async, values)
    return [type(result) for result in await asyncio.gather(*calls, return_exceptions=True)]


def test_the_last_valid_value_wins_in_each_event_loop() -> None:
    leases: Queue[Lease] = Queue()
    with Election("merged", endpoints="local://") as election:
        election.supervise(leases.put)
        lease = leases.get(timeout=60)
        for last in "first loop", "second loop":
            results = asyncio.run(write_all(lease, "1", "2", last, "x" * 1025))
            assert results == [type(None)] * 3 + [ConfigError]
            assert lease.read_checkpoint() == last


def test_a_constructed_lease_keeps_the_last_valid_value() -> None:
    lease = Lease(1)
    asyncio.run(write_all(lease, *map(str, range(200)), "\0\ud83d"))
    assert lease.read_checkpoint() == "199"


def test_a_constructed_lease_has_an_attempt() -> None:
    assert (Lease(1).attempt, Lease(1, attempt=7).attempt) == (1, 7)
