// The display of one job, in the table and in the details.
import { clock, h, pauseHost, span } from './dom.js';

const FAILURES = { failed: 'Failed', timeout: 'Timed out', aborted: 'Aborted', lost: 'Lost without a result' };
const RESULTS = { s: 'succeeded', r: 'succeeded after a retry', f: 'failed' };
const CURRENT_MS = 8e3; // The jobs are listed every 5 s.

const time = (text) => Date.parse(text) || 0;
const distance = (at, now) => span(Math.max(1e3, Math.abs(at - now)));
const relative = (at, now) => (at > now ? `in ${distance(at, now)}` : `${distance(at, now)} ago`);
const where = ({ host }) => (host ? ` on ${host}` : '');
const quiet = (text) => h('span', { className: 'quiet' }, text);
const withNote = (content, note) => h('div', {}, content, note ? h('div', { className: 'note' }, note) : '');
const hasRun = (job) => Boolean(job.last_attempt?.result || job.last_success?.at);

/**
 * Returns the age of a listing, such as "20 s ago", or '' if it is as recent as usual.
 * @param {number} listedAt A time of performance.now(), or 0 if there has been no listing.
 */
export const listingAge = (listedAt) => (listedAt && performance.now() - listedAt > CURRENT_MS ? relative(listedAt, performance.now()) : '');

export const isTroubled = ({ state }) => state === 'failed' || state === 'overdue';

function state(job, now) {
  if (job.state === 'ok' && !hasRun(job)) return h('span', { className: 'state never' }, 'never run');
  let note = '';
  if (job.last_attempt?.result === 'running') note = `started ${relative(Math.min(now, time(job.last_attempt.at)), now)}${where(job.last_attempt)}`;
  else if (pauseHost(job.leader)) note = `from ${pauseHost(job.leader)}`;
  else if (job.state === 'paused') note = `until ${clock(time(job.paused_until))}`;
  else if (job.state === 'overdue') note = `by ${distance(time(job.due_at), now)}`;
  if (job.attempts_exhausted && job.state !== 'paused') note = [note, 'no attempts left'].filter(Boolean).join(', ');
  return withNote(h('span', { className: `state ${job.state}` }, job.state), note);
}

function nextRun(job, now) {
  if (job.requested_at) return job.paused_until ? 'After the pause' : 'Requested';
  const dateTime = job.retry_at || job.next_at;
  const at = time(dateTime);
  if (!at) return quiet('Unknown');
  return h('time', { dateTime, title: clock(at) }, job.retry_at ? 'retry ' : '', at > now ? '' : 'due ', relative(at, now));
}

function lastSuccess({ last_success: success }, now) {
  return time(success?.at) ? withNote(relative(time(success.at), now), where(success)) : quiet('Never');
}

const failureOf = (job) => [job.last_failure, job.last_attempt].find((attempt) => FAILURES[attempt?.result]);
const reason = ({ result, error, status }) => (result === 'failed' ? error || `Failed with status ${status}`
  : [FAILURES[result], error].filter(Boolean).join(': '));

// The time is absolute, because it is used to search the host's log.
function lastFailure(job) {
  const failure = failureOf(job);
  if (!failure) return quiet('None recorded');
  return withNote(h('span', { className: isTroubled(job) ? 'bad' : '' }, reason(failure)), `${clock(time(failure.at))}${where(failure)}`);
}

function lastAttempt({ last_attempt: attempt }) {
  if (!attempt?.result) return quiet('None recorded');
  const took = Number(attempt.duration) ? ` after ${span(Number(attempt.duration))}` : '';
  const number = attempt.attempts > 1 ? ` (attempt ${attempt.attempts})` : '';
  return withNote(`${attempt.result}${took}${number}`, `${clock(time(attempt.at))}${where(attempt)}`);
}

function results(job) {
  const letters = [...job.history ?? ''].filter((letter) => RESULTS[letter]);
  if (!letters.length) return quiet('None recorded');
  const streaks = letters.join('').match(/(.)\1*/g).map((streak) => `${streak.length} ${RESULTS[streak[0]]}`);
  return h('span', { className: 'results', role: 'img', 'aria-label': `Oldest first: ${streaks.join(', ')}` },
    ...letters.map((letter) => h('i', { className: `result ${letter}`, title: RESULTS[letter] })));
}

// The texts of a row that a search matches, apart from the name.
export function jobTexts(job, now) {
  const failure = failureOf(job);
  return [state(job, now).textContent, job.schedule, job.last_success?.host, failure && reason(failure), failure?.host];
}

// The columns of the table, as [title, content].
export const jobColumns = (job, now) => [
  ['State', state(job, now)],
  ['Next run', withNote(nextRun(job, now), job.schedule && h('div', { className: 'schedule' }, job.schedule))],
  ['Last success', lastSuccess(job, now)],
  ['Last failure', lastFailure(job)],
  ['Last 30 results', results(job)],
];

export const jobDetails = (job, now) => [
  ...jobColumns(job, now),
  ['Last attempt', lastAttempt(job)],
  ['Success due', time(job.due_at) ? relative(time(job.due_at), now) : quiet('Unknown')],
];
