"""Spreads eight shards over the running copies of this program, and polls each tenant in the copy
that owns its shard. See docs/guides/shards.md.
"""
import asyncio
import signal

from election_agent import AsyncShards, Lease, shard_of


async def poll(shard: int, lease: Lease) -> None:
    tenants = [tenant for tenant in ("acme", "initech") if shard_of(tenant, 8) == shard]
    while lease.is_valid():
        for tenant in tenants:
            print("polling", tenant, "in shard", shard, flush=True)
        await asyncio.sleep(1)


if __name__ == "__main__":
    shards = AsyncShards("tenants", 8)
    shards.close_on(signal.SIGTERM, signal.SIGINT)
    asyncio.run(shards.run(poll))
