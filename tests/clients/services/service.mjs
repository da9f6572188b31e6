// A web service with a scheduler and shards. tests/integration/harness/replicas.py describes its
// settings and output.
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { Election, Shards } from 'election-agent-client'

async function work(name, lease) {
  for (;;) {
    const at = process.hrtime.bigint()
    if (!lease.isValid()) return
    console.log(`work ${name} ${lease.fencingToken} ${process.pid} ${at}`)
    await sleep(100, null, { signal: lease.signal })
  }
}

const options = { termMs: Number(process.env.TERM_MS) }
const election = new Election('scheduler', options)
const shards = new Shards('tenants', 3, { ...options, failBackDelayMs: 600_000 })
election.supervise((lease) => work('scheduler', lease))
shards.supervise(work)

const server = createServer(async (request, response) => {
  const leader = await election.leader().catch(() => null)
  response.end(String(leader?.fencingToken ?? 0))
})
server.listen(Number(process.env.PORT), '127.0.0.1')

process.once('SIGTERM', async () => {
  await election.close()
  await shards.close()
  server.close()
})
