// Finds the shard groups among the elections. Names and owners follow src/core/shards. The Elections object owns the groups.
import { listAll } from './api.js';

const MAX = 256; // shards, and slots
const KEPT = 3600e3; // how long a group's vacancies are a problem after its last member
const NAME = /^([^/]+)\.(?:member-(0|[1-9]\d{0,2})|(0|[1-9]\d{0,2})-of-([1-9]\d{0,2}))$/;

/**
 * @typedef {{group: string, slot?: number, shard?: number, count?: number}} Part
 * @typedef {{key: string, kind: string, name: string, leader: string, metadata?: string, part?: Part, group?: Group,
 *   token?: string, heldOffToken?: string, checkpoint?: string, unlisted?: boolean, since: number, changes: {time: number, action: string, leader: string}[]}} Election
 * @typedef {{name: string, slot: number}} Member
 * @typedef {{key: string, kind: string, name: string, members: Member[], shards: Election[], keptUntil: number, failures?: number,
 *   failedAt?: number, hasVacancy?: boolean, isOpen?: boolean, isStopped?: boolean, checkpointError?: string}} Group
 * @typedef {{kind: string, name: string, count: number}} Checkpointed
 * @typedef {{parts: Election[], groups: Map<string, Group>, checkpointed: Map<string, Checkpointed>, jobs: Map<string, object>,
 *   at: (kind: string, name: string) => Election, now: () => number}} Elections
 */

/** @type {(name: string) => Part | undefined} */
export function parseName(name) {
  const match = NAME.exec(name);
  if (!match) return undefined;
  const [slot, shard, count] = match.slice(2).map(Number);
  if (slot < MAX) return { group: match[1], slot };
  return shard < count && count <= MAX ? { group: match[1], shard, count } : undefined;
}

/** @param {Election} slot */
const countOf = ({ leader, metadata = '' }) => (leader && /^[1-9]\d*$/.test(metadata) && Number(metadata) <= MAX ? Number(metadata) : 0);

/** @type {(kind: string, name: string) => string} */
export const groupKey = (kind, name) => `${kind}:${name}`; // unlike any election's key

/**
 * Lists a group for at least `milliseconds`. `count` applies only while the group has no members.
 * @type {(elections: Elections, kind: string, name: string, count: number, milliseconds: number) => Group}
 */
export function keepGroup(elections, kind, name, count, milliseconds) {
  const key = groupKey(kind, name);
  if (!elections.groups.has(key)) elections.groups.set(key, { key, kind, name, members: [], shards: [], keptUntil: 0 });
  const group = elections.groups.get(key);
  if (!group.members.length && group.shards.length !== count) {
    group.shards = Array.from({ length: count }, (_, i) => elections.at(kind, `${name}.${i}-of-${count}`));
  }
  group.keptUntil = Math.max(group.keptUntil, Date.now() + milliseconds);
  return group;
}

/** @type {(election: Election) => string} */
const groupKeyOf = ({ kind, part }) => groupKey(kind, part.group);

/** @type {(election: Election) => number} */
const expiredAt = ({ leader, changes }) => (!leader && changes.at(-1)?.action === 'expired' ? changes.at(-1).time : 0);

/**
 * Lists the groups whose members crashed before the page was loaded.
 * @param {Elections} elections
 */
function keepCrashedGroups(elections) {
  const expired = elections.parts.filter((e) => expiredAt(e) > elections.now() - KEPT).sort((a, b) => expiredAt(b) - expiredAt(a));
  const crashed = new Set(expired.filter((e) => e.part.slot >= 0).map(groupKeyOf));
  for (const shard of expired.filter((e) => e.part.count && crashed.has(groupKeyOf(e)))) {
    if (elections.groups.get(groupKeyOf(shard))?.keptUntil > Date.now()) continue;
    keepGroup(elections, shard.kind, shard.part.group, shard.part.count, expiredAt(shard) + KEPT - elections.now());
  }
}

/**
 * Lists the groups of which only checkpoints remain. They may have been retired, so their vacancies are not a problem.
 * @param {Elections} elections
 */
function keepStoppedGroups(elections) {
  const led = new Set(elections.parts.filter((e) => e.leader).map(groupKeyOf));
  for (const group of elections.groups.values()) group.isStopped = false;
  for (const [key, { kind, name, count }] of elections.checkpointed) {
    const known = elections.groups.get(key);
    if (led.has(key) || known?.keptUntil > Date.now()) continue;
    keepGroup(elections, kind, name, known?.shards.length ?? count, -Infinity).isStopped = true;
  }
}

/**
 * Updates the groups, and each election's `group` and `unlisted`. A running group must have had a member, so that ordinary
 * elections with similar names keep their rows.
 * @param {Elections} elections
 */
export function regroup(elections) {
  const { parts, groups } = elections;
  for (const group of groups.values()) group.members = [];
  for (const slot of parts.filter((e) => e.part.slot >= 0 && countOf(e)).sort((a, b) => a.part.slot - b.part.slot)) {
    const count = countOf(slot);
    const group = keepGroup(elections, slot.kind, slot.part.group, count, KEPT);
    if (count === group.shards.length && !group.members.some(({ name }) => name === slot.leader)) {
      group.members.push({ name: slot.leader, slot: slot.part.slot });
    }
  }
  keepCrashedGroups(elections);
  keepStoppedGroups(elections);
  for (const election of parts) {
    const group = groups.get(groupKeyOf(election));
    const isCurrent = (group?.keptUntil > Date.now() || group?.isStopped) && election.part.count === group.shards.length;
    election.group = isCurrent ? group : undefined;
    // A vacant slot is normal, and so is a vacant shard of an earlier count.
    election.unlisted = !!group && !isCurrent && (!election.leader || (election.part.slot >= 0 && countOf(election) > 0));
  }
}

/** @type {(election: Election) => boolean} */
export const isHeldOff = ({ leader, token, heldOffToken }) => !!leader && token === heldOffToken;

/** @param {Group} group */
export async function readCheckpoints(group) {
  try {
    const rows = await listAll('checkpoints', { kind: group.kind, prefix: `${group.name}.` });
    const values = new Map(rows.map(({ election, value }) => [election, value]));
    for (const shard of group.shards) shard.checkpoint = values.get(shard.name);
    group.checkpointError = '';
  } catch (error) {
    for (const shard of group.shards) shard.checkpoint = undefined;
    group.checkpointError = error.message;
    throw error;
  }
}

/**
 * Finds the groups that have checkpoints. These have no time, so of several shard counts the highest is used.
 * @param {Elections} elections
 */
export async function findCheckpointed(elections) {
  const before = elections.checkpointed;
  /** @type {Map<string, Checkpointed>} */
  const found = new Map();
  for (const { kind, election } of await listAll('checkpoints')) {
    const { group: name, count } = parseName(election) ?? {};
    const key = groupKey(kind, name);
    if (count > (found.get(key)?.count ?? 0) && !elections.jobs.has(`${kind}/${election}`)) found.set(key, { kind, name, count });
  }
  if (elections.checkpointed === before) elections.checkpointed = found; // Otherwise the elections have been cleared.
}
