// The form with which an operator changes the leader of one election. It outlives the dialog, so a result stays with its election.
import { by, clock, h, link, say, seconds, span } from './dom.js';
import { handOver, readPermissions, resign, stepDown } from './operations.js';
import { patch } from './patch.js';
import { refused } from './signin.js';
import { Waiting } from './waiting.js';

const DEFAULT_TERM_MS = 10000;

/** @typedef {import('./operations.js').Lease & Parameters<Waiting['update']>[0]} Info */

export class Actions {
  /** @type {Info | null} */
  info = null; // Null while no action applies.
  /** @type {(import('./operations.js').Permissions & {leader: string}) | null} */
  permissions = null;
  isReadingPermissions = false;
  waiting = new Waiting();
  /** @type {string[]} */
  suggested = [];

  to = h('input', { name: 'to', required: true, autocomplete: 'off', spellcheck: false, placeholder: 'candidate', list: 'one-names' });
  names = h('datalist', { id: 'one-names' });
  wait = h('input', { name: 'wait', type: 'number', min: '0', max: '3600', value: '10', oninput: () => { this.election.hasDefaultDrain = false; } });
  step = h('button', { type: 'button', onclick: () => this.stepDown() }, 'Step down');
  force = h('button', { type: 'button', className: 'danger', onclick: () => this.resign() }, 'Force resign');
  form = h('form', { className: 'actions', hidden: true, onsubmit: (/** @type {Event} */ event) => { event.preventDefault(); this.handOver(); } },
    h('label', {}, 'Hand over to ', this.to, this.names), h('label', {}, 'Drain timeout ', this.wait, ' s'), h('button', {}, 'Hand over'),
    this.step, this.force);
  told = h('p', { role: 'status', className: 'told' });
  node = h('div', {}, this.form, this.told);
  banner = h('p', { className: 'banner' }); // For a warning that arrives after the dialog has closed.

  /**
   * @param {import('./operations.js').Election} election
   * @param {() => void} changed
   */
  constructor(election, changed) {
    this.election = { ...election, term: 0, hasDefaultDrain: true };
    this.changed = changed;
  }

  /** Returns the element for a dialog that is being opened. */
  open() {
    this.banner.remove();
    if (this.permissions?.denied) this.permissions = null; // The caller may have been given a role since.
    this.hide();
    return this.node;
  }

  hide() {
    this.info = null;
    this.draw();
  }

  /** @type {(info: Info, now: number) => void} */
  show(info, now) {
    this.info = info;
    this.suggested = this.waiting.update(info, now);
    patch(this.names, ...this.suggested.map((value) => h('option', { value, 'data-key': value })));
    if (this.permissions?.dependsOnLeader && this.permissions.leader !== info.leader) this.permissions = null;
    if (!this.permissions) this.checkPermissions(info.leader);
    this.draw();
  }

  draw() {
    this.form.hidden = !this.info || !this.permissions?.mayChange;
    this.force.hidden = !this.info?.leader;
    this.step.hidden = !this.info?.leader || !this.permissions?.mayStepDown;
  }

  /** @param {string} leader */
  async checkPermissions(leader) {
    if (this.isReadingPermissions) return;
    this.isReadingPermissions = true;
    try {
      this.permissions = { ...await readPermissions(this.election, leader), leader };
      if (this.permissions.denied) refused(this.permissions.denied); // A caller with a certificate can also sign in.
    } catch { /* The next update tries again. */ }
    this.isReadingPermissions = false;
    this.draw();
  }

  /** @type {(operation: Promise<import('./operations.js').Result>, drain?: number) => Promise<void>} */
  async report(operation, drain = 0) {
    const { leader, expires_in: left } = this.info;
    this.told.classList.remove('bad');
    say(this.told, drain && leader ? `Waiting for ${leader} to stop, or for its lease to expire (${span(Number(left))} left).` : '');
    let text;
    let isProblem = true;
    try {
      const result = await operation;
      isProblem = !!result.warning;
      text = isProblem ? `${result.text} Warning: ${result.warning}` : result.text;
    } catch (error) {
      text = error.mayComplete ? `No response from the agent (${error.message}). The handover may still complete, and the work may still be running.`
        : `Failed: ${error.message}`;
      if (error.advice) text += ` ${error.advice}`;
      if (error.status === 403) this.permissions = null;
      refused(error);
    }
    say(this.told, `${clock(Date.now())}: ${text}`);
    this.told.classList.toggle('bad', isProblem);
    if (isProblem && !this.node.closest('dialog[open]')) {
      patch(this.banner, ...link(this.election.kind, this.election.name), `: ${text}`);
      by('warnings').append(this.banner);
    }
    this.changed();
  }

  /** @param {string} name */
  choose(name) {
    this.to.value = name;
    this.to.focus();
  }

  /**
   * Returns a warning if priorities can undo a change to one of `successors`. See src/electctl/candidate_name.c.
   * @type {(successors: string[]) => string[]}
   */
  preemptionWarning(successors) {
    const live = this.info.candidates.filter((c) => c.leading || this.waiting.possible.includes(c.name)).sort((a, b) => a.priority - b.priority);
    const next = live.find(({ name }) => successors.includes(name));
    return next && live[0].priority < next.priority
      ? [`"${live[0].name}" has a better priority than the next leader, and can preempt it. Stop that candidate to prevent this.`] : [];
  }

  handOver() {
    const { leader, token, candidates } = this.info;
    const to = candidates.some(({ name }) => name === this.to.value) ? this.to.value : this.to.value.trim();
    const drain = Number(this.wait.value) * 1000;
    const term = this.election.term || DEFAULT_TERM_MS;
    const age = this.waiting.unconfirmed.get(to);
    const state = age ? `was last seen ${seconds(age)} ago` : 'is not known to be waiting';
    const warnings = [];
    if (to === leader) warnings.push(`"${to}" is already the leader.`);
    else if (!this.suggested.includes(to)) warnings.push(`"${to}" ${state}. If no process uses this name, no work is done for ${span(term)}.`);
    if (leader && to !== leader) warnings.push(...this.preemptionWarning([to]));
    if (leader && !drain) warnings.push(`Without a drain timeout, ${leader} may keep acting as leader until its lease expires.`);
    if (warnings.length && !confirm([`Hand over to ${to}?`, ...warnings].join('\n\n'))) return;
    this.report(handOver(this.election, { leader: to, term, drain, ...(leader ? { from: leader, token } : {}) }), drain);
  }

  stepDown() {
    const { leader } = this.info;
    const drain = Number(this.wait.value) * 1000;
    if (!this.wait.reportValidity()) return;
    if (!drain) {
      say(this.told, 'A step-down requires a drain timeout of at least 1 s.');
    } else if (confirm([`Make ${leader} step down?`, 'Another replica takes over. If none is waiting, the same replica can lead again.',
      ...this.preemptionWarning(this.waiting.possible)].join('\n\n'))) {
      this.report(stepDown(this.election, leader, drain), drain);
    }
  }

  resign() {
    if (confirm(`Force ${this.info.leader} to resign?\n\nIt may keep acting as leader until its lease expires.`)) {
      this.report(resign(this.election, this.info));
    }
  }
}
