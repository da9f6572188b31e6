import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'

import { Client } from '../dist/client.js'
import { resolveOptions } from '../dist/options.js'
import { test } from './support.mjs'

const respond = (response) => response.end('{"elected":false,"leader":"a"}')
const disconnect = (response) => response.destroy()
const truncate = (response) => response.write('{', () => response.socket.end())

/** Returns a function that calls a server. The server removes one step for each request. */
async function connect(t, steps, mayBlock = true) {
  const server = http.createServer((_request, response) => steps.shift()(response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoints = `http://127.0.0.1:${server.address().port}`
  const client = new Client({ ...resolveOptions('report', { endpoints }), mayBlock }, 'lease')
  t.after(() => {
    client.close()
    server.close()
    server.closeAllConnections()
  })
  return (request) => client.call({ method: 'GET', timeoutMs: 600_000, ...request })
}

// While another job works in slices, each iteration lasts for a whole slice.
test("a job's request starts without waiting for the event loop", async ({ t }) => {
  const call = await connect(t, [respond])
  const request = t.mock.method(http, 'request')
  const reply = call()
  const started = request.mock.callCount()
  await reply
  assert.equal(started, 1)
})

test('the path stays the same if an interceptor writes it into the URL', async ({ t }) => {
  const paths = []
  const step = (response) => {
    paths.push(response.req.url)
    respond(response)
  }
  const call = await connect(t, [step, step])
  const { request } = http
  t.mock.method(http, 'request', (url, options) => {
    if (url instanceof URL) url.pathname = options.path // as nock and msw do
    return request(url, options)
  })
  await call()
  await call()
  assert.deepEqual(paths, ['/election/default/report', '/election/default/report'])
})

const campaign = (exclusive) => ({ method: 'POST', body: { exclusive } })

for (const [title, exclusive, mayBlock, connections] of [
  ["a job's exclusive campaign opens a connection", true, true, 2],
  ["a job's other campaigns reuse a connection", false, true, 1],
  ["an election's exclusive campaign reuses a connection", true, false, 1],
]) {
  test(title, async ({ t }) => {
    const sockets = new Set()
    const step = (response) => {
      sockets.add(response.socket)
      respond(response)
    }
    const call = await connect(t, [step, step], mayBlock)
    await call()
    await call(campaign(exclusive))
    assert.equal(sockets.size, connections)
  })
}

for (const [title, repeats, { reused = true, fault = disconnect, mayBlock, request }] of [
  ["a job's read", true, {}],
  ['a campaign under a unique name', true, { request: campaign(false) }],
  ['an exclusive campaign', false, { request: campaign(true) }],
  ["an election's read", false, { mayBlock: false }],
  ['the first request', false, { reused: false }],
  ['a request with a partial response', false, { fault: truncate }],
]) {
  test(`if its connection closes, ${title} ${repeats ? 'is repeated once' : 'fails'}`, async ({
    t,
  }) => {
    const steps = [...(reused ? [respond] : []), fault, disconnect, disconnect]
    const call = await connect(t, steps, mayBlock)
    if (reused) await call()
    await assert.rejects(call(request), { name: 'UnavailableError' })
    assert.equal(steps.length, repeats ? 1 : 2)
  })
}

test('a cancellation does not wait for a batch', async ({ t }) => {
  const stop = new AbortController()
  const call = await connect(t, [() => stop.abort()])
  const reply = call({ method: 'PATCH', batchWaitMs: 600_000, signal: stop.signal })
  await assert.rejects(reply, /canceled/)
})

test("a call's copies and timeout begin after its batch wait", async ({ t }) => {
  const steps = [(response) => setTimeout(respond, 300, response), disconnect]
  const call = await connect(t, steps, false)
  await call({ timeoutMs: 1, batchWaitMs: 600_000 })
  assert.equal(steps.length, 1)
})
