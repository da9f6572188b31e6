import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import { json } from 'node:stream/consumers'

import { Election, Jobs, Shards } from 'election-agent-client'
import { test } from './support.mjs'

for (const [priority, expected] of [
  [5, 5],
  ['5', 5],
  ['0', 0],
  ['200000', 200000],
]) {
  test(`the priority ${JSON.stringify(priority)} is renewed as ${expected}`, async (context) => {
    const bodies = {}
    const server = http.createServer(async (request, response) => {
      bodies[request.method] = await json(request)
      const leader = bodies.POST.candidate
      response.end(JSON.stringify({ elected: true, leader, token: '1', expires_in: 600_000 }))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    context.t.after(() => {
      server.close()
      server.closeAllConnections()
    })
    const endpoints = `http://127.0.0.1:${server.address().port}`
    const options = { ...context.options, endpoints, termMs: 600_000, priority }
    await context.own(new Election('job', options)).run(() => {})
    assert.equal(bodies.PATCH.priority, expected)
  })
}

test('the other numeric options reject a string', ({ options }) => {
  const durations = ['termMs', 'graceMs', 'failBackDelayMs', 'minTenureMs', 'lockDelayMs']
  for (const [names, create] of [
    [durations, (option) => new Election('job', { ...options, ...option })],
    [['count'], ({ count }) => new Shards('group', count, options)],
    [['termMs', 'maxRuns'], (option) => new Jobs({ ...options, ...option })],
    [['attempts', 'timeoutMs'], (option) => new Jobs(options).add('a', '@daily', () => {}, option)],
  ]) {
    for (const name of names) {
      assert.throws(() => create({ [name]: '200' }), new RegExp(`ConfigError: ${name}: .* '200'`))
    }
  }
})
