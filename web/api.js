// What the page asks of the agent. Addresses are relative, so that it works behind a proxy's path, too.

const KEY = 'election-agent-token';

export class Refused extends Error {
  constructor(status, { code, message }, token) {
    super(message);
    this.status = status;
    this.code = code; // undefined if the response came from a proxy
    this.token = token; // who was refused, while somebody else may have signed in
  }
}

export const signedIn = () => sessionStorage.getItem(KEY);

export function signIn(token) {
  if (token) sessionStorage.setItem(KEY, token);
  else sessionStorage.removeItem(KEY);
}

async function ask(method, path, { body, accept = 'application/json', signal } = {}) {
  // Without the second header, a 401 response offers Basic authentication, and Firefox shows its own password dialog.
  const headers = { accept, 'x-requested-with': 'status-page' };
  const token = signedIn();
  if (token) headers.authorization = `Bearer ${token}`;
  if (body) headers['content-type'] = 'application/json';
  const answer = await fetch(new URL(path, location.origin + location.pathname), {
    method, headers, signal, body: body && JSON.stringify(body), cache: 'no-store', credentials: 'same-origin',
  }).catch((error) => { throw error instanceof TypeError ? new TypeError('cannot reach the agent') : error; });
  if (!answer.ok) {
    const error = await answer.json().catch(() => null);
    throw new Refused(answer.status, error?.message ? error : { message: `HTTP status ${answer.status}` }, token);
  }
  return answer;
}

const SOON = 8000;
const part = encodeURIComponent;

export const electionPath = (kind, name) => `election/${part(kind)}/${part(name)}`;

export async function json(method, path, body, wait = 0) {
  return (await ask(method, path, { body, signal: AbortSignal.timeout(SOON + wait) })).json();
}

/**
 * Returns the rows of all pages of a list, or fails.
 * @param {string} path
 * @param {Record<string, string>} [query]
 * @param {string} [member] The member that has the rows.
 */
export async function listAll(path, query = {}, member = path) {
  const rows = [];
  const tokens = new Set();
  let token = '';
  do {
    if (tokens.has(token)) throw new Error('the same page arrived twice; if a proxy is in the path, disable its cache and let it forward the query string');
    tokens.add(token);
    const page = await json('GET', `${path}?${new URLSearchParams({ ...query, page_size: '1000', page_token: token })}`);
    rows.push(...page[member]);
    token = page.next_page_token;
  } while (token);
  return rows;
}

// A browser takes "." and ".." for folders: such elections can't be asked for by a path.
export const reachable = (name) => name !== '.' && name !== '..';

export const election = (kind, name) => json('GET', `elections/${part(kind)}/${part(name)}`);

export const checkpoint = (kind, name) => json('GET', `elections/${part(kind)}/${part(name)}/checkpoint`);

// A stream is silent for 15 s at most; after twice that, nobody is there.
const SILENCE = 32000;

// Server-sent events, with the headers that EventSource can't send. Calls `alive` with whatever comes.
// The AbortController `gone` ends the stream.
export async function* events(path, alive, gone) {
  const token = signedIn();
  let timer = 0;
  const hear = () => {
    clearTimeout(timer);
    timer = setTimeout(() => gone.abort(new Error('the event stream timed out')), SILENCE);
  };
  hear();
  try {
    const answer = await ask('GET', path, { accept: 'text/event-stream', signal: gone.signal });
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      hear();
      alive();
      const blocks = (rest + value).split('\n\n');
      rest = blocks.pop();
      for (const block of blocks) {
        const data = block.split('\n').filter((line) => line.startsWith('data: ')).map((line) => line.slice(6)).join('\n');
        if (!data) continue;
        const event = JSON.parse(data);
        if (event.action === 'error') throw new Refused(answer.status, event, token);
        yield event;
      }
    }
  } finally {
    clearTimeout(timer);
    gone.abort();
  }
}

// The page /metrics: name -> [{labels, value}].
export async function metrics() {
  const text = await (await ask('GET', 'metrics', { accept: 'text/plain', signal: AbortSignal.timeout(SOON) })).text();
  const found = new Map();
  for (const line of text.split('\n')) {
    const match = /^([a-z_:]+)(?:\{(.*)\})? (\S+)$/i.exec(line);
    if (!match) continue;
    const labels = {};
    for (const [, key, value] of (match[2] || '').matchAll(/([a-z_]+)="((?:[^"\\]|\\.)*)"/gi)) {
      labels[key] = value.replace(/\\(.)/g, (_, c) => (c === 'n' ? '\n' : c));
    }
    if (!found.has(match[1])) found.set(match[1], []);
    found.get(match[1]).push({ labels, value: Number(match[3]) });
  }
  return found;
}
