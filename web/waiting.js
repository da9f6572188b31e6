// Finds the candidates that are waiting now. GetElection also lists those that stopped within the last minute.

// A candidate that waits at the responding agent is seen at every read, and one at another agent every 10 to 20 s.
const FRESH_MS = 3e3;
const LIVE_MS = 25e3; // as in src/electctl/candidate_name.c

/**
 * @typedef {{name: string, last_seen: string, leading: boolean}} Candidate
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

  /**
   * Returns the names of the waiting candidates. One stops counting when it has missed two of its usual sightings.
   * @type {(info: {candidates: Candidate[], events: Change[]}, now: number) => string[]}
   */
  update({ candidates, events }, now) {
    this.sightings = new Map(candidates.map(({ name, last_seen: text }) => {
      const seen = Date.parse(text);
      const before = this.sightings.get(name) ?? { seen, interval: 0 };
      return [name, { seen: Math.max(seen, before.seen), interval: Math.max(before.interval, seen - before.seen) }];
    }));
    return candidates.filter((candidate) => {
      const { seen, interval } = this.sightings.get(candidate.name);
      const isLive = now - seen <= Math.min(LIVE_MS, FRESH_MS + 2 * interval);
      return isLive && !candidate.leading && !candidate.name.startsWith('electctl/') && !isFormerLeader(candidate, events);
    }).map(({ name }) => name).sort();
  }
}
