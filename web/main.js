import { election as readElection, json, metrics, signedIn } from './api.js';
import { by, clock, h, pauseHost, say, span } from './dom.js';
import { Elections } from './elections.js';
import { findCheckpointed, groupKey, isHeldOff, keepGroup, readCheckpoints } from './groups.js';
import { HoldOffs, readGroupHoldOffs } from './hold_offs.js';
import { isTroubled, listingAge } from './job.js';
import { Jobs } from './jobs.js';
import { List } from './list.js';
import { One } from './one.js';
import { patch } from './patch.js';
import { Rates, sum } from './rates.js';
import { accepted, refused } from './signin.js';
import { Stream } from './stream.js';

const elections = new Elections();
const list = new List(elections, startOver);
const jobs = new Jobs(elections, () => { if (live) draw(); });
const one = new One(elections, jobs.firstListing);
const holdOffs = new HoldOffs(elections);
const rates = new Rates();

// --- connection state ---

let updated = 0; // when the list was last known to be current; 0: never
let live = false;
let failure = null; // why the event stream ended
let standby = false;
let isMonitor = false;
let storeId = '';

const FAILURES = { UNAVAILABLE: 'Store unavailable', UNAUTHENTICATED: 'Not signed in', DENIED: 'Permission denied' };

function touch() {
  let state = live ? 'Live' : 'Connecting';
  let banner = '';
  if (standby) banner = isMonitor ? 'The application is in standby. No replica can lead.' : 'This agent is in standby. It does not grant or renew leases.';
  if (failure) {
    state = (FAILURES[failure.code] || 'Disconnected') + (updated ? `. Last updated ${clock(updated)}` : '');
    banner = `Current leaders are unknown: ${failure instanceof TypeError ? 'cannot reach the agent' : failure.message}`;
  }
  document.body.classList.toggle('lost', !!failure);
  by('touch').classList.toggle('live', live);
  say(by('touch'), state);
  say(by('banner'), banner);
  by('banner').hidden = !banner;
  say(by('leader-heading'), live ? 'Leader' : 'Last known leader');
  by('elections').hidden = !live && !elections.all.size;
}

// --- the stream of changes ---

let drawing = 0;
function draw() {
  if (!drawing) {
    drawing = setTimeout(() => {
      drawing = 0;
      list.draw();
      summary();
    }, 100);
  }
}

function take(event) {
  const changed = elections.take(event);
  if (event.action === 'complete') updated = Date.now();
  if (event.action === 'complete' && !live) {
    live = true;
    failure = null;
    elections.expireHistories();
    accepted();
    touch();
    look();
  }
  if (live) draw();
  if (changed && !document.hidden) jobs.refresh(); // a job may have started or ended
  if (changed && changed.kind === one.kind && changed.name === one.name) one.refresh();
}

function interrupt(error) {
  live = false;
  failure = error;
  touch();
  if (!error) return;
  refused(error);
  holdOffs.isSuspected ||= error.code === 'UNAVAILABLE';
  one.disconnect();
  figures({ time: Date.now(), found: new Map() });
  look();
}

// Discards everything that is known, and reads a new snapshot.
function startOver() {
  elections.clear();
  stoppedGroupsDueAt = 0;
  list.draw();
  jobs.draw();
  interrupt(null);
  stream.restart();
}

const stream = new Stream({ begin: () => elections.begin(), take, interrupt, alive: () => { if (live) updated = Date.now(); } });

// --- the agent and its store ---

const short = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 3, notation: 'compact' });

function figure(name, value, title = '', isProblem = false) {
  return h('div', { title, 'data-key': name, className: isProblem ? 'problem' : '' }, h('dt', {}, name), h('dd', {}, value));
}

let load = []; // figures from the metrics
let stoppedGroupsFailure = '';

function summary() {
  const active = elections.active();
  const vacant = active.filter((e) => elections.lacksLeader(e));
  const since = vacant.reduce((first, e) => Math.min(first, (e.leader ? e.overdueAt : e.since) || Infinity), Infinity);
  const longest = since < Infinity ? span(Math.max(1e3, elections.now() - since)) : 'Unknown';
  const troubled = [...elections.jobs.values()].filter(isTroubled).length;
  const failing = active.filter((e) => elections.keepsFailing(e));
  const stopped = [...elections.groups.values()].filter(({ isStopped }) => isStopped);
  const jobsAge = listingAge(elections.jobsListedAt);
  const paused = elections.paused(active);
  const pausedSince = elections.longestPaused()?.since;
  patch(by('figures'),
    figure('With leader', live ? short.format(active.filter((e) => e.leader && !pauseHost(e.leader) && !elections.isOverdue(e)).length) : 'Unknown'),
    ...(live && paused.length ? [figure('Paused', short.format(paused.length), 'Elections, shards and jobs that electctl pause holds'),
      figure('Paused for', pausedSince ? span(Math.max(1e3, elections.now() - pausedSince)) : 'Unknown', 'The longest current pause')] : []),
    figure('Without leader', live ? short.format(vacant.length) : 'Unknown',
      'Vacant shards and required elections, and elections with an expired lease or waiting candidates', live && vacant.length > 0),
    ...(live && vacant.length ? [figure('Time without leader', longest, 'The longest current vacancy', true)] : []),
    ...(live && failing.length ? [figure('Failing work', short.format(failing.length), failing.map((e) => e.key).join(', '), true)] : []),
    ...(live && stoppedGroupsFailure ? [figure('Stopped groups', 'Unknown', stoppedGroupsFailure)] : []),
    ...(live && !stoppedGroupsFailure && stopped.length ? [figure('Stopped groups', short.format(stopped.length), stopped.map(({ name }) => name).join(', '))] : []),
    ...(elections.jobs.size ? [figure('Failed or overdue jobs', live ? short.format(troubled) + (jobsAge && ` (${jobsAge})`) : 'Unknown', '', live && troubled > 0)] : []),
    ...load);
}

function figures(now) {
  const rate = rates.take(now);
  const of = 'election_agent_';
  const requests = rate(`${of}request_duration_seconds_count`);
  const streams = now.found.get(`${of}streams`);
  if (now.found.size) isMonitor = sum(now.found.get(`${of}monitor`)) > 0;
  document.body.classList.toggle('monitor', isMonitor);
  holdOffs.noteMetrics(now.found);
  const where = rates.hasSeveralAgents ? ' at one agent' : '';
  load = now.found.size && !isMonitor ? [
    figure(`Requests${where}`, requests === null ? '…' : `${short.format(requests)}/s`),
    figure(`Connections${where}`, `${short.format(sum(now.found.get(`${of}connections`)))} · ${short.format(sum(streams))} streaming`,
      `${sum(streams, { type: 'hold' })} Hold and ${sum(streams, { type: 'observe' })} Observe streams`)] : [];
  const required = (now.found.get(`${of}has_leader`) || []).filter(({ value }) => !value);
  for (const { labels, value } of [...required, ...(now.found.get(`${of}leaderless_seconds`) || [])]) {
    const { leader, kind, name } = elections.missing(labels.kind, labels.election, value * 1e3, labels.reason);
    if (leader) elections.read(readElection(kind, name)).then(draw, () => { /* retried with the next metrics */ });
  }
  for (const { labels, value } of now.found.get(`${of}recent_failed_leases`) || []) {
    elections.at(labels.kind, labels.election).failedLeases = value;
  }
  // A group without members has no leases, so the stream does not report it.
  const shards = now.found.get(`${of}group_shards`) || [];
  shards.forEach(({ labels: { kind, group, state }, value }, i) => {
    const count = state === 'vacant' ? shards[i - 1].value + value : 0; // the sample for owned shards comes first
    if (count && live) keepGroup(elections, kind, group, count, 15e3).hasVacancy = value > 0;
  });
  for (const { labels, value } of now.found.get(`${of}shard_repeated_failures_total`) || []) {
    const group = elections.groups.get(groupKey(labels.kind, labels.group));
    if (group) Object.assign(group, { failures: value }, value > (group.failures || 0) && { failedAt: Date.now() });
  }
  summary();
  if (live) draw();
  const states = now.found.get(`${of}store_node_state`) || [];
  const build = now.found.get(`${of}build_info`)?.[0].labels;
  if (build) {
    say(by('agent'), build.agent);
    by('agent').title = `Version ${build.version} (${build.commit})`;
    document.title = build.agent === 'election-agent' ? 'Election Agent' : `${build.agent} · Election Agent`;
  }
  by('store').hidden = states.length === 0 && !by('store-id').textContent;
  patch(by('nodes'), ...states.filter(({ value }) => value).map(({ labels: { node, state } }) => {
    const operations = `${of}store_operation_duration_seconds`;
    const count = rate(`${operations}_count`, { node });
    const took = count && state !== 'down' ? (1e3 * rate(`${operations}_sum`, { node })) / count : null;
    return h('li', { className: state, 'data-key': node }, h('b', {}, node), ` ${state}`, took === null ? '' : h('span', { className: 'quiet' }, ` ${took.toPrecision(2)} ms`));
  }));
}

let isCheckingGroups = false;

// One group at a time, so that many groups do not use up the caller's rate limit at once.
async function checkGroups() {
  if (isCheckingGroups) return;
  isCheckingGroups = true;
  for (const group of [...elections.groups.values()]) {
    try {
      const mayBeHeldOff = group.hasVacancy || elections.isHoldingOff || list.visible.has(group) || group.shards.some(isHeldOff);
      if (mayBeHeldOff && !group.isStopped) await readGroupHoldOffs(group);
      if (group.isOpen && list.visible.has(group)) await readCheckpoints(group);
      draw();
    } catch {
      draw();
      await new Promise((resolve) => { setTimeout(resolve, 1e3); });
    }
  }
  isCheckingGroups = false;
}

let stoppedGroupsDueAt = 0;

// This lists every checkpoint, so it takes at most 1% of the time. The jobs come first, because their records are checkpoints too.
async function checkStoppedGroups() {
  if (performance.now() < stoppedGroupsDueAt) return;
  stoppedGroupsDueAt = Infinity;
  await jobs.firstListing;
  const began = performance.now();
  stoppedGroupsFailure = await findCheckpointed(elections).then(() => '', (error) => `Cannot list the checkpoints: ${error.message}`);
  const pause = stoppedGroupsFailure ? 30e3 : Math.max(60e3, 100 * (performance.now() - began));
  if (stoppedGroupsDueAt === Infinity) stoppedGroupsDueAt = performance.now() + pause;
  draw();
}

async function look() {
  if (live) {
    checkStatus();
    jobs.refresh();
    jobs.draw();
    holdOffs.check().then(draw);
    checkGroups();
    checkStoppedGroups();
  }
  let found = new Map();
  try {
    found = await metrics();
  } catch { /* they may be switched off */ }
  figures({ time: Date.now(), found });
}

// Detects a hung agent sooner than the stream's timeout does.
async function checkStatus() {
  const checked = stream.controller;
  try {
    const status = await json('GET', 'status');
    standby = status.state === 'standby';
    say(by('store-id'), status.store_id ? `ID ${status.store_id}` : '');
    if (status.store_id) by('store').hidden = false;
    if (status.store_id && storeId && status.store_id !== storeId) startOver();
    storeId = status.store_id || storeId;
  } catch (error) {
    if (error.name === 'TimeoutError') checked.abort(new Error('the agent is not responding'));
  }
}

setInterval(() => { if (live && !document.hidden) look(); }, 5e3);
setInterval(() => {
  touch();
  if (document.hidden) return;
  list.tick();
  jobs.drawAge();
  summary();
  if (live) list.refresh(true);
}, 1e3);
setInterval(() => { if (live && !document.hidden) one.refresh(); }, 1e3);

const authorization = signedIn() ? ' -H "Authorization: Bearer $TOKEN"' : '';
say(by('command'), `curl -N ${new URL('election/demo/hold', location.href)}${authorization} -d '{"candidate":"shell-'$$'","term":5000}'`);

one.follow();
stream.follow();
