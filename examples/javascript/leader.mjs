#!/usr/bin/env node
// Work on one process at a time. Usage: leader.mjs NAME ELECTION ENDPOINT...
//
// Install the package first, as described in docs/clients/typescript.md.
// For a secured agent, set ELECTION_BEARER and ELECTION_TLS_CA.
import { setTimeout as sleep } from 'node:timers/promises'
import { Election } from 'election-agent-client'

const [name, electionName, ...endpoints] = process.argv.slice(2)
if (endpoints.length === 0) {
  console.error('usage: leader.mjs NAME ELECTION ENDPOINT...')
  process.exit(2)
}
const election = new Election(electionName, { name, endpoints, logger: console })
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => election.close())

await election.run(async ({ isValid, signal, fencingToken }) => {
  while (isValid()) {
    console.log(`working, with token ${fencingToken}`)
    await sleep(200, null, { signal })
  }
})
