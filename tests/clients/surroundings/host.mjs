// A service whose resolver and runtime can fail. test_client_surroundings.py describes the protocol.
import { once } from 'node:events'
import { writeSync } from 'node:fs'
import { createRequire } from 'node:module'
import { createInterface } from 'node:readline'
import threads from 'node:worker_threads'
import { Election, Jobs, Shards } from 'election-agent-client'

const [api, term, hosts] = process.argv.slice(2)
const emit = (line) => writeSync(1, `${line}\n`)
const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
let fault

function resolveFrom(require, file) {
  require('node:dns').lookup = (_host, _options, done) =>
    require('node:fs').readFile(file, 'utf8', (error, text) =>
      done(error && Object.assign(error, { code: 'ENOTFOUND' }), text?.split(' ')[0].split(',').map((address) => ({ address, family: 4 }))))
  const { prototype } = require('node:net').Socket
  const [{ connect }, thread] = [prototype, require('node:worker_threads').isMainThread ? 'main' : 'renewal']
  prototype.connect = function (...args) {
    const began = performance.now()
    this.once('connect', () => require('node:fs').writeSync(1, `${thread} thread connected after ${performance.now() - began}\n`))
    return connect.apply(this, args)
  }
}

resolveFrom(createRequire(import.meta.url), hosts)
threads.Worker = class extends threads.Worker {
  constructor(source, options) {
    if (fault === 'no_threads') throw new Error('EAGAIN')
    super(`(${resolveFrom})(require, ${JSON.stringify(hosts)});${source}`, options)
  }
}

async function work({ signal }) {
  signal.addEventListener('abort', () => emit(`reason ${signal.reason}\ncanceled`))
  emit('started')
  await once(signal, 'abort')
  throw new Error('cleanup failed')
}

const log = (line) => (fault === 'block_log' ? block() : emit(line))
const options = { termMs: Number(term), logger: { info: log, warn: log, error: log } }
if (api === 'election') {
  new Election('job', options).supervise(work, () => emit('on_stop'))
} else if (api === 'shards') {
  new Shards('job', 1, options).supervise((_, lease) => work(lease), () => emit('on_stop'))
} else {
  const jobs = new Jobs(options)
  jobs.add('job', '@every 1s', work)
  jobs.supervise()
}
for await (fault of createInterface({ input: process.stdin })) {
  emit('ok')
  if (fault === 'block_loop') block()
}
