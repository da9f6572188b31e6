// Prints scheduled times from the TypeScript library. job_programs.py has the protocol.
import { createInterface } from 'node:readline'

import { ElectionError } from 'election-agent-client'
import { Schedule } from './node_modules/election-agent-client/dist/schedule.js'

for await (const line of createInterface({ input: process.stdin })) {
  const [, seconds, text] = line.split('\t')
  try {
    const schedule = new Schedule(text)
    console.log(`${schedule.latest(Number(seconds))}\t${schedule.next(Number(seconds))}`)
  } catch (error) {
    if (!(error instanceof ElectionError)) throw error
    console.log(`error\t${error.message}`)
  }
}
