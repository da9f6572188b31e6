// The requests that change a leader. They follow src/electctl/elect.c.
import { election as readElection, electionPath, json, Refused } from './api.js';
import { isMarker, pauseHost } from './dom.js';

const PLACEHOLDER = 'electctl/step-down';
const PLACEHOLDER_TERM_MS = 10000;
const INVALID_TOKEN = `${2 ** 53}`;

/**
 * @typedef {{kind: string, name: string}} Election
 * @typedef {Election & {term: number, hasDefaultDrain: boolean}} Target
 * @typedef {{leader: string, token: string, expires_in?: number}} Lease
 * @typedef {{mayChange: boolean, mayStepDown: boolean, dependsOnLeader: boolean, denied: Refused | null}} Permissions
 * @typedef {{text: string, warning?: string}} Result
 * @typedef {{leader: string, term: number, drain: number, from?: string, token?: string}} Handover
 */

/** @type {(election: Election, method: string, body?: object, wait?: number) => Promise<any>} */
const send = ({ kind, name }, method, body, wait) => json(method, electionPath(kind, name), body, wait);

/** @type {(error: Refused) => Lease} */
function allowNoLeader(error) {
  if (error.code !== 'NOT_FOUND') throw error;
  return { leader: '', token: '' };
}

/**
 * Returns the error with which the agent would reject a change in the name of `leader`, or null. The agent checks the port and
 * the role before it validates a request, so an invalid request reveals both and changes nothing.
 * @type {(election: Election, leader: string) => Promise<Refused | null>}
 */
async function denial(election, leader) {
  const error = await send(election, 'DELETE', { leader, token: INVALID_TOKEN }).catch((/** @type {Refused} */ failure) => failure);
  if (error.status === 403 || error.status === 405) return error;
  if (error.status === 400) return null;
  throw error;
}

/**
 * Returns what the caller may do while `leader` leads. With auth.bind_candidate, that depends on the leader's name.
 * @type {(election: Election, leader: string) => Promise<Permissions>}
 */
export async function readPermissions(election, leader) {
  const denied = await denial(election, '');
  if (!denied?.message.includes('auth.bind_candidate')) return { mayChange: !denied, mayStepDown: !denied, dependsOnLeader: false, denied };
  const mayChange = !!leader && !await denial(election, leader);
  return { mayChange, mayStepDown: mayChange && !await denial(election, PLACEHOLDER), dependsOnLeader: true, denied };
}

/**
 * A handover also succeeds if the leader's lease expires, which only the history shows. See src/electctl/drain_result.c.
 * @type {(election: Election, before: Lease, after: {token: string}) => Promise<string>}
 */
async function drainWarning({ kind, name }, before, after) {
  try {
    const { events } = await readElection(kind, name);
    const expired = events.find((/** @type {Lease & {action: string}} */ { action, leader, token }) => action === 'expired'
      && Number(token) >= Number(before.token) && Number(token) < Number(after.token) && !pauseHost(leader) && !isMarker(leader));
    return expired ? `the lease of ${expired.leader} expired before it stopped, so its work may still be running.` : '';
  } catch {
    return `the history is unavailable, so the work of ${before.leader} may still be running.`;
  }
}

/** @type {(leader: string) => string} */
const overlapWarning = (leader) => `${leader} was not asked to stop, so its work may still be running.`;

/**
 * Sends a handover. The default drain is shortened if lease.max_term excludes it.
 * @type {(election: Target, body: Handover, wait: number) => Promise<{token: string}>}
 */
function sendHandover(election, body, wait) {
  return send(election, 'PUT', body, wait).catch((/** @type {Refused} */ error) => {
    const limit = error.status === 400 && election.hasDefaultDrain && /^drain: must be between 0 and (\d+) /.exec(error.message);
    if (!limit) throw error;
    return send(election, 'PUT', { ...body, drain: Number(limit[1]) }, wait);
  });
}

/**
 * Sends a handover, and returns a warning if the work of the previous leader may still be running.
 * @type {(election: Target, before: Lease, body: Handover) => Promise<string>}
 */
async function transfer(election, before, body) {
  // The drain begins at the leader's next renewal, and can last until its lease expires.
  const wait = body.drain && body.drain + Math.max(election.term, Number(before.expires_in) || 0);
  const after = await sendHandover(election, body, wait).catch((/** @type {Refused} */ error) => {
    // The agent completes a handover even if the connection is lost or a proxy times out.
    throw Object.assign(error, { mayComplete: !(error instanceof Refused && (error.code || error.status < 500)) });
  });
  if (!before.leader || before.leader === body.leader) return '';
  return body.drain ? drainWarning(election, before, after) : overlapWarning(before.leader);
}

/** @type {(election: Target, body: Handover) => Promise<Result>} */
export async function handOver(election, body) {
  const before = await send(election, 'GET').catch(allowNoLeader);
  return { text: `Handed over to ${body.leader}.`, warning: await transfer(election, before, body) };
}

/**
 * Resigns as the placeholder after a handover that got no response, and may have completed.
 * @type {(election: Election, from: string, error: Error) => Promise<Result>}
 */
async function recoverStepDown(election, from, error) {
  try {
    await send(election, 'DELETE', { leader: PLACEHOLDER });
  } catch {
    throw Object.assign(error, { advice: `If ${PLACEHOLDER} becomes the leader, use "Force resign" so that a candidate can take over.` });
  }
  return {
    text: `${from} has stepped down, and ${PLACEHOLDER} has resigned.`,
    warning: `the handover got no response (${error.message}), so the work of ${from} may still be running.`,
  };
}

/**
 * Hands the lease to a placeholder, which then resigns. The agents leave the vacancy to another replica.
 * @type {(election: Target, from: string, drain: number) => Promise<Result>}
 */
async function passThroughPlaceholder(election, from, drain) {
  const before = await send(election, 'GET');
  // The leader must not stop unless the placeholder may resign. No lease has the token 1.
  await send(election, 'DELETE', { leader: PLACEHOLDER, token: '1' }).catch((/** @type {Refused} */ error) => {
    if (error.status === 403) throw error;
  });
  const transferFor = (/** @type {number} */ term) => transfer(election, before, { leader: PLACEHOLDER, from, term, drain });
  let warning;
  try {
    warning = await transferFor(PLACEHOLDER_TERM_MS).catch((/** @type {Refused} */ error) => {
      // lease.min_term or lease.max_term can exclude the placeholder's term.
      if (error.status !== 400 || !error.message.startsWith('term:') || !election.term) throw error;
      return transferFor(election.term);
    });
  } catch (error) {
    if (!error.mayComplete) throw error;
    return recoverStepDown(election, from, error);
  }
  try {
    await send(election, 'DELETE', { leader: PLACEHOLDER }).catch(allowNoLeader);
    return { text: `${from} has stepped down.`, warning };
  } catch (error) {
    return { text: `${from} has stepped down, but no candidate can lead until the lease of ${PLACEHOLDER} expires: ${error.message}.`, warning };
  }
}

/**
 * The browser asks before it leaves the page, because the placeholder would then keep the lease until it expired.
 * @type {typeof passThroughPlaceholder}
 */
export function stepDown(election, from, drain) {
  const guard = (/** @type {Event} */ event) => event.preventDefault();
  addEventListener('beforeunload', guard);
  return passThroughPlaceholder(election, from, drain).finally(() => removeEventListener('beforeunload', guard));
}

/** @type {(election: Election, lease: Lease) => Promise<Result>} */
export async function resign(election, { leader, token }) {
  await send(election, 'DELETE', { leader, token });
  return { text: `${leader} is no longer the leader.`, warning: overlapWarning(leader) };
}
