// One election whole, and what an operator may do with it.
import { election as readElection, electionPath, json } from './api.js';
import { by, clock, dot, h, reignBar, say, span } from './dom.js';

const WORDS = {
  elected: 'was elected', handed_over: 'took over', resigned: 'resigned', expired: 'lost it: the term ended', stepped_down: 'stepped down',
};

const OPTIONS = [['Fail-back delay', 'fail_back_delay'], ['Shortest tenure', 'min_tenure'], ['Lock delay', 'lock_delay']];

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
      part('now'), part('course'), this.actions(),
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
    this.form = h('form', { className: 'actions', onsubmit },
      h('label', {}, 'Hand over to ', to, this.names), h('label', {}, 'within ', wait, ' s'), h('button', {}, 'Hand over'),
      h('button', { type: 'button', className: 'danger', onclick: () => this.resign() }, 'End it now'));
    return h('div', {}, this.form, this.told);
  }

  async act(method, body, done) {
    say(this.told, body.drain ? `${body.from} is asked to finish.` : '');
    try {
      await json(method, electionPath(this.kind, this.name), body, body.drain);
      say(this.told, done);
    } catch (error) {
      say(this.told, `Not done: ${error.message}`);
      this.refused(error);
    }
    this.refresh();
  }

  handOver(to, seconds) {
    const { leader, token, term } = this.info;
    return this.act('PUT', { leader: to, from: leader, token, term: term || 10000, drain: seconds * 1000 }, `${to} leads now.`);
  }

  resign() {
    const { leader, token } = this.info;
    const sure = confirm(`End the leadership of ${leader}?\n\nIt is not asked first, and may believe in itself until its term is over.`);
    return sure ? this.act('DELETE', { leader, token }, `${leader} does not lead any more.`) : null;
  }

  async refresh() {
    if (!this.name || this.busy) return;
    this.busy = true;
    const { kind, name } = this;
    try {
      const info = await this.elections.read(readElection(kind, name));
      if (this.kind === kind && this.name === name) this.show(info);
    } catch (error) {
      if (this.name === name) say(this.now, error.status === 404 ? 'Nothing is known of this election.' : error.message);
      this.refused(error);
    } finally {
      this.busy = false;
    }
  }

  show(info) {
    this.info = info;
    const now = this.elections.now();
    const election = this.elections.at(info.kind, info.election);
    const fact = (term, ...text) => h('div', {}, h('dt', {}, term), h('dd', {}, ...text));
    const elected = Date.parse(info.elected_at);
    this.now.replaceChildren(h('dl', { className: 'figures' },
      fact('Leader', dot(info.leader), info.leader || 'nobody'),
      ...(info.leader ? [
        fact('Token', info.token), fact('Term', span(info.term)), fact('Left', span(Number(info.expires_in))),
        ...(elected ? [fact('Elected', `${clock(elected)}, ${span(now - elected)} ago`)] : [])] : []),
      ...OPTIONS.filter(([, key]) => info[key]).map(([title, key]) => fact(title, span(info[key])))));
    const from = Math.min(now - 60e3, election.changes[0]?.time ?? now);
    this.course.replaceChildren(reignBar(this.elections.reigns(election, from), from, now, election.changes.length),
      h('small', {}, h('span', {}, clock(from)), h('span', {}, 'now')));
    this.form.hidden = !info.leader;
    this.names.replaceChildren(...info.candidates.filter((c) => !c.leading).map((c) => h('option', { value: c.name })));
    this.candidates.replaceChildren(info.candidates.length ? h('table', {},
      h('thead', {}, h('tr', {}, ...['Name', 'Priority', 'Last sign of life'].map((title) => h('th', { scope: 'col' }, title)))),
      h('tbody', {}, ...info.candidates.map((c) => h('tr', {}, h('th', { scope: 'row' }, dot(c.name), c.name, c.leading ? h('small', {}, 'leads') : ''),
        h('td', {}, `${c.priority}`), h('td', {}, `${span(Math.max(0, now - Date.parse(c.last_seen)))} ago`))))) : h('p', { className: 'quiet' }, 'None is known.'));
    this.events.replaceChildren(h('ol', {}, ...[...info.events].reverse().map((event) => h('li', {},
      h('time', { dateTime: event.at }, clock(Date.parse(event.at))), ' ', dot(event.leader), h('b', {}, event.leader), ` ${WORDS[event.action] || event.action}`,
      event.action === 'handed_over' && event.previous ? ` from ${event.previous}` : ''))));
  }
}
