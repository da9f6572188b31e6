// The table of elections. Only rows that can be seen are read from the agent and kept moving.
import { electionPath, election as readElection, json, reachable } from './api.js';
import { by, dot, h, leaderLabel, link, reignBar, say, seconds, span } from './dom.js';
import { arrange, patch } from './patch.js';
import { bindFields } from './search.js';
import { GroupRow } from './shards.js';

const PAGE = 100;
const MINUTE = 60e3;
const WINDOWS = [5, 10, 20, 30, 60]; // minutes that the bars may show: as few as have all that is known
const FLAPPING = 8; // changes in 5 minutes, as in the alert ElectionFlapping
const AT_ONCE = 3;
const PAUSE = 2e3; // between two questions about an election, whatever came of the first

export class List {
  rows = new Map();
  visible = new Set();
  asking = 0;
  shown = PAGE;

  constructor(elections, startOver) {
    this.elections = elections;
    this.startOver = startOver;
    this.sight = new IntersectionObserver((entries) => {
      for (const entry of entries) {
        if (entry.isIntersecting) this.visible.add(entry.target.election);
        else this.visible.delete(entry.target.election);
      }
    }, { rootMargin: '100px' });
    bindFields(['search', 'kind', 'order'], () => { this.shown = PAGE; this.draw(); });
    by('more').addEventListener('click', () => { this.shown += PAGE; this.draw(); });
  }

  row(election) {
    let row = this.rows.get(election.key);
    if (!row && election.shards) {
      const view = new GroupRow(election);
      row = Object.assign(view.row, { election, view });
      this.rows.set(election.key, row);
    } else if (!row) {
      const cell = (label) => h('td', { 'data-label': label });
      row = h('tr', {}, h('th', { scope: 'row' }, ...link(election.kind, election.name)),
        cell('Leader'), cell('Expires in'), cell('Leader for'), cell('History'));
      row.election = election;
      row.leader = row.bar = null;
      row.cells[2].append(row.left = h('span', { className: 'left' }, row.fill = h('i'), row.time = h('b')));
      this.rows.set(election.key, row);
    }
    return row;
  }

  draw() {
    const filter = { search: by('search').value, kind: by('kind').value, order: by('order').value };
    const found = this.elections.list(filter);
    const now = found.slice(0, this.shown).map((election) => this.row(election));
    const body = by('rows');
    const keep = new Set(now);
    for (const row of [...body.children]) {
      if (keep.has(row)) continue;
      this.sight.unobserve(row);
      this.visible.delete(row.election);
      this.rows.delete(row.election.key);
    }
    for (const row of now) {
      if (row.view) row.view.draw();
      else this.name(row);
      if (!row.parentNode) this.sight.observe(row);
    }
    arrange(body, now);
    const total = this.elections.rows().length;
    say(by('count'), found.length === total ? `${total}` : `${found.length} of ${total}`);
    by('more').hidden = found.length <= this.shown;
    by('empty').hidden = found.length > 0;
    by('try').hidden = !this.elections.isStoreEmpty();
    by('demo').hidden = by('require-hint').hidden = total > 0;
    say(by('empty'), total ? 'No elections match the filter.'
      : this.elections.jobs.size ? 'No elections other than the idle jobs.' : 'No elections to show.');
    by('table').hidden = found.length === 0;
    this.kinds();
    this.tick();
  }

  name(row) {
    const leader = this.elections.leaderOf(row.election);
    const label = this.elections.isUnknown(row.election) ? 'Checking' : leaderLabel(leader);
    const metadata = (leader && row.election.metadata) || '';
    const block = this.elections.block(row.election);
    row.classList.toggle('vacant', this.elections.lacksLeader(row.election));
    const warning = this.elections.warning(row.election);
    if (row.leader === leader && row.label === label && row.metadata === metadata && row.block === block && row.warning === warning) return;
    Object.assign(row, { leader, label, metadata, block, warning });
    patch(row.cells[1], dot(leader), h('span', {}, label),
      metadata && h('span', { className: 'metadata', 'data-key': 'metadata', title: metadata }, metadata), block && h('span', { className: 'blocked' }, block),
      warning && h('span', { className: 'blocked bad' }, warning));
  }

  kinds() {
    const select = by('kind');
    const known = [...new Set([...this.elections.kinds, select.value])].filter(Boolean).sort();
    const chosen = select.value;
    patch(select, h('option', { value: '' }, 'All kinds'), ...known.map((kind) => h('option', { value: kind, 'data-key': kind }, kind)));
    if (select.value !== chosen) select.value = chosen;
  }

  // Once a second, and after changes.
  tick() {
    const now = this.elections.now();
    const first = Math.min(now, ...[...this.visible].flatMap((e) => e.shards || e).map((e) => e.changes[0]?.time ?? now));
    const minutes = WINDOWS.find((m) => now - m * MINUTE < first) ?? WINDOWS.at(-1);
    const from = now - minutes * MINUTE;
    say(by('window'), `Last ${minutes} minutes`);
    for (const election of this.visible) {
      const row = this.rows.get(election.key);
      row?.view?.drawHistory(from, now);
      if (!row || row.view) continue;
      this.name(row);
      const left = election.ends - now;
      const isHeldOff = this.elections.leaderOf(election) !== election.leader;
      row.left.hidden = !election.ends || isHeldOff;
      // A countdown that reaches zero proves nothing: the lease may have been renewed since it was read.
      say(row.time, left > 0 ? seconds(left) : 'Checking');
      row.fill.style.width = `${Math.max(0, Math.min(100, (100 * left) / (election.term || left)))}%`;
      say(row.cells[3], election.since && !isHeldOff ? (election.leader ? '' : 'vacant for ') + span(Math.max(1e3, now - election.since)) : '');
      const version = `${election.changes.at(-1)?.time} ${Math.floor(now / (minutes * 1e3))} ${election.leader}`;
      if (row.bar !== version) {
        row.bar = version;
        const changes = this.elections.restless(election);
        const flaps = this.elections.restless(election, 5 * MINUTE) > FLAPPING && !this.elections.jobs.has(election.key);
        patch(row.cells[4], reignBar(this.elections.reigns(election, from), from, now, changes),
          flaps ? h('em', { title: 'The leader changes often' }, `${changes} changes`) : '');
      }
    }
  }

  // Asks for the rows in sight: once for all there is, then for what is left of the term. A vacant election is
  // read again, because a block begins and ends without an event.
  // A shard is read only for its history, and again if changes were missed.
  // Only the timer passes `withUnconfirmed`, so that many ended leases cannot use up the agent's rate limit.
  async refresh(withUnconfirmed = false) {
    const now = this.elections.now();
    const unread = ({ shards, members, isStopped }) => shards.filter((shard) => !isStopped && !shard.hasHistory && (shard.leader || shard.changes.length || !members.length));
    const paused = this.elections.longestPaused(); // The summary shows its age, even if its row is out of sight.
    const inSight = [...this.visible].flatMap((e) => (e.shards ? unread(e) : e));
    const unconfirmed = withUnconfirmed ? this.elections.unconfirmed() : [];
    for (const election of [...(paused && !paused.read ? [paused] : []), ...unconfirmed, ...inSight]) {
      if (this.asking >= AT_ONCE) return;
      const pause = election.read ? Math.max(PAUSE, Math.min(10e3, election.leader ? election.term / 4 : Infinity)) : PAUSE;
      const due = now - (election.asked || 0) > pause;
      if (election.busy || election.isDenied || !reachable(election.name) || !due) continue;
      election.busy = true;
      this.asking++;
      this.ask(election).finally(() => {
        election.busy = false;
        election.asked = this.elections.now();
        this.asking--;
        this.refresh();
      });
    }
  }

  async ask(election) {
    try {
      if (!election.read || !election.leader || election.group || election.isDoubted || this.elections.isHoldingOff) {
        await this.elections.read(readElection(election.kind, election.name));
        return;
      }
      const answer = await json('GET', electionPath(election.kind, election.name));
      if (answer.token !== election.token) return;
      election.metadata = answer.metadata;
      this.elections.left(election, answer.expires_in);
    } catch (error) {
      if (error.code === 'NOT_FOUND') { // nothing is known of it any more
        Object.assign(election, { read: true, hasHistory: true, hasVanished: false, isDoubted: false, isInterrupted: false, blocked: '' });
      }
      if (error.code === 'UNAVAILABLE') election.read = false; // GetLeader fails in a hold-off, which GetElection describes.
      if (error.code === 'DENIED') this.deny(election);
    }
  }

  // If a snapshot has dropped the election, the caller's permissions have changed. That can affect any number of others.
  deny(election) {
    election.isDenied = true;
    if (election.taken && election.seen !== this.elections.generation && this.elections.all.get(election.key) === election) this.startOver();
    else this.draw();
  }
}
