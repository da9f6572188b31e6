// Follows the changes of all elections, and reconnects after a failure.
//
// Without HTTP/2, all tabs share six connections to an agent. Only the three tabs that were shown last then keep their streams open.
// The others read a snapshot every few seconds while they are visible.
import { events } from './api.js';

const PATH = 'elections/*/events?include_vacant=true&include_expired=true';
const STREAMS_MAX = 3;
const NAVIGATION = /** @type {PerformanceNavigationTiming} */ (performance.getEntriesByType('navigation')[0]);
const IS_MULTIPLEXED = /^h[23]/.test(NAVIGATION?.nextHopProtocol);
const POLL_MS = 2e3;
const RETRY_MS = 500;
const RETRY_MAX_MS = 10e3;
const NO_FAILURE = new Error('the page closed the event stream');

/**
 * @typedef {object} Listener
 * @property {() => void} begin A snapshot follows.
 * @property {(event: object) => void} take
 * @property {() => void} alive The agent has sent something.
 * @property {(failure: Error | null) => void} interrupt Changes are being missed. Without a failure, the tab is hidden.
 */

export class Stream {
  controller = new AbortController();
  tabs = new BroadcastChannel('stream');
  id = Math.random(); // Also breaks ties between tabs.
  shownAt = this.id;
  /** @type {Map<number, number>} */
  others = new Map(); // When each other tab was last shown, by its ID.
  isComplete = false; // Whether the open stream has delivered its snapshot.
  wake = () => {};

  /** @param {Listener} listener */
  constructor(listener) {
    this.listener = listener;
    this.tabs.addEventListener('message', ({ data }) => this.onClaim(data));
    document.addEventListener('visibilitychange', () => { if (!document.hidden) this.claim(); });
    addEventListener('pagehide', () => this.tabs.postMessage({ id: this.id, shownAt: null }));
  }

  get keepsStream() {
    return IS_MULTIPLEXED || [...this.others.values()].filter((time) => time > this.shownAt).length < STREAMS_MAX;
  }

  announce() {
    this.tabs.postMessage({ id: this.id, shownAt: this.shownAt });
  }

  claim() {
    if (!document.hidden) this.shownAt = Date.now() + this.id;
    this.announce();
    this.wake();
  }

  /** @param {{id: number, shownAt: number | null}} tab Another tab. It has closed if `shownAt` is null. */
  onClaim({ id, shownAt }) {
    const keptStream = this.keepsStream;
    if (shownAt === null) {
      this.others.delete(id);
    } else {
      if (!this.others.has(id)) this.announce();
      this.others.set(id, shownAt);
    }
    if (this.keepsStream === keptStream) return;
    if (this.keepsStream) this.wake();
    else if (this.isComplete) this.controller.abort(NO_FAILURE);
  }

  /** Reads a new snapshot. */
  restart() {
    this.controller.abort(NO_FAILURE);
    this.wake();
  }

  /**
   * Ends early when the tab is shown.
   * @type {(milliseconds: number) => Promise<void>}
   */
  sleep(milliseconds) {
    return new Promise((resolve) => {
      this.wake = resolve;
      if (milliseconds < Infinity) setTimeout(resolve, milliseconds);
    });
  }

  /** @returns {Promise<Error | null>} Why the stream ended, or null if the page closed it. */
  async read() {
    this.controller = new AbortController();
    this.isComplete = false;
    this.listener.begin();
    try {
      for await (const event of events(PATH, this.listener.alive, this.controller)) {
        this.listener.take(event);
        this.isComplete ||= event.action === 'complete';
        if (this.isComplete && !this.keepsStream) return null;
      }
      return new Error('the agent closed the event stream');
    } catch (error) {
      return this.controller.signal.reason === NO_FAILURE ? null : error;
    }
  }

  async follow() {
    this.claim();
    for (let retry = RETRY_MS; ; retry = Math.min(2 * retry, RETRY_MAX_MS)) {
      const failure = await this.read();
      if (this.isComplete) retry = RETRY_MS;
      if (failure) {
        this.listener.interrupt(failure);
        await this.sleep(retry * (0.75 + Math.random() / 2));
      } else if (!this.keepsStream) {
        await this.sleep(POLL_MS);
      }
      if (document.hidden && !this.keepsStream) {
        this.listener.interrupt(null);
        await this.sleep(Infinity);
      }
    }
  }
}
