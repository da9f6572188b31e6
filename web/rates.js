// Turns successive readings of the metrics into rates. Behind a proxy, the readings come from different agents.

const PROCESSES_MAX = 100;
const BASE_MS = 120e3; // An older reading would not give a current rate.

/**
 * @typedef {{labels: Record<string, string>, value: number}} Sample
 * @typedef {{time: number, found: Map<string, Sample[]>}} Reading
 */

/** @type {(samples?: Sample[], wanted?: Record<string, string>) => number} */
export const sum = (samples = [], wanted = {}) => samples.reduce((total, { labels, value }) =>
  total + (Object.entries(wanted).every(([key, is]) => labels[key] === is) ? value : 0), 0);

export class Rates {
  /** @type {Map<number, Reading>} */
  readings = new Map(); // The last reading of each process, by its start time, with the newest last.
  alternatedAt = -Infinity;

  /**
   * Returns a function for the rate of a counter per second, which is null until its agent has responded twice.
   * @type {(now: Reading) => (name: string, wanted?: Record<string, string>) => number | null}
   */
  take(now) {
    const process = sum(now.found.get('process_start_time_seconds'));
    if (!process) return () => null;
    const before = this.readings.get(process);
    if (before && [...this.readings.keys()].at(-1) !== process) this.alternatedAt = now.time;
    this.readings.delete(process);
    this.readings.set(process, { time: now.time, found: new Map([...now.found].filter(([name]) => name.includes('_duration_seconds_'))) });
    if (this.readings.size > PROCESSES_MAX) this.readings.delete(this.readings.keys().next().value);
    const elapsed = before ? now.time - before.time : 0;
    return (name, wanted) => (elapsed > 0 && elapsed < BASE_MS
      ? (1e3 * Math.max(0, sum(now.found.get(name), wanted) - sum(before.found.get(name), wanted))) / elapsed : null);
  }

  get hasSeveralAgents() {
    return Date.now() - this.alternatedAt < BASE_MS;
  }
}
