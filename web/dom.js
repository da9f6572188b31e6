// Elements with text in them: what users named can never become markup.

// Directional overrides in a name or an error would display the following text reversed.
const visible = (text) => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (c) => `\\u${c.charCodeAt(0).toString(16)}`);

export function h(tag, props = {}, ...children) {
  const node = document.createElement(tag);
  for (const [key, value] of Object.entries(props)) {
    if (key.startsWith('on')) node.addEventListener(key.slice(2), value);
    else if (key in node && key !== 'list') node[key] = value;
    else node.setAttribute(key, value);
  }
  node.append(...children.filter((child) => child !== null && child !== undefined && child !== '')
    .map((child) => (typeof child === 'string' ? visible(child) : child)));
  return node;
}

export const by = (id) => document.getElementById(id);

// The name of an election as a link to its details, and its kind.
export const link = (kind, name) => [h('a', { href: `#${encodeURIComponent(kind)}/${encodeURIComponent(name)}` }, name.trim() ? name : `"${name}"`),
  kind === 'default' ? '' : h('small', {}, kind)];

// Sets only what has changed: screen readers and selections are left in peace.
export function say(node, text) {
  const shown = visible(`${text}`);
  if (node.textContent !== shown) node.textContent = shown;
}

const STEPS = [[86400e3, 'd'], [3600e3, 'h'], [60e3, 'min'], [1e3, 's']];

// "2 h 5 min": the two greatest units.
export function span(milliseconds) {
  if (milliseconds < 1e3) return `${Math.max(0, Math.round(milliseconds))} ms`;
  const first = STEPS.findIndex(([size]) => milliseconds >= size);
  const [size, unit] = STEPS[first];
  const whole = `${Math.floor(milliseconds / size)} ${unit}`;
  const next = STEPS[first + 1];
  const rest = next ? Math.floor((milliseconds % size) / next[0]) : 0;
  return rest ? `${whole} ${rest} ${next[1]}` : whole;
}

export const seconds = (milliseconds) => span(Math.ceil(milliseconds / 1e3) * 1e3);

const format = (fields) => new Intl.DateTimeFormat(undefined, { hour: '2-digit', minute: '2-digit', timeZoneName: 'short', ...fields });
const CLOCK = format({ second: '2-digit' });
const DAY = format({ month: 'short', day: 'numeric' });
const YEAR = format({ year: 'numeric', month: 'short', day: 'numeric' });

export function clock(time) {
  const distance = Math.abs(Date.now() - time);
  return (distance > 300 * 86400e3 ? YEAR : distance > 20 * 3600e3 ? DAY : CLOCK).format(time);
}

// Spreads consecutive numbers from yellow to violet. Red and its neighbors are reserved for problems.
export const nthHue = (n) => 55 + 220 * ((0.7 + n * 0.618034) % 1);

// A leader has the same color everywhere.
export function hue(name) {
  let hash = 7;
  for (const c of name) hash = (hash * 31 + c.codePointAt(0)) >>> 0;
  return nthHue(hash);
}

export function dot(name) {
  const node = h('i', { className: pauseHost(name) ? 'dot other' : name ? 'dot' : 'dot none', ariaHidden: 'true' });
  if (name) node.style.setProperty('--hue', hue(name));
  return node;
}

// Who led when: a bar from `from` until `to`.
export function reignBar(reigns, from, to, changes) {
  const bar = h('span', { className: 'reigns', role: 'img' });
  bar.setAttribute('aria-label', changes === 1 ? '1 change' : `${changes} changes`);
  const part = (time) => `${(100 * (time - from)) / (to - from)}%`;
  for (const reign of reigns) {
    const piece = h('i', { className: pauseHost(reign.leader) ? 'other' : '', title: `${reign.leader}: ${clock(reign.from)} to ${clock(reign.to)}` });
    piece.style.left = part(reign.from);
    piece.style.width = `calc(${part(from + reign.to - reign.from)} - 1px)`;
    piece.style.setProperty('--hue', hue(reign.leader));
    bar.append(piece);
  }
  return bar;
}

// The host of the `electctl pause` that has this candidate name, or ''. See src/core/pause_name.h.
export const pauseHost = (leader) => /^electctl\/(?:jobs\.)?pause@(.+)\.[0-9a-f]+$/.exec(leader)?.[1] ?? '';

// The lease with which `electctl run` marks a finished command. It ends by expiring.
export const isMarker = (leader) => leader.endsWith('/done');

export const leaderLabel = (leader) => (pauseHost(leader) ? `Paused from ${pauseHost(leader)}` : leader || 'No leader');
