// Calls the schedule and the decisions of the TypeScript library. job_programs.py has the protocol.
import { createInterface } from 'node:readline'

import { ElectionError } from 'election-agent-client'
import { Plan } from './node_modules/election-agent-client/dist/job-plan.js'
import { formatRecord, parseRecord } from './node_modules/election-agent-client/dist/job-record.js'
import { Schedule } from './node_modules/election-agent-client/dist/schedule.js'

let plan, running

const commands = {
  times(seconds, text) {
    const schedule = new Schedule(text)
    return [schedule.latest(Number(seconds)), schedule.next(Number(seconds))]
  },
  add(now, text, zone, host, attempts) {
    plan = new Plan(new Schedule(text, zone || undefined), host, Number(attempts), Number(now))
    return ['added', plan.schedule.text]
  },
  decide(now, text) {
    const { action, until, record } = plan.decide(text ? parseRecord(text) : undefined, Number(now))
    if (action === 'run') running = record
    return [action, until ?? formatRecord(record)]
  },
  finish: (now, result, duration, candidate) => ['finished', formatRecord(plan.finish(running, result, Number(duration), candidate, Number(now)))],
  pause: (now) => ['pause', plan.pause(Number(now))],
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...words] = line.split('\t')
  try {
    console.log(commands[name](...words).join('\t'))
  } catch (error) {
    if (!(error instanceof ElectionError)) throw error
    console.log(`error\t${error.message}`)
  }
}
