#!/usr/bin/env node
// Prints the current leader and every change until Ctrl-C or SIGTERM.
//
// ELECTOR_SSE_URL is the sidecar (default: http://localhost:6060/sse). POD_NAME defaults to the host name.
import { hostname } from 'node:os'

const url = process.env.ELECTOR_SSE_URL ?? 'http://localhost:6060/sse'
const me = process.env.POD_NAME || hostname()
const SILENCE_MS = 40_000 // the elector sends a keepalive every 15 s
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

// Yields the lines of one subscription. Returns or throws when the connection is lost.
async function* lines() {
  const hangUp = new AbortController()
  let silence = setTimeout(() => hangUp.abort(), SILENCE_MS)
  try {
    const response = await fetch(url, { signal: hangUp.signal })
    if (!response.ok) throw new Error(`${url}: ${response.status}`)
    let rest = ''
    for await (const piece of response.body.pipeThrough(new TextDecoderStream())) {
      clearTimeout(silence)
      silence = setTimeout(() => hangUp.abort(), SILENCE_MS)
      const whole = (rest + piece).split('\n')
      rest = whole.pop()
      yield* whole
    }
  } finally {
    clearTimeout(silence)
    hangUp.abort()
  }
}

// Yields the leader's name, '' if there is no leader, or null if the elector is unreachable.
async function* leaders() {
  for (;;) {
    try {
      for await (const line of lines()) {
        if (line.startsWith('data:')) yield JSON.parse(line.slice(5)).name
      }
    } catch (error) {
      console.error(`${error.message}; retrying`)
    }
    yield null
    await sleep(1000)
  }
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(0))

let leads = false
for await (const leader of leaders()) {
  const was = leads
  leads = leader === me
  if (leads && !was) console.log(`${me} acquired leadership`) // start the work here
  else if (was && !leads) console.log('lost leadership') // stop the work here, immediately
  if (leader && !leads) console.log(`leader: ${leader}`)
}
