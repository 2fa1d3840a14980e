// Rendering: elements are described as plain objects, and the document is changed where it differs from them.
//
// Text always becomes a text node. There is no way to pass markup, so that text of users has no effect but to be shown.

/**
 * @typedef {string | number | boolean | null | undefined} Value
 * @typedef {{ [name: string]: Value | ((event: any) => unknown) }} Properties
 * @typedef {{ tag: string, properties: Properties, children: (VirtualElement | string)[] }} VirtualElement
 * @typedef {VirtualElement | Value} Child
 */

const SVG_NAMESPACE = "http://www.w3.org/2000/svg";
const SVG_TAGS = new Set(["svg", "path", "line", "text", "title", "g", "rect", "circle"]);
/** These are the state of a control, and not attributes. */
const STATE = new Set(["value", "checked"]);

/**
 * Describes an element. `key` identifies it among its siblings, and the children of one with `managed` are left alone.
 *
 * @param {string} tag
 * @param {Properties} [properties]
 * @param {...(Child | Child[])} children
 * @returns {VirtualElement}
 */
export function element(tag, properties = {}, ...children) {
  return { tag, properties, children: visible(children.flat()) };
}

/**
 * Returns the children that are elements or text.
 *
 * @param {Child[]} children
 */
export function visible(children) {
  const isShown = (/** @type {Child} */ child) => child !== null && child !== undefined && child !== "" && typeof child !== "boolean";
  const shown = /** @type {(VirtualElement | string | number)[]} */ (children.filter(isShown));
  return shown.map((child) => (typeof child === "number" ? String(child) : child));
}

/**
 * Makes the children of an element equal to the description.
 *
 * @param {Element} parent
 * @param {(VirtualElement | string)[]} children
 */
export function render(parent, children) {
  /** @type {Map<string, Element>} */
  const keyed = new Map();
  for (const child of parent.children) {
    const key = keys.get(child);
    if (key !== undefined) keyed.set(key, child);
  }
  let next = parent.firstChild;
  for (const child of children) {
    const node = reuse(next, child, keyed) ?? create(child, parent);
    // Moving an element would take its focus, so those before it give way.
    while (next && next !== node && node.contains(document.activeElement)) {
      const following = next.nextSibling;
      next.remove();
      next = following;
    }
    if (node === next) {
      next = next.nextSibling;
    } else {
      parent.insertBefore(node, next);
    }
    if (typeof child !== "string") update(/** @type {Element} */ (node), child);
  }
  while (next) {
    const following = next.nextSibling;
    next.remove();
    next = following;
  }
}

/** @type {WeakMap<Element, string>} */
const keys = new WeakMap();
/** @type {WeakMap<Element, Properties>} */
const lastProperties = new WeakMap();

/**
 * @param {ChildNode | null} next
 * @param {VirtualElement | string} child
 * @param {Map<string, Element>} keyed
 * @returns {ChildNode | undefined}
 */
function reuse(next, child, keyed) {
  if (typeof child === "string") {
    if (next?.nodeType !== Node.TEXT_NODE) return undefined;
    if (next.textContent !== child) next.textContent = child;
    return next;
  }
  const { key } = child.properties;
  if (key !== undefined) {
    const known = keyed.get(String(key));
    keyed.delete(String(key));
    return known?.localName === child.tag ? known : undefined;
  }
  const isSame = next instanceof Element && next.localName === child.tag && !keys.has(next);
  return isSame ? next : undefined;
}

/**
 * @param {VirtualElement | string} child
 * @param {Element} parent
 * @returns {ChildNode}
 */
function create(child, parent) {
  if (typeof child === "string") return document.createTextNode(child);
  const isSvg = child.tag === "svg" || (SVG_TAGS.has(child.tag) && parent.namespaceURI === SVG_NAMESPACE);
  const created = isSvg ? document.createElementNS(SVG_NAMESPACE, child.tag) : document.createElement(child.tag);
  if (child.properties.key !== undefined) keys.set(created, String(child.properties.key));
  return created;
}

/**
 * @param {Element} target
 * @param {VirtualElement} description
 */
function update(target, { properties, children }) {
  const previous = lastProperties.get(target) ?? {};
  lastProperties.set(target, properties);
  // The options of a `select` must exist before its value is set.
  if (!properties.managed) render(target, children);
  for (const name of new Set([...Object.keys(previous), ...Object.keys(properties)])) {
    if (name === "key" || name === "managed") continue;
    const value = properties[name];
    if (typeof value === "function" || name.startsWith("on")) {
      /** @type {any} */ (target)[name] = value ?? null;
    } else if (STATE.has(name)) {
      // What the user has changed since stays.
      if (previous[name] !== value) /** @type {any} */ (target)[name] = value ?? "";
    } else if (value === undefined || value === null || value === false) {
      target.removeAttribute(name);
    } else if (previous[name] !== value) {
      target.setAttribute(name, value === true ? "" : String(value));
    }
  }
}
