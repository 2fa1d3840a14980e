// The difference between two specifications, line by line.

import { element } from "../core/dom.js";
import { shownVariable, valuesButton } from "./values.js";

/**
 * @typedef {{ kind: "same" | "added" | "removed", text: string }} DiffLine
 */

/** The largest table of a comparison. A range of ports has thousands of lines. */
const CELLS_MAX = 1_000_000;
const LINES_SHOWN_MAX = 500;
const VARIABLE = /^(\S*\bEnv\[\]: )"([^]*)"$/;

/**
 * Returns the lines of a specification: one for each value, with its path.
 *
 * @param {unknown} value
 * @param {string} [path]
 * @returns {string[]}
 */
function lines(value, path = "") {
  if (value === null || value === undefined) return [];
  if (typeof value !== "object") return [`${path}: ${JSON.stringify(value)}`];
  const entries = Array.isArray(value)
    ? value.map((item) => /** @type {const} */ ([`${path}[]`, item]))
    : Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, item]) => /** @type {const} */ ([path ? `${path}.${name}` : name, item]));
  return entries.flatMap(([name, item]) => lines(item, name));
}

/**
 * Returns the difference between two lists of lines, from their longest common subsequence.
 *
 * @param {string[]} before
 * @param {string[]} after
 * @returns {DiffLine[]}
 */
function diff(before, after) {
  /** @type {number[][]} */
  const common = Array.from({ length: before.length + 1 }, () => new Array(after.length + 1).fill(0));
  for (let i = before.length - 1; i >= 0; i -= 1) {
    for (let j = after.length - 1; j >= 0; j -= 1) {
      common[i][j] = before[i] === after[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  /** @type {DiffLine[]} */
  const result = [];
  let [i, j] = [0, 0];
  while (i < before.length || j < after.length) {
    if (i < before.length && j < after.length && before[i] === after[j]) {
      result.push({ kind: "same", text: before[i] });
      [i, j] = [i + 1, j + 1];
    } else if (j >= after.length || (i < before.length && common[i + 1][j] >= common[i][j + 1])) {
      result.push({ kind: "removed", text: before[i] });
      i += 1;
    } else {
      result.push({ kind: "added", text: after[j] });
      j += 1;
    }
  }
  return result;
}

/**
 * Returns the lines in which two values differ.
 *
 * @param {unknown} before
 * @param {unknown} after
 * @returns {DiffLine[]}
 */
export function changes(before, after) {
  const [a, b] = [lines(before), lines(after)];
  let start = 0;
  while (start < a.length && a[start] === b[start]) start += 1;
  const [removed, added] = [a.slice(start), b.slice(start)];
  while (removed.length > 0 && removed.at(-1) === added.at(-1)) {
    removed.pop();
    added.pop();
  }
  if (removed.length * added.length > CELLS_MAX) return [...diff(removed, []), ...diff([], added)];
  return diff(removed, added).filter((line) => line.kind !== "same");
}

/** @param {DiffLine[]} changed */
export function diffBlock(changed) {
  if (changed.length === 0) return element("p", { class: "muted" }, "No visible field differs.");
  const shown = changed.slice(0, LINES_SHOWN_MAX);
  const line = (/** @type {DiffLine} */ { kind, text }) =>
    element("span", { class: kind }, `${kind === "added" ? "+" : "−"} ${text.replace(VARIABLE, (_, path, entry) => `${path}"${shownVariable(entry)}"`)}`);
  const rest = changed.length > shown.length && element("span", {}, `and ${changed.length - shown.length} more lines`);
  const block = () => element("pre", { class: "diff" }, shown.map(line), rest);
  if (!shown.some(({ text }) => VARIABLE.test(text))) return block();
  return {
    ...element("div", { class: "notices" }),
    // Dialogs keep their preview, while the values are shown and hidden.
    get children() {
      return [block(), valuesButton()];
    },
  };
}
