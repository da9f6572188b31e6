// The dialog with the details of one election.
import { Actions } from './actions.js';
import { checkpoint as readCheckpoint, election as readElection, reachable } from './api.js';
import { by, clock, dot, h, leaderLabel, pauseHost, reignBar, span } from './dom.js';
import { jobDetails, listingAge } from './job.js';
import { patch } from './patch.js';
import { refused } from './signin.js';

const WORDS = {
  elected: 'was elected', handed_over: 'took over', resigned: 'resigned', expired: 'lease expired', stepped_down: 'stepped down',
};

const BLOCKS = {
  hold_off: 'The store may have lost leases. No leader is elected until they have expired.',
  lock_delay: 'The last lease expired, and the lock delay gives its holder time to stop. A handover overrides it.',
  standby: 'This agent is in standby and grants no leases.',
};

const CHECKPOINT_MS = 5e3;
const JOBS_WAIT_MS = 2e3;

const fact = (term, ...text) => h('div', { 'data-key': term }, h('dt', {}, term), h('dd', {}, ...text));

const OPTIONS = [['Fail-back delay', 'fail_back_delay'], ['Minimum tenure', 'min_tenure'], ['Lock delay', 'lock_delay']];

export class One {
  kind = '';
  name = '';
  checkpointDueAt = 0;
  forms = new Map(); // the Actions of each election that has been opened

  constructor(elections, jobsAreListed) {
    this.elections = elections;
    // A job would first appear as an election without a leader. A slow listing must not delay the others for long.
    this.jobsAreKnown = Promise.race([jobsAreListed, new Promise((resolve) => { setTimeout(resolve, JOBS_WAIT_MS); })]);
    this.dialog = by('one');
    this.dialog.addEventListener('close', () => {
      this.name = '';
      if (location.hash) history.pushState(null, '', location.pathname + location.search);
    });
    // The dialog is the target both on its backdrop and on its own padding.
    this.dialog.addEventListener('mousedown', ({ target, clientX: x, clientY: y }) => {
      const { left, right, top, bottom } = this.dialog.getBoundingClientRect();
      if (target === this.dialog && (x < left || x > right || y < top || y > bottom)) this.dialog.close();
    });
    this.dialog.addEventListener('click', ({ target }) => {
      if (target.matches('.candidates button')) this.actions.choose(target.value);
    });
    addEventListener('hashchange', () => this.follow());
  }

  // The address names the election: it can be sent to a colleague.
  follow() {
    const [kind, ...parts] = location.hash.slice(1).split('/').map((part) => { try { return decodeURIComponent(part); } catch { return ''; } });
    const name = parts.join('/');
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
    const key = `${this.kind}/${this.name}`;
    if (!this.forms.has(key)) this.forms.set(key, new Actions({ kind: this.kind, name: this.name }, () => this.refresh()));
    this.actions = this.forms.get(key);
    this.checkpointDueAt = 0;
    const part = (id, ...inside) => (this[id] = h('div', { className: id }, ...inside));
    this.dialog.replaceChildren(
      h('header', {}, h('h2', { id: 'one-title', tabIndex: -1, autofocus: true }, this.name, this.kind === 'default' ? '' : h('small', {}, this.kind)),
        h('button', { type: 'button', ariaLabel: 'Close', onclick: () => this.dialog.close() }, '×')),
      part('now'), part('job'), part('checkpoint'), part('course'), this.actions.open(),
      h('h3', {}, 'Candidates'), part('candidates'), h('h3', {}, 'Events'), part('events'));
  }

  async refresh() {
    if (!reachable(this.name)) this.clear('A browser cannot request an election of this name. Use electctl elect info.');
    if (!this.name || !reachable(this.name) || this.busy) return;
    this.busy = true;
    const { kind, name } = this;
    const isShown = () => this.kind === kind && this.name === name;
    const isJob = () => this.elections.jobs.has(`${kind}/${name}`); // Its checkpoint is the record that showJob() displays.
    try {
      const info = await this.elections.read(readElection(kind, name));
      await this.jobsAreKnown;
      if (isShown()) this.show(info);
    } catch (error) {
      const absent = isJob() ? 'The job is not running.' : 'Election not found.';
      if (isShown()) this.clear(error.code === 'NOT_FOUND' ? absent : `Leader unknown: ${error.message}`);
      refused(error);
    }
    // The checkpoint is read last and less often, so that a small rate limit is left to the election.
    const isDue = isShown() && !isJob() && performance.now() >= this.checkpointDueAt;
    const stored = isDue ? await readCheckpoint(kind, name).catch((error) => ({ error })) : {};
    this.busy = false;
    if (!isShown()) return;
    if (isDue) this.checkpointDueAt = performance.now() + CHECKPOINT_MS;
    if (isDue || isJob()) this.showCheckpoint(stored);
    this.showJob();
  }

  showCheckpoint({ value, error }) {
    const text = error && error.code !== 'NOT_FOUND' ? h('span', { className: 'quiet' }, `Unknown: ${error.message}`) : value;
    patch(this.checkpoint, text && h('dl', { className: 'figures' }, fact('Checkpoint', text)));
  }

  showJob() {
    const job = this.elections.jobs.get(`${this.kind}/${this.name}`);
    const age = listingAge(this.elections.jobsListedAt);
    patch(this.job, job ? h('dl', { className: 'figures' }, age && fact('Listed', age),
      ...jobDetails(job, this.elections.now()).map(([title, content]) => fact(title, content))) : '');
  }

  disconnect() {
    this.clear('Leader unknown.');
    this.checkpoint?.replaceChildren();
    this.checkpointDueAt = 0;
  }

  // Removes everything that could be mistaken for the current state.
  clear(reason) {
    if (!this.name) return;
    patch(this.now, reason);
    this.actions.hide();
    this.course.replaceChildren();
    this.candidates.replaceChildren();
  }

  show(info) {
    const now = this.elections.now();
    const election = this.elections.at(info.kind, info.election);
    const block = this.elections.block(election);
    const warning = this.elections.warning(election);
    const elected = Date.parse(info.elected_at);
    const isIdleJob = !info.leader && this.elections.idle(election);
    const isProblem = !isIdleJob && this.elections.lacksLeader(election);
    this.now.classList.toggle('vacant', isProblem);
    patch(this.now, h('dl', { className: 'figures' },
      isIdleJob ? fact('Leader', 'Idle: the job is not running') : fact('Leader', dot(info.leader), leaderLabel(info.leader)),
      ...(info.leader ? [
        fact('Fencing token', info.token), fact('Term', span(info.term)), fact('Expires in', span(Number(info.expires_in))),
        ...(elected ? [fact('Elected', clock(elected), `, ${span(now - elected)} ago`)] : [])] : []),
      ...(info.metadata ? [fact('Metadata', info.metadata)] : []),
      ...(block ? [fact('Blocked by', block)] : []),
      ...OPTIONS.filter(([, key]) => info[key]).map(([title, key]) => fact(title, span(info[key])))),
    warning && h('p', { className: 'bad' }, warning),
    block && election.blocked && h('p', { className: isProblem ? 'bad' : '' }, BLOCKS[election.blocked]));
    const from = Math.min(now - 60e3, election.changes[0]?.time ?? now);
    patch(this.course, reignBar(this.elections.reigns(election, from), from, now, election.changes.length),
      h('small', {}, h('span', {}, clock(from)), h('span', {}, 'now')));
    this.actions.election.term = info.term || election.term; // An event can overtake the first read.
    if (isIdleJob || pauseHost(info.leader)) this.actions.hide();
    else this.actions.show(info, now);
    // The response lists the most recently seen first, which would reorder the rows at every read.
    const candidates = [...info.candidates].sort((a, b) => b.leading - a.leading || a.priority - b.priority || (a.name < b.name ? -1 : 1));
    const label = ({ name, leading }) => (leading || this.actions.form.hidden ? name : h('button', { type: 'button', value: name, title: 'Select for a handover' }, name));
    patch(this.candidates, candidates.length ? h('table', {},
      h('thead', {}, h('tr', {}, ...['Name', 'Priority', 'Last seen'].map((title) => h('th', { scope: 'col' }, title)))),
      h('tbody', {}, ...candidates.map((c) => h('tr', { 'data-key': c.name }, h('th', { scope: 'row' }, dot(c.name), label(c), c.leading ? h('small', {}, 'leader') : ''),
        h('td', {}, `${c.priority}`), h('td', {}, `${span(Math.max(0, now - Date.parse(c.last_seen)))} ago`))))) : h('p', { className: 'quiet' }, 'No candidates seen recently.'));
    patch(this.events, h('ol', {}, ...[...info.events].reverse().map((event) => h('li', { 'data-key': `${event.token} ${event.action}` },
      h('time', { dateTime: event.at }, clock(Date.parse(event.at))), ' ', dot(event.leader), h('b', {}, event.leader), ` ${WORDS[event.action] || event.action}`,
      event.action === 'handed_over' && event.previous ? ` from ${event.previous}` : ''))));
  }
}
