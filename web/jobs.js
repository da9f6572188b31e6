// The table of jobs. Job records have no event stream, so they are polled.
import { json } from './api.js';
import { by, h, link, say } from './dom.js';
import { jobColumns } from './job.js';

const PAGE = 20;
const PAUSE = 1e3; // at least, between two listings
const ORDER = ['overdue', 'failed', 'paused', 'running', 'ok'];

export class Jobs {
  shown = PAGE;

  constructor(elections, changed) {
    this.elections = elections;
    this.changed = changed;
    by('job-search').addEventListener('input', () => { this.shown = PAGE; this.draw(); });
    by('more-jobs').addEventListener('click', () => { this.shown += 5 * PAGE; this.draw(); });
  }

  // Calls during a listing are combined into one more listing.
  async refresh() {
    this.wanted = true;
    if (this.busy) return;
    this.busy = true;
    while (this.wanted) {
      this.wanted = false;
      const began = Date.now();
      await this.read();
      await new Promise((resolve) => { setTimeout(resolve, Math.max(PAUSE, 10 * (Date.now() - began))); });
    }
    this.busy = false;
  }

  async read() {
    const found = new Map();
    let failure = '';
    try {
      let token = '';
      do {
        const page = await json('GET', `jobs?page_size=1000&page_token=${encodeURIComponent(token)}`);
        for (const job of page.jobs) found.set(`${job.kind}/${job.election}`, job);
        token = page.next_page_token;
      } while (token);
      this.elections.jobs = found;
    } catch (error) {
      failure = `Cannot list the jobs: ${error.message}`;
    }
    say(by('jobs-failure'), failure);
    by('jobs-failure').hidden = !failure;
    by('jobs').classList.toggle('stale', !!failure);
    by('jobs').hidden = !failure && !found.size;
    this.draw();
    this.changed();
  }

  draw() {
    const { jobs } = this.elections;
    const now = this.elections.now();
    const search = /** @type {HTMLInputElement} */ (by('job-search')).value.trim().toLowerCase();
    const found = [...jobs].filter(([key]) => key.toLowerCase().includes(search))
      .sort(([a, x], [b, y]) => ORDER.indexOf(x.state) - ORDER.indexOf(y.state) || (a < b ? -1 : 1));
    const body = by('job-rows');
    // Rows and unchanged cells are reused, so that a link keeps the focus and an error stays selected.
    const rows = new Map([...body.children].map((/** @type {HTMLTableRowElement & {key: string}} */ row) => [row.key, row]));
    const shown = found.slice(0, this.shown);
    shown.forEach(([key, job], i) => {
      const row = rows.get(key) || Object.assign(h('tr', {}, h('th', { scope: 'row' }, ...link(job.kind, job.election))), { key });
      jobColumns(job, now).forEach(([title, content], column) => {
        const cell = h('td', { 'data-label': title }, content);
        const old = row.cells[column + 1];
        if (!old) row.append(cell);
        else if (!old.isEqualNode(cell)) old.replaceWith(cell);
      });
      if (body.children[i] !== row) body.insertBefore(row, body.children[i] || null);
    });
    while (body.children.length > shown.length) body.lastChild.remove();
    say(by('job-count'), found.length === jobs.size ? `${jobs.size}` : `${found.length} of ${jobs.size}`);
    by('job-table').hidden = !found.length;
    by('job-legend').hidden = !body.querySelector('.results');
    by('failed-legend').hidden = !body.querySelector('.result.f'); // a healthy page has no red
    by('more-jobs').hidden = found.length <= this.shown;
  }
}
