// A service whose work writes to PostgreSQL. tests/integration/harness/writers.py describes it.
import { setTimeout as sleep } from 'node:timers/promises'
import { Election, Shards } from 'election-agent-client'
import pg from 'pg'

async function work(name, lease) {
  const database = new pg.Client(process.env.DATABASE)
  database.on('error', () => {}) // the next query fails
  await database.connect()
  try {
    let step = Number((await lease.readCheckpoint()) ?? 0)
    for (let isLast = false; !isLast; ) {
      await sleep(100)
      isLast = !lease.isValid()
      if (isLast) await sleep(500)
      step++
      const row = [name, lease.fencingToken, process.env.REPLICA, step]
      await database.query('INSERT INTO work VALUES ($1, $2, $3, $4)', row)
      await lease.writeCheckpoint(String(step))
    }
  } finally {
    await database.end()
  }
}

const options = { termMs: Number(process.env.TERM_MS) }
const election = new Election('scheduler', options)
const shards = new Shards('tenants', 3, { ...options, failBackDelayMs: 600_000 })
process.on('SIGTERM', async () => {
  await election.close()
  await shards.close()
})
election.supervise((lease) => work('scheduler', lease))
shards.supervise(work)
console.log('started')
