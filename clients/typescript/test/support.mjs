import assert from 'node:assert/strict'
import { test as base } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'

const TIMEOUT_MS = 60_000
let kinds = 0

export async function waitFor(condition) {
  const deadline = performance.now() + TIMEOUT_MS / 2
  while (!(await condition())) {
    assert.ok(performance.now() < deadline, `timed out waiting for ${condition}`)
    await sleep(10)
  }
}

/** Defines a test on local://, with a kind and a log of its own. */
export function test(title, body) {
  base(title, { timeout: TIMEOUT_MS }, (t) => {
    const lines = []
    const log = (line) => void (line.startsWith('using local://') || lines.push(line))
    const logger = { info: log, warn: log, error: log }
    const options = { endpoints: 'local://', kind: `test-${++kinds}`, logger }
    const logged = (text) => lines.filter((line) => line.includes(text))
    /** Closes an instance after the test, so that a failure does not keep the process alive. */
    const own = (instance) => {
      t.after(() => instance.close({ timeoutMs: 0 }))
      return instance
    }
    return body({ t, options, lines, logged, own })
  })
}
