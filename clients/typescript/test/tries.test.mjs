import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { getEventListeners, once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

import { Election } from 'election-agent-client'
import { test } from './support.mjs'

const untilCanceled = ({ signal }) => sleep(60_000, null, { signal })

/** Starts an agent that grants every campaign, unless `intercept` returns true. */
async function startAgent(t, intercept) {
  const server = createServer((request, response) => {
    if (intercept(request, response)) return
    const grant = { elected: true, token: '1', expires_in: 600_000 }
    response.end(JSON.stringify(request.method === 'POST' ? grant : {}))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => (server.close(), server.closeAllConnections()))
  return `127.0.0.1:${server.address().port}`
}

test('one of many concurrent calls runs', async ({ options, lines, own }) => {
  const [election, { signal }] = [own(new Election('lock', options)), new AbortController()]
  const others = () => Promise.all(Array.from({ length: 20 }, () => election.tryRun(assert.fail)))
  const work = async () => assert.ok(!(await others()).includes(true))
  assert.equal(await election.tryRun(work, { signal }), true)
  assert.deepEqual([lines, getEventListeners(signal, 'abort')], [[], []])
})

test('a canceled call reports what has happened to the work', async ({ options, own }) => {
  const election = own(new Election('lock', options))
  const signal = AbortSignal.abort(new RangeError())
  await assert.rejects(election.tryRun(assert.fail, { signal }), RangeError)
  const cancel = (work) => {
    const caller = new AbortController()
    return election.tryRun((lease) => (caller.abort(), work(lease)), { signal: caller.signal })
  }
  await assert.rejects(cancel(untilCanceled), { name: 'AbortError' })
  assert.equal(await cancel((lease) => assert.ok(!lease.isValid())), true)
  const hangs = (lease) => lease.watchdog(1, () => untilCanceled(lease))
  await assert.rejects(election.tryRun(hangs), /watchdog limit/)
  await election.close()
  await assert.rejects(election.tryRun(assert.fail), /the election is closed/)
})

test('calls share a connection, and replace one that was closed', async ({ t, options, own }) => {
  const sockets = new Set()
  let closesOld = false
  const endpoints = await startAgent(t, ({ socket, method }) => {
    if (closesOld && method === 'POST' && sockets.has(socket)) return socket.destroy()
    sockets.add(socket)
  })
  process.env.ELECTION_PRIVATE_ENDPOINT = `http://${endpoints}` // which gets no copies
  const election = own(new Election('lock', { ...options, endpoints, termMs: 600_000 }))
  for (let calls = 0; calls < 3; calls++) assert.equal(await election.tryRun(() => {}), true)
  assert.equal(sockets.size, 1)
  closesOld = true
  assert.equal(await election.tryRun(() => {}), true)
})

test('a failed resignation does not keep the process alive', async ({ t }) => {
  const fails = ({ method }, response) => method === 'DELETE' && response.writeHead(503).end()
  const options = { endpoints: await startAgent(t, fails), termMs: 600_000 }
  const code = `new (require('election-agent-client').Election)('lock', ${JSON.stringify(options)})
    .tryRun(() => {}).then((ran) => process.stdout.write(String(ran)))`
  const child = { cwd: new URL('..', import.meta.url), timeout: 50_000 }
  assert.equal((await promisify(execFile)(process.execPath, ['-e', code], child)).stdout, 'true')
})
