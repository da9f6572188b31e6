// Calls the schedule and the decisions of the TypeScript library. job_programs.py has the protocol.
import os from 'node:os'
import { createInterface } from 'node:readline'

import { ElectionError } from 'election-agent-client'
import { WorkFailures } from './node_modules/election-agent-client/dist/failures.js'
import { Plan } from './node_modules/election-agent-client/dist/job-plan.js'
import { formatRecord, parseRecord } from './node_modules/election-agent-client/dist/job-record.js'
import { Schedule } from './node_modules/election-agent-client/dist/schedule.js'

let plan, running, work, clock
Object.defineProperty(performance, 'now', { value: () => clock }) // read-only in Node.js 18
os.uptime = () => clock / 1000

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
  supervise(now, term, kind) {
    work = new WorkFailures(Number(term), kind === 'shards')
    return ['ok']
  },
  began(now, election) {
    work.began(election)
    return ['ok']
  },
  failed: (now, election) => [work.ended(election, true)],
  returned: (now, election) => [work.ended(election, false)],
  failures: () => [work.count(), work.yields() ? 'yields' : 'preempts'],
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...words] = line.split('\t')
  clock = Number(words[0])
  try {
    console.log(commands[name](...words).join('\t'))
  } catch (error) {
    if (!(error instanceof ElectionError)) throw error
    console.log(`error\t${error.message}`)
  }
}
