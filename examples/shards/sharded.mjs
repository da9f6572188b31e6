// Spreads eight shards over the running copies of this program, and polls each tenant in the copy
// that owns its shard. See docs/guides/shards.md.
import { setTimeout as sleep } from 'node:timers/promises'
import { shardOf, Shards } from 'election-agent-client'

const shards = new Shards('tenants', 8)
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => shards.close())

shards.supervise(async (shard, { isValid, signal }) => {
  const tenants = ['acme', 'initech'].filter((tenant) => shardOf(tenant, 8) === shard)
  while (isValid()) {
    for (const tenant of tenants) console.log(`polling ${tenant} in shard ${shard}`)
    await sleep(1000, null, { signal })
  }
})
