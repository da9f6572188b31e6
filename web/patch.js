// Updates elements in place, so that the selection, the focus and the scroll position survive an update.
import { h } from './dom.js';

/** @type {(node: Node) => boolean} */
const isInUse = (node) => node.contains(document.activeElement) || getSelection().containsNode(node, true);

/**
 * Makes `nodes` the children of `parent`. A node that moves loses the focus and the selection, so the others move around it.
 * @type {(parent: Element, nodes: ChildNode[]) => void}
 */
export function arrange(parent, nodes) {
  const wanted = new Set(nodes);
  for (const child of [...parent.childNodes]) {
    if (!wanted.has(child)) child.remove();
  }
  let next = parent.firstChild;
  for (const node of nodes) {
    const isAhead = node.parentNode === parent && next && next.compareDocumentPosition(node) & Node.DOCUMENT_POSITION_FOLLOWING;
    if (node === next || (isAhead && isInUse(node))) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/** @type {(old: Element, fresh: Element) => void} */
function copyAttributes(old, fresh) {
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) === value) continue;
    // The Content-Security-Policy forbids setting the attribute `style`.
    if (name === 'style') /** @type {HTMLElement} */ (old).style.cssText = value;
    else old.setAttribute(name, value);
  }
}

/** @type {(node: Node) => string} */
const identity = (node) => `${node.nodeName} ${node instanceof HTMLElement ? node.dataset.key ?? '' : ''}`;

/** @type {(parent: Element, template: Element) => void} */
function copyChildren(parent, template) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const child of parent.childNodes) {
    if (!unused.has(identity(child))) unused.set(identity(child), []);
    unused.get(identity(child)).push(child);
  }
  arrange(parent, [...template.childNodes].map((fresh) => {
    const old = unused.get(identity(fresh))?.shift();
    if (!old || old.isEqualNode(fresh)) return old ?? fresh;
    if (old instanceof Element && fresh instanceof Element) {
      copyAttributes(old, fresh);
      copyChildren(old, fresh);
    } else {
      old.nodeValue = fresh.nodeValue;
    }
    return old;
  }));
}

/**
 * Like replaceChildren(), but reuses each node that has the same tag and `data-key`. Event listeners are not copied.
 * @type {(parent: Element, ...children: (Node | string | undefined)[]) => void}
 */
export function patch(parent, ...children) {
  copyChildren(parent, h('div', {}, ...children));
}
