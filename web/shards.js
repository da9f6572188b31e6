// Shows a shard group as a row that opens into a grid.
import { clock, dot, h, link, nthHue, pauseHost, say } from './dom.js';
import { isHeldOff, readCheckpoints } from './groups.js';
import { patch } from './patch.js';

const SLICES = 40; // of a group's history
const GAP = 2e3; // a shard that moves in an orderly way is vacant for less time
const FAILURES = 5; // as in src/metrics/groups.h
const FAILURE_GAP = 300e3;

/**
 * @typedef {import('./groups.js').Election} Election
 * @typedef {import('./groups.js').Group} Group
 * @typedef {import('./groups.js').Member} Member
 */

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
  checkpoints = h('div', { className: 'checkpoints', tabIndex: 0, role: 'group', ariaLabel: 'Checkpoints' });

  /** @param {Group} group */
  constructor(group) {
    this.group = group;
    const ontoggle = (/** @type {Event & {target: HTMLDetailsElement}} */ { target }) => {
      group.isOpen = target.open;
      if (group.isOpen) readCheckpoints(group).catch(() => { /* shown, and retried with the other checks of the group */ }).then(() => this.draw());
    };
    this.row = h('tr', { className: 'group' }, h('th', { scope: 'row' }, group.name, link(group.kind, group.name)[1]),
      h('td', { colSpan: 3 }, h('details', { ontoggle }, this.summary, this.grid, this.legend, this.checkpoints)), h('td', {}, this.history, this.failing));
  }

  /** @type {(from: number, now: number) => void} */
  drawHistory(from, now) {
    const { shards, isStopped } = this.group;
    const found = slices(isStopped ? [] : shards, from, now);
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
    const { members, isStopped, checkpointError } = this.group;
    const shards = this.group.shards.map((shard) => (isHeldOff(shard) ? { ...shard, leader: '' } : shard));
    const state = JSON.stringify([members, isStopped, checkpointError, shards.map(({ leader, checkpoint }) => [leader, checkpoint])]);
    if (state === this.drawn) return;
    this.drawn = state;
    const byName = new Map(members.map((member) => [member.name, member]));
    const owners = shards.map(({ leader }) => byName.get(leader) || byName.get(leader.replace(/\.[^.]*$/, '')));
    const vacant = shards.filter(({ leader }) => !leader).length;
    const paused = shards.map(({ leader }) => pauseHost(leader)).filter(Boolean);
    const pause = paused.length ? `, ${paused.length} paused from ${[...new Set(paused)].join(' and ')}` : '';
    const others = owners.filter((owner) => !owner).length - vacant - paused.length;
    const running = `${members.length ? plural(members.length, 'member') : 'no members'}${vacant ? `, ${vacant} without owner` : ''}${pause}`;
    this.row.classList.toggle('vacant', !isStopped && (vacant > 0 || !members.length));
    say(this.summary, `${plural(shards.length, 'shard')}, ${isStopped ? 'stopped' : running}`);
    this.drawGrid(shards, owners);
    this.drawCheckpoints();
    const entry = (mark, name, count) => h('li', { 'data-key': name }, mark, `${name} `, h('span', { className: 'quiet' }, `${count}`));
    patch(this.legend,
      ...members.map((member) => entry(paint(dot(member.name), member), member.name, owners.filter((owner) => owner === member).length)),
      ...(paused.length ? [entry(h('i', { className: 'dot other' }), 'Paused', paused.length)] : []),
      ...(others ? [entry(h('i', { className: 'dot other' }), 'Not a member', others)] : []),
      ...(vacant ? [entry(dot(''), 'No owner', vacant)] : []));
  }

  drawCheckpoints() {
    const { shards, checkpointError } = this.group;
    this.checkpoints.hidden = !checkpointError && !shards.some(({ checkpoint }) => checkpoint);
    if (this.checkpoints.hidden) return;
    patch(this.checkpoints, checkpointError ? `Checkpoints unknown: ${checkpointError}` : h('dl', {}, ...shards.flatMap(({ checkpoint }, i) => [
      h('dt', {}, `Shard ${i}`), h('dd', { className: checkpoint ? '' : 'quiet' }, checkpoint || 'No checkpoint')])));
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
