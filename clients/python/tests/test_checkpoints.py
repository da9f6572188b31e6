import asyncio
from queue import Queue

import pytest
import vectors

from election_agent import ConfigError, Election, Lease, UnavailableError
from election_agent._limits import require_checkpoint
from election_agent._writes import Write, WriteQueue, sequence_after

TABLE = vectors.load("checkpoints.json")


def test_a_value_is_checked_before_it_is_sent() -> None:
    for row in TABLE["writes"]:
        value = row["text"] * row["times"]
        if row["cut"]:
            value = value.encode("utf-16")[:-2].decode("utf-16", "surrogatepass")
        if row["error"]:
            with pytest.raises(ConfigError, match=row["error"]):
                require_checkpoint(value, row["local"])
        else:
            require_checkpoint(value, row["local"])


def test_sequence_numbers_increase_whatever_the_clock_does() -> None:
    for row in TABLE["sequences"]:
        assert sequence_after(row["last"], row["now"]) == row["next"]


@pytest.mark.parametrize(
    "failing_requests, expired_call, sent, failed_calls",
    [([], 0, "14", []), ([2], 0, "14", [2, 3, 4]), ([1], 0, "14", [1]), ([2], 2, "144", [2])],
    ids=["success", "error", "no-earlier-error", "no-time-limit"],
)
def test_merged_writes_share_a_result(
    failing_requests: list[int], expired_call: int, sent: str, failed_calls: list[int]
) -> None:
    values: list[str] = []
    failed: list[int] = []

    async def send(write: Write) -> None:
        values.append(write.value)
        await asyncio.sleep(0)
        if len(values) in failing_requests:
            raise UnavailableError("outage")

    async def add(queue: WriteQueue, number: int) -> None:
        try:
            await queue.add(Write(str(number), number), send, lambda: number != expired_call)
        except UnavailableError:
            failed.append(number)

    async def main() -> None:
        queue = WriteQueue()
        await asyncio.gather(*(add(queue, number) for number in range(1, 5)))

    asyncio.run(main())
    assert ("".join(values), failed) == (sent, failed_calls)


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


def test_a_constructed_lease_keeps_the_last_value_exactly() -> None:
    lease = Lease(1)
    asyncio.run(write_all(lease, *map(str, range(200)), "\0\ud83d"))
    assert lease.read_checkpoint() == "\0\ud83d"
