// The search fields of the tables. Their values are kept in the address, so that they survive a reload.
import { by, h } from './dom.js';

/**
 * Restores the fields with these IDs, and calls `changed` after each input.
 * @type {(ids: string[], changed: () => void) => void}
 */
export function bindFields(ids, changed) {
  for (const id of ids) {
    const field = /** @type {HTMLInputElement | HTMLSelectElement} */ (by(id));
    const saved = new URLSearchParams(location.search).get(id);
    if (saved && id === 'kind') field.append(h('option', { value: saved }, saved)); // The kinds are not known yet.
    if (saved) field.value = saved;
    field.addEventListener('input', () => {
      changed();
      const address = new URL(location.href);
      if (field.value) address.searchParams.set(id, field.value);
      else address.searchParams.delete(id);
      history.replaceState(null, '', address);
    });
  }
}

/**
 * Returns a test for whether a row contains every word of `search`. `details` returns the row's other texts.
 * The kind `default` is not shown, so it matches only in a full name such as "default/job".
 * @type {(search: string) => (row: {kind: string, name: string}, details: () => (string | undefined)[]) => boolean}
 */
export function matcher(search) {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  return ({ kind, name }, details) => {
    if (!words.length) return true;
    const fullName = `${kind}/${name}`.toLowerCase();
    const text = [kind === 'default' ? name : fullName, ...details()].join(' ').toLowerCase();
    return words.every((word) => text.includes(word) || (word.includes('/') && fullName.startsWith(word)));
  };
}
