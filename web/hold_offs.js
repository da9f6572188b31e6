// Finds the leases that only a hold-off keeps. No event reports them, and a snapshot lists their holders as leaders.
import { json, listAll, signedIn } from './api.js';
import { isHeldOff } from './groups.js';
import { sum } from './rates.js';

const KINDS_PER_CHECK = 10; // Many kinds must not use up the caller's rate limit.
const SUSPECTED_MS = 3600e3; // the default lease.max_term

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
  isSuspected = false; // The store may have lost leases. An agent's metrics report that only after it has blocked a request.
  suspectedAt = 0;
  dueAt = 0;
  isListed = true; // False on a store whose leases expire as usual in a hold-off.
  /** @type {Map<number, number>} */
  losses = new Map(); // How many losses each monitor has detected, by its start time.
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
    if (!value('election_agent_monitor')) return;
    // A monitor serves no candidates, so it may never block a request.
    const [monitor, losses] = [value('process_start_time_seconds'), value('election_agent_store_epoch_changes_total')];
    this.isSuspected ||= losses > (this.losses.get(monitor) ?? 0);
    // It does not count a loss from before its start, so its start is a possible loss. A bearer token may not permit the listing.
    if (!this.losses.has(monitor) && !signedIn()) {
      this.suspectedAt = Math.max(this.suspectedAt, Date.now() - Math.max(0, this.elections.now() - monitor * 1e3));
      this.dueAt = 0;
    }
    this.losses.set(monitor, losses);
  }

  /** A dead leader's lease is listed as blocked only after its term, so the listing is repeated at growing intervals. */
  isSuspicionDue() {
    const now = Date.now();
    if (this.isSuspected) {
      Object.assign(this, { isSuspected: false, suspectedAt: now, dueAt: now });
      this.deniedKinds.clear();
    }
    if (now < this.dueAt || now - this.suspectedAt > SUSPECTED_MS) return false;
    this.dueAt = now + (now - this.suspectedAt) / 4;
    return true;
  }

  /** Lists the leaders only if there is a sign of a hold-off, because they can be many. */
  async check() {
    if (this.isChecking || !this.isListed) return;
    const all = [...this.elections.all.values()];
    const led = all.filter((e) => e.leader);
    const isBlocked = (/** @type {Election} */ e) => !e.leader && e.blocked === 'hold_off' && e.blockedUntil > this.elections.now();
    const hasSign = this.elections.isHoldingOff || all.some((e) => isHeldOff(e) || isBlocked(e));
    if (this.isSuspicionDue() || hasSign) this.kinds = new Set([...this.kinds, ...led.map((e) => e.kind)]);
    this.isChecking = true;
    for (const kind of [...this.kinds].slice(0, KINDS_PER_CHECK)) {
      this.kinds.delete(kind);
      try {
        await this.checkKind(kind, led.filter((e) => e.kind === kind));
      } catch {
        // Retry after the other kinds. While there is a sign of a hold-off, every check adds all kinds anyway.
        if (Date.now() - this.suspectedAt < SUSPECTED_MS) this.kinds.add(kind);
        break;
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
    // A caller that may observe only some elections of the kind must read each of them. A group has its own listing.
    if (this.deniedKinds.has(kind)) led.forEach((election) => { election.isDoubted ||= !election.group; });
  }
}
