// The table of jobs. Job records have no event stream, so they are polled.
import { listAll } from './api.js';
import { by, h, link, say } from './dom.js';
import { jobColumns, jobTexts, listingAge } from './job.js';
import { patch } from './patch.js';
import { bindFields, matcher } from './search.js';

const PAGE = 20;
const PAUSE = 1e3; // at least, between two listings
const PAUSE_MAX = 30e3;
const ORDER = ['overdue', 'failed', 'paused', 'running', 'ok'];

export class Jobs {
  shown = PAGE;
  took = 0; // the duration of the last listing
  firstListing = new Promise((resolve) => { this.listed = resolve; }); // also resolved by a failure

  constructor(elections, changed) {
    this.elections = elections;
    this.changed = changed;
    bindFields(['job-search'], () => { this.shown = PAGE; this.draw(); });
    by('more-jobs').addEventListener('click', () => { this.shown += 5 * PAGE; this.draw(); });
  }

  // Calls during a listing are combined into one more listing. Listings become less frequent only if two in a row are slow.
  async refresh() {
    this.wanted = true;
    if (this.busy) return;
    this.busy = true;
    while (this.wanted) {
      this.wanted = false;
      const began = Date.now();
      await this.read();
      const took = Date.now() - began;
      const pause = Math.min(PAUSE_MAX, Math.max(PAUSE, 10 * Math.min(took, this.took)));
      this.took = took;
      await new Promise((resolve) => { setTimeout(resolve, pause); });
    }
    this.busy = false;
  }

  async read() {
    const found = new Map();
    const began = performance.now();
    let failure = '';
    try {
      for (const job of await listAll('jobs')) found.set(`${job.kind}/${job.election}`, job);
      this.elections.setJobs(found);
      this.elections.jobsListedAt = began;
    } catch (error) {
      failure = `Cannot list the jobs: ${error.message}`;
    }
    say(by('jobs-failure'), failure);
    by('jobs-failure').hidden = !failure;
    by('jobs').classList.toggle('stale', !!failure);
    by('jobs').hidden = !failure && !found.size;
    this.draw();
    this.changed();
    this.listed(undefined);
  }

  drawAge() {
    const age = listingAge(this.elections.jobsListedAt);
    say(by('jobs-age'), age && `Listed ${age}`);
  }

  draw() {
    const { jobs } = this.elections;
    const now = this.elections.now();
    const matches = matcher(/** @type {HTMLInputElement} */ (by('job-search')).value);
    const found = [...jobs].filter(([, job]) => matches({ kind: job.kind, name: job.election }, () => jobTexts(job, now)))
      .sort(([a, x], [b, y]) => ORDER.indexOf(x.state) - ORDER.indexOf(y.state) || (a < b ? -1 : 1));
    const body = by('job-rows');
    patch(body, ...found.slice(0, this.shown).map(([key, job]) => h('tr', { 'data-key': key },
      h('th', { scope: 'row' }, ...link(job.kind, job.election)),
      ...jobColumns(job, now).map(([title, content]) => h('td', { 'data-label': title }, content)))));
    say(by('job-count'), found.length === jobs.size ? `${jobs.size}` : `${found.length} of ${jobs.size}`);
    this.drawAge();
    by('job-table').hidden = !found.length;
    by('no-jobs').hidden = found.length > 0 || !jobs.size;
    by('job-legend').hidden = !body.querySelector('.results');
    by('failed-legend').hidden = !body.querySelector('.result.f'); // a healthy page has no red
    by('more-jobs').hidden = found.length <= this.shown;
  }
}
