// The difference between two specifications, line by line. Pure.

/**
 * @typedef {{ kind: "same" | "added" | "removed", text: string }} DiffLine
 */

/** Lines around a change that are shown with it. */
const CONTEXT = 2;

/**
 * Returns the lines of a specification: one for each value, with its path.
 *
 * @param {unknown} value
 * @param {string} [path]
 * @returns {string[]}
 */
export function lines(value, path = "") {
  if (value === null || typeof value !== "object") return [`${path}: ${JSON.stringify(value)}`];
  const entries = Array.isArray(value)
    ? value.map((item) => /** @type {const} */ ([`${path}[]`, item]))
    : Object.entries(value).map(([name, item]) => /** @type {const} */ ([path ? `${path}.${name}` : name, item]));
  return entries.flatMap(([name, item]) => lines(item, name));
}

/**
 * Returns the difference between two lists of lines, from their longest common subsequence.
 *
 * @param {string[]} before
 * @param {string[]} after
 * @returns {DiffLine[]}
 */
export function diff(before, after) {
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
 * Removes lines that are far from any change.
 *
 * @param {DiffLine[]} all
 */
export function withContext(all) {
  const isNear = (/** @type {number} */ index) =>
    all.slice(Math.max(0, index - CONTEXT), index + CONTEXT + 1).some((line) => line.kind !== "same");
  return all.filter((_, index) => isNear(index));
}
