// Finds the shard groups among the elections, and shows each as a row that opens into a grid.
// Names and owners follow src/core/shards. The Elections object owns the groups.
import { dot, h, link, say } from './dom.js';

const MAX = 256; // shards, and slots
const NAME = /^([^/]+)\.(?:member-(0|[1-9]\d{0,2})|(0|[1-9]\d{0,2})-of-([1-9]\d{0,2}))$/;

/**
 * @typedef {{group: string, slot?: number, shard?: number, count?: number}} Part
 * @typedef {{key: string, kind: string, name: string, leader: string, metadata?: string, part?: Part, group?: Group,
 *   unlisted?: boolean}} Election
 * @typedef {{name: string, slot: number}} Member
 * @typedef {{key: string, kind: string, name: string, members: Member[], shards: Election[]}} Group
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

/**
 * Updates the groups, and each election's `group` and `unlisted`. A group exists once it has had a member, so that ordinary
 * elections with similar names keep their rows.
 * @param {{parts: Election[], groups: Map<string, Group>, at: (kind: string, name: string) => Election}} elections
 */
export function regroup(elections) {
  const { parts, groups } = elections;
  const keyOf = (/** @type {Election} */ { kind, part }) => `${kind}:${part.group}`; // unlike any election's key
  for (const group of groups.values()) group.members = [];
  for (const slot of parts.filter((e) => e.part.slot >= 0 && countOf(e)).sort((a, b) => a.part.slot - b.part.slot)) {
    const key = keyOf(slot);
    if (!groups.has(key)) groups.set(key, { key, kind: slot.kind, name: slot.part.group, members: [], shards: [] });
    const group = groups.get(key);
    const count = countOf(slot);
    if (!group.members.length && group.shards.length !== count) {
      group.shards = Array.from({ length: count }, (_, i) => elections.at(group.kind, `${group.name}.${i}-of-${count}`));
    }
    if (count === group.shards.length && !group.members.some(({ name }) => name === slot.leader)) {
      group.members.push({ name: slot.leader, slot: slot.part.slot });
    }
  }
  for (const election of parts) {
    const group = groups.get(keyOf(election));
    const isCurrent = !!group && election.part.count === group.shards.length;
    election.group = isCurrent ? group : undefined;
    // A vacant slot is normal, and so is a vacant shard of an earlier count.
    election.unlisted = !!group && !isCurrent && (!election.leader || (election.part.slot >= 0 && countOf(election) > 0));
  }
}

/** @type {(count: number, noun: string) => string} */
const plural = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`;

// Colors follow the slot, because hashed names often get similar ones.
/** @type {(node: HTMLElement, member?: Member) => HTMLElement} */
function paint(node, member) {
  if (member) {
    node.style.setProperty('--hue', `${(215 + member.slot * 137.508) % 360}`);
    node.style.setProperty('--dim', `${[72, 83, 62][member.slot % 3]}%`);
  }
  return node;
}

export class GroupRow {
  drawn = '';
  summary = h('summary');
  grid = h('div', { className: 'shards' });
  legend = h('ul', { className: 'members' });

  /** @param {Group} group */
  constructor(group) {
    this.group = group;
    this.row = h('tr', { className: 'group' }, h('th', { scope: 'row' }, group.name, link(group.kind, group.name)[1]),
      h('td', { colSpan: 4 }, h('details', {}, this.summary, this.grid, this.legend)));
  }

  draw() {
    const { members, shards } = this.group;
    const state = JSON.stringify([members, shards.map(({ leader }) => leader)]);
    if (state === this.drawn) return;
    this.drawn = state;
    const byName = new Map(members.map((member) => [member.name, member]));
    const owners = shards.map(({ leader }) => byName.get(leader) || byName.get(leader.replace(/\.[^.]*$/, '')));
    const vacant = shards.filter(({ leader }) => !leader).length;
    const others = owners.filter((owner) => !owner).length - vacant;
    this.row.classList.toggle('vacant', vacant > 0);
    say(this.summary, `${plural(shards.length, 'shard')}, ${plural(members.length, 'member')}${vacant ? `, ${vacant} without owner` : ''}`);
    this.drawGrid(owners);
    const entry = (mark, name, count) => h('li', {}, mark, `${name} `, h('span', { className: 'quiet' }, `${count}`));
    this.legend.replaceChildren(
      ...members.map((member) => entry(paint(dot(member.name), member), member.name, owners.filter((owner) => owner === member).length)),
      ...(others ? [entry(h('i', { className: 'dot other' }), 'Not a member', others)] : []),
      ...(vacant ? [entry(dot(''), 'No owner', vacant)] : []));
  }

  /** @param {(Member | undefined)[]} owners */
  drawGrid(owners) {
    const { shards } = this.group;
    // Cells are reused, so that a link keeps the keyboard focus.
    if (this.grid.children.length !== shards.length) this.grid.replaceChildren(...shards.map(({ kind, name }) => link(kind, name)[0]));
    shards.forEach(({ leader }, i) => {
      const cell = paint(this.grid.children[i], owners[i]);
      say(cell, `${i}`);
      cell.className = owners[i] ? '' : leader ? 'other' : 'none';
      cell.title = `Shard ${i}: ${owners[i]?.name || leader || 'no owner'}`;
      cell.ariaLabel = cell.title;
    });
  }
}
