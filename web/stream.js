// Follows the changes of all elections, and reconnects after a failure.
//
// Without HTTP/2, all tabs share six connections to an agent. Only the tab that was shown last therefore keeps its stream open.
// The others read a snapshot every few seconds while they are visible.
import { events } from './api.js';

const PATH = 'elections/*/events?include_vacant=true';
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
  claimedAt = 0; // When this tab took over the open stream, or 0 if another tab has it.
  isComplete = false; // Whether the open stream has delivered its snapshot.
  wake = () => {};

  /** @param {Listener} listener */
  constructor(listener) {
    this.listener = listener;
    this.tabs.addEventListener('message', ({ data }) => this.onClaim(data));
    document.addEventListener('visibilitychange', () => this.claim());
    addEventListener('pagehide', () => { if (this.claimedAt) this.tabs.postMessage(0); });
  }

  claim() {
    if (document.hidden) return;
    this.claimedAt = Date.now() + Math.random(); // The fraction breaks ties.
    this.tabs.postMessage(this.claimedAt);
    this.wake();
  }

  /** @param {number} time When another tab claimed the stream, or 0 if that tab has closed. */
  onClaim(time) {
    if (!time) {
      this.claim();
    } else if (time < this.claimedAt) {
      this.tabs.postMessage(this.claimedAt);
    } else if (this.claimedAt) {
      this.claimedAt = 0;
      if (this.isComplete) this.controller.abort(NO_FAILURE);
    }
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
        if (this.isComplete && !this.claimedAt) return null;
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
      } else if (!this.claimedAt) {
        await this.sleep(POLL_MS);
      }
      if (document.hidden && !this.claimedAt) {
        this.listener.interrupt(null);
        await this.sleep(Infinity);
      }
    }
  }
}
