import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

import { NotLeaderError, UnavailableError } from '../dist/errors.js'
import { decode } from '../dist/reply.js'

const file = new URL('../../testdata/responses.json', import.meta.url)

for (const { method, status, body, result } of JSON.parse(readFileSync(file, 'utf8')).cases) {
  test(`${method} with status ${status} and body ${JSON.stringify(body)}: ${result}`, () => {
    const call = () => decode('', method, { status, text: body }, '')
    if (result === 'reply') assert.ok(call())
    else assert.throws(call, result === 'ended' ? NotLeaderError : UnavailableError)
  })
}
