// One election whole, and what an operator may do with it.
import { election as readElection, electionPath, json, Refused } from './api.js';
import { by, clock, dot, h, leaderLabel, pauseHost, reignBar, say, span } from './dom.js';
import { jobDetails } from './job.js';

const WORDS = {
  elected: 'was elected', handed_over: 'took over', resigned: 'resigned', expired: 'lease expired', stepped_down: 'stepped down',
};

const BLOCKS = {
  hold_off: 'The store may have lost leases. No leader is elected until they have expired.',
  lock_delay: 'The last lease expired, and the lock delay gives its holder time to stop. A handover overrides it.',
  standby: 'This agent is in standby and grants no leases.',
};

const fact = (term, ...text) => h('div', {}, h('dt', {}, term), h('dd', {}, ...text));

const OPTIONS = [['Fail-back delay', 'fail_back_delay'], ['Minimum tenure', 'min_tenure'], ['Lock delay', 'lock_delay']];

// A handover also succeeds if the leader's lease expires, which only the history shows.
async function drainWarning(kind, name, { from, token }) {
  try {
    const { events } = await readElection(kind, name);
    const hasExpired = events.some((event) => event.action === 'expired' && event.token === token);
    return hasExpired ? ` Warning: the lease of ${from} expired before it stopped, so its work may still be running.` : '';
  } catch {
    return ` Warning: the history is unavailable, so the work of ${from} may still be running.`;
  }
}

export class One {
  kind = '';
  name = '';

  constructor(elections, refused) {
    this.elections = elections;
    this.refused = refused;
    this.dialog = by('one');
    this.dialog.addEventListener('close', () => {
      this.name = '';
      if (location.hash) history.pushState(null, '', location.pathname + location.search);
    });
    this.dialog.addEventListener('click', (event) => { if (event.target === this.dialog) this.dialog.close(); });
    addEventListener('hashchange', () => this.follow());
  }

  // The address names the election: it can be sent to a colleague.
  follow() {
    const [kind, name] = location.hash.slice(1).split('/').map((part) => { try { return decodeURIComponent(part); } catch { return ''; } });
    if (!kind || !name) {
      if (this.dialog.open) this.dialog.close();
      return;
    }
    Object.assign(this, { kind, name });
    this.frame();
    if (!this.dialog.open) this.dialog.showModal();
    this.refresh();
  }

  frame() {
    const part = (id, ...inside) => (this[id] = h('div', { className: id }, ...inside));
    this.dialog.replaceChildren(
      h('header', {}, h('h2', { id: 'one-title', tabIndex: -1, autofocus: true }, this.name, this.kind === 'default' ? '' : h('small', {}, this.kind)),
        h('button', { type: 'button', ariaLabel: 'Close', onclick: () => this.dialog.close() }, '×')),
      part('now'), part('job'), part('course'), this.actions(),
      h('h3', {}, 'Candidates'), part('candidates'), h('h3', {}, 'Events'), part('events'));
  }

  actions() {
    const to = h('input', { name: 'to', required: true, autocomplete: 'off', spellcheck: false, placeholder: 'candidate' });
    to.setAttribute('list', 'one-names');
    const wait = h('input', { name: 'wait', type: 'number', min: '0', max: '3600', value: '10' });
    this.names = h('datalist', { id: 'one-names' });
    this.told = h('p', { role: 'status', className: 'told' });
    const onsubmit = (event) => {
      event.preventDefault();
      this.handOver(to.value, Number(wait.value));
    };
    this.form = h('form', { className: 'actions', hidden: true, onsubmit },
      h('label', {}, 'Hand over to ', to, this.names), h('label', {}, 'Drain timeout ', wait, ' s'), h('button', {}, 'Hand over'),
      this.step = h('button', { type: 'button', onclick: () => this.stepDown(Number(wait.value)) }, 'Step down'),
      this.force = h('button', { type: 'button', className: 'danger', onclick: () => this.resign() }, 'Force resign'));
    return h('div', {}, this.form, this.told);
  }

  async act(method, body, done) {
    say(this.told, body.drain && body.from ? `Waiting for ${body.from} to stop.` : '');
    try {
      const { kind, name } = this;
      // The drain begins at the leader's next renewal, and can last until its lease expires.
      const leaseTime = Math.max(this.info.term, Number(this.info.expires_in)) || 0;
      await json(method, electionPath(kind, name), body, body.drain && body.drain + leaseTime);
      say(this.told, done + (body.drain && body.from ? await drainWarning(kind, name, body) : ''));
    } catch (error) {
      // The agent completes a drain even if the connection is lost or a proxy times out.
      const isUnknown = body.drain && !(error instanceof Refused && (error.code || error.status < 500));
      say(this.told, isUnknown ? `No response from the agent (${error.message}). The handover may still complete.` : `Failed: ${error.message}`);
      this.refused(error);
    }
    this.refresh();
  }

  // The candidate with the lowest priority number, and of those the one seen last.
  successor() {
    return this.info.candidates.filter((c) => !c.leading)
      .sort((a, b) => a.priority - b.priority || Date.parse(b.last_seen) - Date.parse(a.last_seen))[0]?.name;
  }

  stepDown(drainSeconds) {
    return this.handOver(this.successor(), drainSeconds, [`${this.info.leader} will step down.`]);
  }

  handOver(to, drainSeconds, warnings = []) {
    const { leader, token, candidates } = this.info;
    const term = this.elections.at(this.kind, this.name).term || 10000;
    if (!candidates.some((c) => c.name === to)) {
      warnings.push(`"${to}" is not a known candidate. If no process uses this name, no work is done for ${span(term)}.`);
    }
    if (leader && !drainSeconds) warnings.push(`Without a drain timeout, ${leader} may keep acting as leader until its lease expires.`);
    if (warnings.length && !confirm([`Hand over to ${to}?`, ...warnings].join('\n\n'))) return null;
    const body = { leader: to, term, drain: drainSeconds * 1000, ...(leader ? { from: leader, token } : {}) };
    return this.act('PUT', body, `Handed over to ${to}.`);
  }

  resign() {
    const { leader, token } = this.info;
    const sure = confirm(`Force ${leader} to resign?\n\nIt may keep acting as leader until its lease expires.`);
    return sure ? this.act('DELETE', { leader, token }, `${leader} is no longer the leader.`) : null;
  }

  async refresh() {
    if (!this.name || this.busy) return;
    this.busy = true;
    const { kind, name } = this;
    try {
      const info = await this.elections.read(readElection(kind, name));
      if (this.kind === kind && this.name === name) this.show(info);
    } catch (error) {
      const absent = this.elections.jobs.has(`${kind}/${name}`) ? 'The job is not running.' : 'Election not found.';
      if (this.name === name) this.clear(error.code === 'NOT_FOUND' ? absent : `Leader unknown: ${error.message}`);
      this.refused(error);
    } finally {
      this.busy = false;
    }
    this.showJob();
  }

  showJob() {
    const job = this.elections.jobs.get(`${this.kind}/${this.name}`);
    this.job.replaceChildren(job ? h('dl', { className: 'figures' },
      ...jobDetails(job, this.elections.now()).map(([title, content]) => fact(title, content))) : '');
  }

  // Removes everything that could be mistaken for the current state.
  clear(reason) {
    if (!this.name) return;
    say(this.now, reason);
    this.form.hidden = true;
    this.course.replaceChildren();
    this.candidates.replaceChildren();
  }

  show(info) {
    this.info = info;
    const now = this.elections.now();
    const election = this.elections.at(info.kind, info.election);
    const block = this.elections.block(election);
    const warning = this.elections.warning(election);
    const elected = Date.parse(info.elected_at);
    const isIdleJob = !info.leader && this.elections.idle(election);
    const isProblem = !isIdleJob && this.elections.lacksLeader(election);
    this.now.classList.toggle('vacant', isProblem);
    this.now.replaceChildren(h('dl', { className: 'figures' },
      isIdleJob ? fact('Leader', 'Idle: the job is not running') : fact('Leader', dot(info.leader), leaderLabel(info.leader)),
      ...(info.leader ? [
        fact('Fencing token', info.token), fact('Term', span(info.term)), fact('Expires in', span(Number(info.expires_in))),
        ...(elected ? [fact('Elected', `${clock(elected)}, ${span(now - elected)} ago`)] : [])] : []),
      ...(info.metadata ? [fact('Metadata', info.metadata)] : []),
      ...(block ? [fact('Blocked by', block)] : []),
      ...OPTIONS.filter(([, key]) => info[key]).map(([title, key]) => fact(title, span(info[key])))),
    warning && h('p', { className: 'bad' }, warning),
    block && election.blocked && h('p', { className: isProblem ? 'bad' : '' }, BLOCKS[election.blocked]));
    const from = Math.min(now - 60e3, election.changes[0]?.time ?? now);
    this.course.replaceChildren(reignBar(this.elections.reigns(election, from), from, now, election.changes.length),
      h('small', {}, h('span', {}, clock(from)), h('span', {}, 'now')));
    this.form.hidden = isIdleJob || Boolean(pauseHost(info.leader));
    this.force.hidden = !info.leader;
    this.step.hidden = !info.leader || !this.successor();
    this.names.replaceChildren(...info.candidates.filter((c) => !c.leading).map((c) => h('option', { value: c.name })));
    this.candidates.replaceChildren(info.candidates.length ? h('table', {},
      h('thead', {}, h('tr', {}, ...['Name', 'Priority', 'Last seen'].map((title) => h('th', { scope: 'col' }, title)))),
      h('tbody', {}, ...info.candidates.map((c) => h('tr', {}, h('th', { scope: 'row' }, dot(c.name), c.name, c.leading ? h('small', {}, 'leader') : ''),
        h('td', {}, `${c.priority}`), h('td', {}, `${span(Math.max(0, now - Date.parse(c.last_seen)))} ago`))))) : h('p', { className: 'quiet' }, 'No candidates seen recently.'));
    this.events.replaceChildren(h('ol', {}, ...[...info.events].reverse().map((event) => h('li', {},
      h('time', { dateTime: event.at }, clock(Date.parse(event.at))), ' ', dot(event.leader), h('b', {}, event.leader), ` ${WORDS[event.action] || event.action}`,
      event.action === 'handed_over' && event.previous ? ` from ${event.previous}` : ''))));
  }
}
