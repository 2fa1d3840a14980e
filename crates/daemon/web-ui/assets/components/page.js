// The parts that pages are made of.

import { element, visible } from "../core/dom.js";
import { ago, dateTime } from "../core/format.js";
import { href } from "../core/router.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/dom.js").Child} Child
 * @typedef {Child | Child[]} Content
 * @typedef {"good" | "progress" | "bad" | "idle"} Meaning
 */

/**
 * @param {string} title
 * @param {{ tags?: Content, summary?: Content, actions?: Content, parent?: [label: string, href: string] }} [parts]
 */
export function pageHead(title, parts = {}) {
  const { tags, summary, actions, parent } = parts;
  return element(
    "div",
    { class: "page-head", key: "head" },
    element(
      "div",
      { class: "heading" },
      parent && element("a", { class: "parent", href: parent[1] }, parent[0]),
      element("div", { class: "title" }, element("h1", {}, title), tags),
      summary && element("div", { class: "summary muted" }, summary),
    ),
    element("div", { class: "actions" }, actions),
  );
}

/**
 * @param {string} title
 * @param {...Content} children
 */
export function section(title, ...children) {
  return element("section", { class: "section", key: `section ${title}` }, element("h2", {}, title), ...children);
}

/**
 * @param {string} text
 * @param {Meaning} [meaning]
 */
export function tag(text, meaning = "idle") {
  return element("span", { class: `tag ${meaning}` }, text);
}

/**
 * Returns a link to an object.
 *
 * @param {string} path
 * @param {string} name
 */
export function link(path, name, text = name) {
  return element("a", { href: href(path, name) }, text);
}

/**
 * @param {string} label
 * @param {[text: string, href: string, isCurrent: boolean][]} entries
 */
export function tabs(label, entries) {
  const links = entries.map(([text, href, isCurrent]) => element("a", { href, "aria-current": isCurrent && "page" }, text));
  return element("nav", { class: "tabs", key: "tabs", "aria-label": label }, links);
}

/**
 * Lists terms with their values. Those without a value are left out.
 *
 * @param {[term: string, value: Content][]} entries
 */
export function facts(entries) {
  const known = entries.filter(([, value]) => visible([value].flat()).length > 0);
  return element("dl", { class: "facts card" }, known.flatMap(([term, value]) => [element("dt", {}, term), element("dd", {}, value)]));
}

/**
 * @param {Content} text
 * @param {Meaning} [meaning]
 */
export function notice(text, meaning = "idle") {
  return element("div", { class: `notice ${meaning}`, role: meaning === "bad" && "alert" }, text);
}

/**
 * Says that there is nothing, and which command would change that.
 *
 * @param {string} text
 * @param {string} [command]
 */
export function emptyState(text, command) {
  return element("div", { class: "empty" }, element("p", {}, text), command && commandBlock(command));
}

/**
 * @param {string} kind
 * @param {string} name
 */
export function notFound(kind, name) {
  return element("div", { class: "empty" }, element("h1", {}, "Not found"), element("p", {}, `There is no ${kind} “${name}”.`));
}

/**
 * Shows a response, or why there is none.
 *
 * @template T
 * @param {import("../core/resources.js").Resource<T>} resource
 * @param {(value: T) => Content} content
 */
export function loaded({ value, error }, content) {
  if (value === undefined) {
    return error ? notice(error, "bad") : element("p", { class: "muted", "aria-busy": "true" }, "Loading…");
  }
  return element(
    "div",
    { class: "column" },
    error && notice(`This is outdated: ${error}`, "bad"),
    element("div", { class: error ? "column stale" : "column", key: "value" }, content(value)),
  );
}

/**
 * @param {number} milliseconds since 1970-01-01 UTC
 * @param {number} [now]
 */
export function relativeTime(milliseconds, now) {
  return element("time", { title: dateTime(milliseconds) }, ago(milliseconds, now));
}

/**
 * Shows the parts of a message that are in backticks as code. Not for the output of programs, whose backticks must stay.
 *
 * @param {string} text
 */
export function withInlineCode(text) {
  return text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? commandCode(part) : part));
}

/** @param {string} text */
function commandCode(text) {
  // Lines would otherwise break after the dashes of a flag.
  const parts = text.split(/(--[a-z-]{1,24})/).map((part, index) => (index % 2 ? element("span", { class: "flag" }, part) : part));
  return element("code", {}, parts);
}

/**
 * Shows a command line, with a button that copies it.
 *
 * @param {string} text
 * @param {string} [shown] the same with hidden values
 */
export function commandBlock(text, shown = text) {
  const copy = async (/** @type {{ currentTarget: HTMLElement }} */ { currentTarget: button }) => {
    await navigator.clipboard.writeText(text);
    button.textContent = "Copied";
  };
  return element(
    "div",
    { class: "command" },
    commandCode(shown),
    // Browsers have no clipboard for plain HTTP from another computer.
    globalThis.isSecureContext && element("button", { type: "button", class: "small copy", onclick: copy }, "Copy"),
  );
}

/** @type {WeakSet<Element>} */
const busyButtons = new WeakSet();

/**
 * Returns a button that acts on the cluster. It is disabled while the state is not live, and shows the error of its action.
 *
 * @param {App} app
 * @param {string} label
 * @param {() => unknown} action
 * @param {import("../core/dom.js").Properties} [properties]
 */
export function actionButton(app, label, action, properties = {}) {
  const onclick = async (/** @type {{ currentTarget: Element }} */ { currentTarget: button }) => {
    if (busyButtons.has(button)) return;
    busyButtons.add(button);
    try {
      await action();
    } catch (reason) {
      app.showError(reason);
    }
    busyButtons.delete(button);
  };
  const disabled = !app.isLive || !!properties.disabled;
  return element("button", { type: "button", ...properties, "data-action": true, disabled, onclick }, label);
}
