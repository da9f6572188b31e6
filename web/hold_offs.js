// Finds the leases that only a hold-off keeps. No event reports them, and a snapshot lists their holders as leaders.
import { json, listAll } from './api.js';
import { isHeldOff } from './groups.js';

const KINDS_PER_CHECK = 10; // Many kinds must not use up the caller's rate limit.

/**
 * @typedef {import('./groups.js').Election & {blocked?: string, blockedUntil?: number, isDoubted?: boolean}} Election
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
  isSuspected = false; // The store has been unavailable. The metrics, which report a hold-off, can be disabled.
  isChecking = false;
  /** @type {Set<string>} */
  deniedKinds = new Set();
  /** @type {string[]} */
  pendingKinds = [];

  /** @param {{all: Map<string, Election>, isHoldingOff: boolean, now: () => number}} elections */
  constructor(elections) {
    this.elections = elections;
  }

  /** Lists the leaders only if there is a sign of a hold-off, because they can be many. */
  async check() {
    if (this.isChecking) return;
    const all = [...this.elections.all.values()];
    const led = all.filter((e) => e.leader && !e.group);
    const isBlocked = (/** @type {Election} */ e) => !e.leader && e.blocked === 'hold_off' && e.blockedUntil > this.elections.now();
    if (!this.pendingKinds.length) {
      if (this.isSuspected || this.elections.isHoldingOff || all.some((e) => isHeldOff(e) || isBlocked(e))) {
        this.pendingKinds = [...new Set(led.map((e) => e.kind))];
      } else {
        this.deniedKinds.clear();
      }
      this.isSuspected = false;
    }
    this.isChecking = true;
    for (const kind of this.pendingKinds.splice(0, KINDS_PER_CHECK)) await this.checkKind(kind, led.filter((e) => e.kind === kind));
    this.isChecking = false;
  }

  /** @type {(kind: string, led: Election[]) => Promise<void>} */
  async checkKind(kind, led) {
    try {
      if (!this.deniedKinds.has(kind)) mark(led, await listAll(`elections/${encodeURIComponent(kind)}`, {}, 'leaders'));
    } catch (error) {
      if (error.status === 403) this.deniedKinds.add(kind);
      else this.isSuspected ||= error.code === 'UNAVAILABLE';
    }
    // A caller that may observe only some elections of the kind must read each of them.
    if (this.deniedKinds.has(kind)) led.forEach((election) => { election.isDoubted = true; });
  }
}
