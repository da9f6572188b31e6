// The form that asks for a bearer token.
import { signedIn, signIn } from './api.js';
import { by, say } from './dom.js';

const REQUIRED = 'This agent requires a bearer token.';
const REJECTED = 'The agent rejected this token. Enter another one.';
const MALFORMED = 'This token is malformed: it has a character that is not printable ASCII, such as a curly quote.';

const dialog = /** @type {HTMLDialogElement} */ (by('sign-in'));
const field = /** @type {HTMLInputElement} */ (by('token'));
let isDismissed = false;

/** @type {(text: string) => void} */
const explain = (text) => say(by('sign-in-why'), text);

/**
 * Opens the form if a request failed for lack of a valid token, unless the user has closed it.
 * @param {{status?: number, token?: string | null}} error
 */
export function refused({ status, token }) {
  if (status !== 401 && status !== 403) return;
  by('key').hidden = false;
  if (status !== 401 || token !== signedIn() || dialog.open || isDismissed) return;
  explain(token ? REJECTED : REQUIRED);
  dialog.showModal();
}

/** Call when the agent accepts the current token again. */
export function accepted() {
  isDismissed = false;
  explain(REQUIRED);
}

by('key').hidden = by('sign-out').hidden = !signedIn();
if (signedIn()) say(by('key'), 'Change token');
by('key').addEventListener('click', () => dialog.showModal());
field.addEventListener('input', () => explain(REQUIRED));

dialog.addEventListener('submit', (event) => {
  const choice = /** @type {HTMLButtonElement} */ (event.submitter).value;
  const token = choice === 'ok' ? field.value.trim() : '';
  if (/[^ -~]/.test(token)) {
    event.preventDefault();
    explain(MALFORMED);
  } else if (choice !== 'cancel') {
    signIn(token);
    location.reload(); // Another token may see other elections.
  }
});

dialog.addEventListener('close', () => {
  isDismissed = true;
  field.value = '';
  explain(REQUIRED);
});
