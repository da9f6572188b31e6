// Finds the candidates that are waiting now. GetElection also lists those that stopped within the last minute.

// A candidate that waits at the responding agent is seen at every read, and one at another agent every 10 to 20 s.
const FRESH_MS = 3e3;
const READ_MS = 1e3; // how often an open dialog reads its election
const LIVE_MS = 25e3; // as in src/electctl/candidate_name.c

/**
 * @typedef {{name: string, last_seen: string, leading: boolean, priority: number}} Candidate
 * @typedef {{at: string, action: string, leader: string, previous: string}} Change
 */

/**
 * Whether the candidate has not been seen since its lease ended.
 * @type {(candidate: Candidate, events: Change[]) => boolean}
 */
const isFormerLeader = ({ name, last_seen: seen }, events) => events.some(({ at, action, leader, previous }) =>
  action !== 'elected' && name === (action === 'handed_over' ? previous : leader) && Date.parse(at) >= Date.parse(seen));

export class Waiting {
  /** @type {Map<string, {seen: number, interval: number}>} */
  sightings = new Map();
  /** @type {Map<string, number>} */
  unconfirmed = new Map(); // The age of the only sighting of each candidate that may be waiting at another agent.
  /** @type {string[]} */
  possible = []; // The waiting and the unconfirmed candidates.
  readAt = 0;

  /**
   * Returns the names of the waiting candidates. One stops counting when it has missed two of its usual sightings.
   * @type {(info: {candidates: Candidate[], events: Change[]}, now: number) => string[]}
   */
  update({ candidates, events }, now) {
    this.sightings = new Map(candidates.map(({ name, last_seen: text }) => {
      const seen = Date.parse(text);
      const before = this.sightings.get(name) ?? { seen, interval: 0 };
      // Sightings are missed while the dialog is closed, so that time must not count as an interval.
      const interval = Math.min(seen, this.readAt + READ_MS) - before.seen;
      return [name, { seen: Math.max(seen, before.seen), interval: Math.max(before.interval, interval) }];
    }));
    this.readAt = now;
    this.unconfirmed.clear();
    const waiting = [];
    for (const candidate of candidates) {
      const { name, leading } = candidate;
      const { seen, interval } = this.sightings.get(name);
      if (now - seen > LIVE_MS || leading || name.startsWith('electctl/') || isFormerLeader(candidate, events)) continue;
      if (now - seen <= FRESH_MS + 2 * interval) waiting.push(name);
      else if (!interval) this.unconfirmed.set(name, now - seen);
    }
    this.possible = [...waiting, ...this.unconfirmed.keys()];
    return waiting.sort();
  }
}
