// A member of a shard group. tests/integration/harness/shard_workers.py describes its commands and
// events.
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { AuthError, ConfigError, Shards } from 'election-agent-client'

const orders = new Map()
let options
let shards

const now = () => Number(process.hrtime.bigint()) / 1e9
const emit = (event, fields) => console.log(JSON.stringify({ event, at: now(), ...fields }))

function describe(error) {
  const other = error instanceof AuthError ? 'auth' : 'other'
  return { error: error instanceof ConfigError ? 'config' : other, message: error.message }
}

async function work(shard, lease) {
  const { fencingToken: token, signal } = lease
  try {
    for (;;) {
      const order = orders.get(shard)
      if (order === 'fail' || order === 'return') orders.delete(shard)
      if (order === 'fail') throw new Error('work failed on purpose')
      if (order === 'return') return shard
      const at = now()
      const valid = lease.isValid()
      emit('working', { at, shard, token, valid, remaining: lease.remaining() / 1000 })
      if (!valid && order !== 'hang') return shard
      await sleep(Number(options.tick), null, valid ? { signal } : {}).catch(() => undefined)
    }
  } finally {
    emit('stopped', { shard, token, reason: signal.reason?.reason ?? '' })
  }
}

function start(words) {
  options = Object.fromEntries(words.map((word) => word.split('=')))
  shards = new Shards(options.group, Number(options.count), {
    endpoints: options.endpoints,
    name: options.name,
    metadata: options.metadata,
    exactName: 'exact_name' in options,
    termMs: Number(options.term),
    failBackDelayMs: options.fail_back_delay && Number(options.fail_back_delay),
  })
  if (options.mode === 'run') {
    const finished = shards.run(work).then((result) => ({ result: result ?? null }), describe)
    finished.then((fields) => emit('finished', fields))
  } else {
    shards.supervise(work, (shard) => emit('on_stop', { shard }))
  }
}

async function execute(command, ...words) {
  switch (command) {
    case 'start':
      return start(words)
    case 'close':
      return await shards.close()
    case 'supervise':
      return shards.supervise()
    case 'failures':
      return { count: shards.status().consecutiveFailures }
    case 'state': {
      const { running, leading, lastContact, lastError } = shards.status()
      const history = { contact: Boolean(lastContact), last_error: lastError?.message ?? '' }
      return { held: shards.held(), running, leading, ...history }
    }
    case 'threads': {
      const kinds = ['Timeout', 'TCPSocketWrap']
      return { threads: process.getActiveResourcesInfo().filter((r) => kinds.includes(r)).length }
    }
    case 'owner': {
      const owner = await shards.owner(Number(words[0]))
      return owner && { name: owner.name, token: owner.fencingToken, metadata: owner.metadata }
    }
    default:
      orders.set(Number(words[0]), command)
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  emit('reply', await execute(...line.split(' ')).catch(describe))
}
process.exit()
