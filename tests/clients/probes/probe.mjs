// Reports the real clocks, timer and jitter of the TypeScript library. test_client_clocks.py describes the protocol.
import os from 'node:os'
import { createInterface } from 'node:readline'
import { between, sleep, startStopwatch } from './node_modules/election-agent-client/dist/timing.js'

/** A stopwatch reports the larger of two elapsed times. An infinite start hides that clock, and 0 reveals the other's reading. */
function startedAt(monotonic, boot) {
  const { uptime } = os
  performance.now = () => monotonic
  os.uptime = () => boot
  const stopwatch = startStopwatch()
  delete performance.now
  os.uptime = uptime
  return stopwatch
}

const clocks = [startedAt(0, Infinity), startedAt(Infinity, 0)]
const commands = {
  clocks: () => clocks.map((read) => read()),
  sleep: async () => [Number(await sleep(120, new AbortController().signal))],
  jitter: () => Array.from({ length: 200 }, () => between(100, 200)),
}
for await (const command of createInterface(process.stdin)) console.log((await commands[command]()).join(' '))
