import assert from 'node:assert/strict'
import threads from 'node:worker_threads'

import { resolveOptions } from '../dist/options.js'
import { startBackup } from '../dist/renewal-thread.js'
import { test } from './support.mjs'

/** Returns the environment of the renewal thread in a process with these properties. */
function threadEnvironment(properties) {
  const config = resolveOptions('report', { endpoints: 'agent.invalid' })
  const [{ execArgv, env }, { Worker }] = [process, threads]
  let environment
  threads.Worker = class extends Worker {
    constructor(_source, options) {
      super('', { eval: true, execArgv: [], env: {} })
      environment = options.env
    }
  }
  Object.assign(process, properties)
  try {
    startBackup(config, {}, {}).stop()
  } finally {
    Object.assign(process, { execArgv, env })
    threads.Worker = Worker
  }
  return environment
}

for (const [title, execArgv, env, expected] of [
  ['an argument', ['--no-warnings', '--use-system-ca'], {}, '1'],
  ['NODE_OPTIONS', [], { NODE_OPTIONS: '--no-warnings --use-system-ca' }, '1'],
  ['NODE_USE_SYSTEM_CA', [], { NODE_USE_SYSTEM_CA: '1' }, '1'],
  ['the negated option', [], { NODE_OPTIONS: '--no-use-system-ca' }, undefined],
  ['no option', [], {}, undefined],
]) {
  test(`with ${title}, the thread ${expected ? 'trusts' : 'ignores'} the system's CAs`, () => {
    assert.equal(threadEnvironment({ execArgv, env }).NODE_USE_SYSTEM_CA, expected)
  })
}
