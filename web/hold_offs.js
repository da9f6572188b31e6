// Finds the leases that only a hold-off keeps. No event reports them, and a snapshot lists their holders as leaders.
import { json, listAll } from './api.js';
import { isHeldOff } from './groups.js';
import { sum } from './rates.js';

const KINDS_PER_CHECK = 10; // Many kinds must not use up the caller's rate limit.
const SUSPECTED_MS = 120e3;

/**
 * @typedef {import('./groups.js').Election & {blocked?: string, blockedUntil?: number, term?: number, isDoubted?: boolean}} Election
 * @typedef {{election: string, token: string, blocked?: string}} Leader
 */

/** @type {(elections: Election[], leaders: Leader[]) => void} */
function mark(elections, leaders) {
  const tokens = new Map(leaders.filter(({ blocked }) => blocked).map(({ election, token }) => [election, token]));
  for (const election of elections) election.heldOffToken = tokens.get(election.name);
}

/** @param {import('./groups.js').Group} group */
export async function readGroupHoldOffs({ kind, name, shards }) {
  const query = new URLSearchParams({ prefix: `${name}.`, page_size: '1000' });
  mark(shards, (await json('GET', `elections/${encodeURIComponent(kind)}?${query}`)).leaders);
}

export class HoldOffs {
  isSuspected = false; // The store may have lost leases. An agent's metrics report that only after it has blocked a request.
  suspectedUntil = 0;
  isListed = true; // False on a store whose leases expire as usual in a hold-off.
  epoch = '';
  isChecking = false;
  /** @type {Set<string>} */
  deniedKinds = new Set();
  /** @type {Set<string>} */
  kinds = new Set(); // In the order in which they are due.

  /** @param {{all: Map<string, Election>, isHoldingOff: boolean, now: () => number}} elections */
  constructor(elections) {
    this.elections = elections;
  }

  /** @param {Map<string, import('./rates.js').Sample[]>} metrics */
  noteMetrics(metrics) {
    const value = (/** @type {string} */ name) => sum(metrics.get(name));
    this.elections.isHoldingOff = value('election_agent_store_wait_seconds') > 0;
    if (!metrics.size) return;
    this.isListed = !sum(metrics.get('election_agent_store_info'), { store: 'redis' });
    // A monitor serves no candidates, so it may never block a request.
    const epoch = `${value('process_start_time_seconds')} ${value('election_agent_store_epoch_changes_total')}`;
    this.isSuspected ||= value('election_agent_monitor') > 0 && epoch !== this.epoch;
    this.epoch = epoch;
  }

  /** Lists the leaders only if there is a sign of a hold-off, because they can be many. */
  async check() {
    if (this.isChecking || !this.isListed) return;
    const all = [...this.elections.all.values()];
    const led = all.filter((e) => e.leader && !e.group);
    const isBlocked = (/** @type {Election} */ e) => !e.leader && e.blocked === 'hold_off' && e.blockedUntil > this.elections.now();
    // A dead leader's lease is listed as blocked only after its term has passed.
    if (this.isSuspected) this.suspectedUntil = Date.now() + led.reduce((longest, { term = 0 }) => Math.max(longest, term), SUSPECTED_MS);
    this.isSuspected = false;
    if (this.suspectedUntil > Date.now() || this.elections.isHoldingOff || all.some((e) => isHeldOff(e) || isBlocked(e))) {
      this.kinds = new Set([...this.kinds, ...led.map((e) => e.kind)]);
    } else {
      this.kinds.clear();
      this.deniedKinds.clear();
    }
    this.isChecking = true;
    for (const kind of [...this.kinds].slice(0, KINDS_PER_CHECK)) {
      this.kinds.delete(kind);
      try {
        await this.checkKind(kind, led.filter((e) => e.kind === kind));
      } catch {
        break; // The next check continues with the other kinds.
      }
    }
    this.isChecking = false;
  }

  /** @type {(kind: string, led: Election[]) => Promise<void>} */
  async checkKind(kind, led) {
    try {
      if (!this.deniedKinds.has(kind)) mark(led, await listAll(`elections/${encodeURIComponent(kind)}`, {}, 'leaders'));
    } catch (error) {
      if (error.status !== 403) throw error;
      this.deniedKinds.add(kind);
    }
    // A caller that may observe only some elections of the kind must read each of them.
    if (this.deniedKinds.has(kind)) led.forEach((election) => { election.isDoubted = true; });
  }
}
