// Finds the leases that only a hold-off keeps. No event reports them, and a snapshot lists their holders as leaders.
import { json, listAll } from './api.js';
import { isHeldOff } from './groups.js';

/**
 * @typedef {import('./groups.js').Election & {blocked?: string, read?: boolean, isDoubted?: boolean}} Election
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
  /** @type {Set<string>} */
  deniedKinds = new Set();

  /** @param {{all: Map<string, Election>, isHoldingOff: boolean}} elections */
  constructor(elections) {
    this.elections = elections;
  }

  /** Lists the leaders only if there is a sign of a hold-off, because they can be many. */
  async check() {
    const all = [...this.elections.all.values()];
    if (!this.isSuspected && !this.elections.isHoldingOff && !all.some((e) => isHeldOff(e) || (!e.leader && e.blocked === 'hold_off'))) {
      this.deniedKinds.clear();
      return;
    }
    const led = all.filter((e) => e.leader && !e.group);
    for (const kind of new Set(led.map((e) => e.kind))) await this.checkKind(kind, led.filter((e) => e.kind === kind));
    this.isSuspected = false;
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
