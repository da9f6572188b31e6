// Finds the shard groups among the elections, and shows each as a row that opens into a grid.
// Names and owners follow src/core/shards. The Elections object owns the groups.
import { json, listAll } from './api.js';
import { clock, dot, h, link, nthHue, pauseHost, say } from './dom.js';
import { patch } from './patch.js';

const MAX = 256; // shards, and slots
const KEPT = 3600e3; // how long a group stays listed after its last member
const SLICES = 40; // of a group's history
const GAP = 2e3; // a shard that moves in an orderly way is vacant for less time
const FAILURES = 5; // as in src/metrics/groups.h
const FAILURE_GAP = 300e3;
const NAME = /^([^/]+)\.(?:member-(0|[1-9]\d{0,2})|(0|[1-9]\d{0,2})-of-([1-9]\d{0,2}))$/;

/**
 * @typedef {{group: string, slot?: number, shard?: number, count?: number}} Part
 * @typedef {{key: string, kind: string, name: string, leader: string, metadata?: string, part?: Part, group?: Group,
 *   token?: string, heldOffToken?: string, checkpoint?: string, unlisted?: boolean, since: number, changes: {time: number, action: string, leader: string}[]}} Election
 * @typedef {{name: string, slot: number}} Member
 * @typedef {{key: string, kind: string, name: string, members: Member[], shards: Election[], keptUntil: number, failures?: number,
 *   failedAt?: number, hasVacancy?: boolean, isOpen?: boolean}} Group
 * @typedef {{parts: Election[], groups: Map<string, Group>, at: (kind: string, name: string) => Election}} Elections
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

/**
 * Updates the groups, and each election's `group` and `unlisted`. A group exists once it has had a member, so that ordinary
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
  for (const election of parts) {
    const group = groups.get(groupKey(election.kind, election.part.group));
    const isCurrent = group?.keptUntil > Date.now() && election.part.count === group.shards.length;
    election.group = isCurrent ? group : undefined;
    // A vacant slot is normal, and so is a vacant shard of an earlier count.
    election.unlisted = !!group && !isCurrent && (!election.leader || (election.part.slot >= 0 && countOf(election) > 0));
  }
}

/** @type {(election: Election) => boolean} */
export const isHeldOff = ({ leader, token, heldOffToken }) => !!leader && token === heldOffToken;

/**
 * Finds the shards whose leases only a hold-off keeps. No event reports that.
 * @param {Group} group
 */
export async function readHoldOffs({ kind, name, shards }) {
  const query = new URLSearchParams({ prefix: `${name}.`, page_size: '1000' });
  const { leaders } = await json('GET', `elections/${encodeURIComponent(kind)}?${query}`);
  const tokens = new Map(leaders.filter(({ blocked }) => blocked).map(({ election, token }) => [election, token]));
  for (const shard of shards) shard.heldOffToken = tokens.get(shard.name);
}

/** @param {Group} group */
export async function readCheckpoints({ kind, name, shards }) {
  const rows = await listAll('checkpoints', { kind, prefix: `${name}.` });
  const values = new Map(rows.map(({ election, value }) => [election, value]));
  for (const shard of shards) shard.checkpoint = values.get(shard.name);
}

/** @type {(count: number, noun: string) => string} */
const plural = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`;

// Colors follow the slot, because hashed names often get similar ones.
/** @type {(node: HTMLElement, member?: Member) => HTMLElement} */
function paint(node, member) {
  if (member) {
    node.style.setProperty('--hue', `${nthHue(member.slot)}`);
    node.style.setProperty('--dim', `${[72, 83, 62][member.slot % 3]}%`);
  }
  return node;
}

/** @type {(change: {action: string}) => boolean} */
const isEnd = ({ action }) => action !== 'elected' && action !== 'handed_over';

/** @type {(shard: Election, now: number) => boolean} */
function keepsFailing({ changes }, now) {
  const times = [...changes.filter(isEnd).slice(-FAILURES).map(({ time }) => time), now];
  return times.length > FAILURES && times.every((time, i) => !i || time - times[i - 1] < FAILURE_GAP);
}

const STATES = [['', 'unknown'], ['steady', 'no change'], ['moved', 'shards moved'], ['paused', 'a shard was paused'],
  ['gap', 'a shard had no owner']];
const [STEADY, MOVED, PAUSED, VACANT] = [1, 2, 3, 4]; // indexes in STATES

/**
 * Divides the time into slices, and returns the worst index in STATES for each.
 * @type {(shards: Election[], from: number, now: number) => number[]}
 */
function slices(shards, from, now) {
  const found = Array(SLICES).fill(0);
  const index = (/** @type {number} */ time) => Math.min(SLICES - 1, Math.floor((SLICES * (time - from)) / (now - from)));
  const mark = (/** @type {number} */ start, /** @type {number} */ end, /** @type {number} */ state) => {
    for (let i = Math.max(0, index(start)); i <= index(end); i++) found[i] = Math.max(found[i], state);
  };
  for (const shard of shards) {
    const { changes, leader, since } = shard;
    mark(changes[0]?.time || since || now, now, STEADY);
    if (!leader) mark(since || now, now, VACANT);
    if (pauseHost(leader)) mark(since || now, now, PAUSED);
    if (isHeldOff(shard)) mark(now, now, VACANT);
    changes.forEach((change, i) => {
      const next = changes[i + 1]?.time ?? (leader ? change.time : now);
      // The owner of an expired lease has stopped some time before.
      if (change.action === 'expired' || (isEnd(change) && next - change.time > GAP)) mark(change.time, next, VACANT);
      else if (!isEnd(change) && pauseHost(change.leader)) mark(change.time, next, PAUSED);
      else mark(change.time, change.time, MOVED);
    });
  }
  return found;
}

export class GroupRow {
  drawn = '';
  history = h('span', { className: 'reigns slices', role: 'img' }, ...Array.from({ length: SLICES }, () => h('i')));
  failing = h('em');
  summary = h('summary');
  grid = h('div', { className: 'shards' });
  legend = h('ul', { className: 'members' });

  /** @param {Group} group */
  constructor(group) {
    this.group = group;
    const ontoggle = (/** @type {Event & {target: HTMLDetailsElement}} */ { target }) => {
      group.isOpen = target.open;
      if (group.isOpen) readCheckpoints(group).then(() => this.draw(), () => { /* retried with the other checks of the group */ });
    };
    this.row = h('tr', { className: 'group' }, h('th', { scope: 'row' }, group.name, link(group.kind, group.name)[1]),
      h('td', { colSpan: 3 }, h('details', { ontoggle }, this.summary, this.grid, this.legend)), h('td', {}, this.history, this.failing));
  }

  /** @type {(from: number, now: number) => void} */
  drawHistory(from, now) {
    const { shards } = this.group;
    const found = slices(shards, from, now);
    found.forEach((state, i) => Object.assign(this.history.children[i],
      { className: STATES[state][0], title: `${clock(from + (i * (now - from)) / SLICES)}: ${STATES[state][1]}` }));
    this.history.ariaLabel = STATES[Math.max(...found)][1];
    // Rebalancing also ends leases. Only the agent's count of failures excludes it.
    const hasFailures = Date.now() - this.group.failedAt < FAILURE_GAP;
    const failing = shards.filter((shard) => hasFailures && keepsFailing(shard, now)).map(({ part }) => part.shard);
    const named = `${failing.slice(0, 3).join(', ')}${failing.length > 3 ? ` and ${failing.length - 3} more` : ''}`;
    say(this.failing, failing.length > 1 ? `Shards ${named} keep failing` : named && `Shard ${named} keeps failing`);
  }

  draw() {
    const { members } = this.group;
    const shards = this.group.shards.map((shard) => (isHeldOff(shard) ? { ...shard, leader: '' } : shard));
    const state = JSON.stringify([members, shards.map(({ leader, checkpoint }) => [leader, checkpoint])]);
    if (state === this.drawn) return;
    this.drawn = state;
    const byName = new Map(members.map((member) => [member.name, member]));
    const owners = shards.map(({ leader }) => byName.get(leader) || byName.get(leader.replace(/\.[^.]*$/, '')));
    const vacant = shards.filter(({ leader }) => !leader).length;
    const paused = shards.map(({ leader }) => pauseHost(leader)).filter(Boolean);
    const pause = paused.length ? `, ${paused.length} paused from ${[...new Set(paused)].join(' and ')}` : '';
    const others = owners.filter((owner) => !owner).length - vacant - paused.length;
    this.row.classList.toggle('vacant', vacant > 0 || !members.length);
    say(this.summary, `${plural(shards.length, 'shard')}, ${members.length ? plural(members.length, 'member') : 'no members'}${vacant ? `, ${vacant} without owner` : ''}${pause}`);
    this.drawGrid(shards, owners);
    const entry = (mark, name, count) => h('li', { 'data-key': name }, mark, `${name} `, h('span', { className: 'quiet' }, `${count}`));
    patch(this.legend,
      ...members.map((member) => entry(paint(dot(member.name), member), member.name, owners.filter((owner) => owner === member).length)),
      ...(paused.length ? [entry(h('i', { className: 'dot other' }), 'Paused', paused.length)] : []),
      ...(others ? [entry(h('i', { className: 'dot other' }), 'Not a member', others)] : []),
      ...(vacant ? [entry(dot(''), 'No owner', vacant)] : []));
  }

  /** @type {(shards: Election[], owners: (Member | undefined)[]) => void} */
  drawGrid(shards, owners) {
    // Cells are reused, so that a link keeps the keyboard focus.
    if (this.grid.children.length !== shards.length) this.grid.replaceChildren(...shards.map(({ kind, name }) => link(kind, name)[0]));
    shards.forEach(({ leader, checkpoint }, i) => {
      const cell = paint(this.grid.children[i], owners[i]);
      say(cell, `${i}`);
      cell.className = owners[i] ? '' : leader ? 'other' : 'none';
      cell.title = `Shard ${i}: ${owners[i]?.name || leader || 'no owner'}${checkpoint ? `, checkpoint ${checkpoint}` : ''}`;
      cell.ariaLabel = cell.title;
    });
  }
}
