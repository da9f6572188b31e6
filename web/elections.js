// What is known of all elections, from the stream of changes and from what was read of single ones. No page in here.
import { clock, isMarker, leaderLabel, pauseHost, seconds } from './dom.js';
import { matcher } from './search.js';
import { isHeldOff, parseName, regroup } from './groups.js';

const KEPT = 100; // changes of an election
const HOUR = 3600e3;

const ENDS = new Set(['resigned', 'expired', 'stepped_down']);
const BEGINS = new Set(['elected', 'handed_over']);

const BLOCKS = { hold_off: 'Hold-off', lock_delay: 'Lock delay', standby: 'Standby' };
const ERRORS = { store_error: 'The store fails its campaigns; see the log of the agent', store_full: 'The store is full' };

const FORGET = 'electctl/forget'; // holds the lease while it retires a job

const WAITING = 12e3; // how long a report of waiting candidates counts: two readings of the metrics
const FAILURES = 4; // as in the alert ElectionWorkKeepsFailing

export class Elections {
  all = new Map();
  jobs = new Map(); // rows of ListJobs, by key
  jobsListedAt = 0; // when the listing of those rows began, by performance.now(); 0 before the first
  groups = new Map(); // shard groups, by key
  checkpointed = new Map(); // the groups whose shards have checkpoints, by key
  parts = []; // elections named like a shard or slot
  kinds = new Set();
  ahead = 0; // the agent's clock less ours
  generation = 0;
  isInSnapshot = false;
  isHoldingOff = false; // whether the metrics report a hold-off
  taken = 0; // events of the stream; each election knows the number of its last one

  // The agent's time, in ms.
  now() {
    return Date.now() + this.ahead;
  }

  at(kind, name) {
    const key = `${kind}/${name}`; // a kind has no slash
    let found = this.all.get(key);
    if (!found) {
      found = { key, kind, name, leader: '', token: '', since: 0, ends: 0, term: 0, changes: [], seen: 0, taken: 0 };
      this.all.set(key, found);
      this.kinds.add(kind);
      found.part = parseName(name);
      if (found.part) this.parts.push(found);
    }
    return found;
  }

  // The agent now uses another store, or the caller's permissions have changed.
  clear() {
    Object.assign(this, { all: new Map(), jobs: new Map(), groups: new Map(), checkpointed: new Map(), parts: [], kinds: new Set() });
  }

  // After a disconnection, even an election that is still vacant may have had leaders.
  expireHistories() {
    for (const election of this.all.values()) election.hasHistory &&= !!election.leader;
  }

  // A job that is no longer listed has been retired.
  setJobs(jobs) {
    for (const key of this.jobs.keys()) {
      if (!jobs.has(key) && this.all.has(key)) this.all.get(key).isRetired = true;
    }
    this.jobs = jobs;
  }

  // Whether there is no sign that the store was ever used. Required elections are listed even then.
  isStoreEmpty() {
    return !this.jobs.size && !this.checkpointed.size && [...this.all.values()].every(({ leader, changes }) => !leader && !changes.length);
  }

  // A stream begins: whom it doesn't name before `complete`, nobody leads.
  begin() {
    this.generation++;
    this.isInSnapshot = true;
  }

  take(event) {
    const time = Date.parse(event.at);
    const taken = ++this.taken;
    if (event.action === 'complete') {
      this.ahead = time - Date.now();
      this.isInSnapshot = false;
      for (const election of this.all.values()) {
        if (election.seen !== this.generation && election.leader) {
          Object.assign(election, { leader: '', token: '', since: 0, ends: 0, read: false, hasHistory: false, hasVanished: true, taken });
        }
      }
      return null;
    }
    if (event.action === 'lagged') {
      this.begin();
      for (const election of this.all.values()) election.isDoubted ||= !election.leader && !!election.taken && this.lacksLeader(election);
      return null;
    }
    const election = this.at(event.kind, event.election);
    election.seen = this.generation;
    election.isDenied = false;
    election.taken = taken;
    if (event.action === 'leads') {
      if (election.token !== event.token) {
        Object.assign(election, { leader: event.leader, metadata: event.metadata, token: event.token, since: 0, ends: 0, read: false, hasHistory: false });
      }
      return null;
    }
    if (event.action === 'vacant') {
      if (election.leader) Object.assign(election, { since: 0, hasHistory: false, hasVanished: true });
      Object.assign(election, { leader: '', token: '', ends: 0, read: false, waitingUntil: Date.now() + WAITING });
      return null;
    }
    const isNew = this.change(election, event);
    if (this.isInSnapshot) { // An earlier expiry. The agent may have missed later changes.
      if (isNew || election.leader) Object.assign(election, { leader: '', token: '', since: time, ends: 0, read: false, hasHistory: false, isDoubted: true });
      return null;
    }
    if (BEGINS.has(event.action)) {
      Object.assign(election, { leader: event.leader, metadata: event.metadata, token: event.token, since: time, ends: 0, blocked: '', isInterrupted: false, waitingUntil: 0, overdueAt: 0 });
      election.isRetired = event.leader === FORGET;
    } else if (ENDS.has(event.action) && (election.token === event.token || !election.leader)) {
      Object.assign(election, { leader: '', token: '', since: time, ends: 0, blocked: '', isInterrupted: false, read: false });
    }
    return election;
  }

  change(election, event) {
    const one = { time: Date.parse(event.at), action: event.action, leader: event.leader, previous: event.previous, token: event.token };
    const known = election.changes.some((c) => c.token === one.token && c.action === one.action);
    if (known) return false;
    election.changes.push(one);
    election.changes.sort((a, b) => a.time - b.time);
    if (election.changes.length > KEPT) election.changes.shift();
    return true;
  }

  // GetElection's answer, while it is on its way. What the stream tells meanwhile may be newer, and is not told again.
  async read(answer) {
    const { taken, all } = this;
    const info = await answer;
    if (all !== this.all) return info; // The election belongs to a former store.
    const election = this.at(info.kind, info.election);
    for (const event of info.events) this.change(election, event);
    if (election.taken > taken) return info;
    if (info.blocked === 'hold_off' && !info.leader && info.candidates.length) election.waitingUntil = Date.now() + WAITING;
    // In a hold-off, the last change can be the start of a lease that ended at an unknown time.
    const last = election.changes.at(-1);
    const vacantSince = ENDS.has(last?.action) ? last.time : !election.leader && election.since;
    Object.assign(election, {
      isInterrupted: info.blocked === 'hold_off' && !info.leader && (!!election.leader || !!election.isInterrupted || BEGINS.has(last?.action)),
      read: true, hasHistory: true, hasVanished: false, isDoubted: false, leader: info.leader, metadata: info.metadata, token: info.leader ? info.token : '', term: info.term || election.term,
      overdueAt: info.term && this.now() - Date.parse(info.renewed_at) > info.term ? Date.parse(info.renewed_at) + info.term : 0,
      blocked: info.blocked, blockedUntil: Number(info.blocked_for) ? this.now() + Number(info.blocked_for) : 0,
      since: (info.leader ? Date.parse(info.elected_at) || last?.time : vacantSince) || 0,
    });
    this.left(election, info.expires_in);
    return info;
  }

  left(election, milliseconds) {
    election.ends = election.leader ? this.now() + Number(milliseconds) : 0;
    election.asked = this.now();
  }

  // Empty if there is none, or if only a hold-off keeps the lease.
  leaderOf(election) {
    return isHeldOff(election) ? '' : election.leader;
  }

  // Whether a snapshot has dropped the election, and no read has confirmed its vacancy. It may just be hidden from the caller.
  isUnknown({ leader, hasVanished, seen }) {
    return !leader && !!hasVanished && seen !== this.generation;
  }

  // What keeps the election from having a leader, and until when. Empty if nothing does.
  block(election) {
    if (this.leaderOf(election)) return '';
    const [blocked, until] = election.leader ? ['hold_off', election.ends] : [election.blocked, election.blockedUntil];
    if (!blocked) return (election.waitingUntil > Date.now() && election.error) || '';
    const left = until - this.now();
    return (BLOCKS[blocked] || blocked) + (left > 0 ? ` until ${clock(until)} (${seconds(left)})` : '');
  }

  // The metrics report no leader for an election that is required or has candidates. The stream may not list it.
  missing(kind, name, milliseconds, reason) {
    const election = this.at(kind, name);
    if (!election.leader && milliseconds) election.since ||= this.now() - milliseconds;
    return Object.assign(election, { waitingUntil: Date.now() + WAITING, error: ERRORS[reason] });
  }

  // A hold-off keeps the lease of a dead leader. The metrics lag, and clocks can differ, so both signs are needed.
  isOverdue(election) {
    const { leader, overdueAt, waitingUntil } = election;
    return isHeldOff(election) || (!!leader && !!overdueAt && (waitingUntil > Date.now() || this.isHoldingOff));
  }

  keepsFailing({ failedLeases }) {
    return failedLeases >= FAILURES;
  }

  // A problem that an election can have despite a lease. Empty if there is none.
  warning(election) {
    if (isHeldOff(election)) return `${leaderLabel(election.leader)} has stopped renewing its lease`;
    if (this.isOverdue(election)) return 'Stopped renewing; no successor until the lease expires';
    return this.keepsFailing(election) ? `Work keeps failing: ${election.failedLeases} times in 15 minutes` : '';
  }

  // A missing leader is a problem for a shard or required election, while candidates wait, and for an hour after a lease has expired.
  // So is a lease that its leader has not restored in a hold-off.
  // An election that its leader has resigned, and that has no candidates, is merely unused.
  lacksLeader(election) {
    if (this.isOverdue(election)) return true;
    const { leader, group, isInterrupted, waitingUntil, changes } = election;
    const last = changes.at(-1);
    return !leader && ((!!group && !group.isStopped) || !!isInterrupted || waitingUntil > Date.now() || (last?.action === 'expired' && last.time > this.now() - HOUR && !isMarker(last.leader)));
  }

  // A job has no leader between its runs, which is not a vacancy.
  idle(election) {
    return (this.jobs.has(election.key) || !!election.isRetired) && !election.leader && !election.blocked && !(election.waitingUntil > Date.now());
  }

  active() {
    regroup(this);
    return [...this.all.values()].filter((election) => !this.idle(election) && !election.unlisted && (!election.isDenied || election.group));
  }

  paused(elections = this.active()) {
    return elections.filter((election) => pauseHost(election.leader));
  }

  // Fencing tokens follow the clock, so the lowest one belongs to the oldest lease of any pause.
  longestPaused() {
    return this.paused([...this.all.values()]).reduce((a, b) => (a && Number(a.token) <= Number(b.token) ? a : b), null);
  }

  // A snapshot omits a lease that has ended. Only the history shows whether it expired, which lacksLeader() depends on.
  // No event reports that a leader has restored its lease in a hold-off.
  unconfirmed() {
    const hasLeftHoldOff = (e) => e.blocked === 'hold_off' && e.blockedUntil && e.blockedUntil < this.now();
    return [...this.all.values()].filter((e) => !e.isDenied && (e.isDoubted || (!e.leader && (e.hasVanished || e.isInterrupted || hasLeftHoldOff(e)))))
      .sort((a, b) => this.isUnknown(b) - this.isUnknown(a) || (a.asked || 0) - (b.asked || 0));
  }

  // A group replaces its shards, at the position of the first one.
  rows(elections = this.active()) {
    return [...new Set(elections.map((election) => election.group || election))];
  }

  // How often the leader has changed recently.
  restless(election, period = HOUR) {
    const from = this.now() - period;
    return election.changes.filter((c) => BEGINS.has(c.action) && c.time > from).length;
  }

  // Who led when, between `from` and now: [{from, to, leader}]. An empty leader: nobody, or not known.
  reigns(election, from) {
    const now = this.now();
    const found = [];
    let open = null;
    if (!election.changes.length && !election.since) return found;
    const close = (to) => {
      if (open && to > from) found.push({ from: Math.max(open.from, from), to, leader: open.leader });
      open = null;
    };
    for (const { time, action, leader } of election.changes) {
      close(time);
      if (BEGINS.has(action)) open = { from: time, leader };
    }
    if (!election.leader) close(election.changes.at(-1)?.time ?? now);
    else if (open?.leader !== election.leader) open = { from: election.since || from, leader: election.leader };
    close(now);
    return found;
  }

  // Those to show, in order.
  list({ search = '', kind = '', order = 'name' }) {
    const matches = matcher(search);
    const details = (e) => [leaderLabel(this.leaderOf(e)), e.leader && e.metadata, this.block(e), this.warning(e),
      ...(e.group?.members.map(({ name }) => name) ?? [])];
    const found = this.active().filter((e) => (!kind || e.kind === kind) && matches(e, () => details(e)));
    const byName = (a, b) => (a.key < b.key ? -1 : 1);
    const last = (e) => e.changes.at(-1)?.time ?? 0;
    const orders = {
      name: byName,
      recent: (a, b) => last(b) - last(a) || byName(a, b),
      restless: (a, b) => this.restless(b) - this.restless(a) || byName(a, b),
      vacant: (a, b) => this.lacksLeader(b) - this.lacksLeader(a) || !!a.leader - !!b.leader || byName(a, b),
      leader: (a, b) => (a.leader === b.leader ? byName(a, b) : a.leader < b.leader ? -1 : 1),
    };
    return this.rows(found.sort(orders[order] || byName));
  }
}
