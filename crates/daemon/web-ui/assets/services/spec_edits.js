// Edits of specifications. Pure.

/**
 * @typedef {{ name: string, value: string }} Variable
 * @typedef {{ added: string[], removed: string[] }} EnvironmentChange
 */

/**
 * @param {string} entry `NAME=VALUE`
 * @returns {Variable}
 */
export function parseVariable(entry) {
  const [name, ...value] = entry.split("=");
  return { name, value: value.join("=") };
}

/**
 * Returns the values of `--env-add` and `--env-rm` that lead from one environment to another.
 *
 * @param {Variable[]} before
 * @param {Variable[]} after
 * @returns {EnvironmentChange}
 */
export function environmentChange(before, after) {
  const [old, wanted] = [before, after].map((list) => new Map(list.filter(({ name }) => name).map(({ name, value }) => [name, value])));
  return {
    added: [...wanted].filter(([name, value]) => old.get(name) !== value).map(([name, value]) => `${name}=${value}`),
    removed: [...old.keys()].filter((name) => !wanted.has(name)),
  };
}

/**
 * Applies a change. Other variables stay, also those that somebody else has set meanwhile.
 *
 * @param {string[]} environment
 * @param {EnvironmentChange} change
 */
export function changeEnvironment(environment, { added, removed }) {
  const nameOf = (/** @type {string} */ entry) => parseVariable(entry).name;
  const entries = new Map([...environment, ...added].map((entry) => [nameOf(entry), entry]));
  for (const name of removed) entries.delete(name);
  return [...entries.values()];
}

/**
 * Returns `true` if parsing may have rounded a 64-bit number, so that writing the value back would change it.
 *
 * @param {unknown} value
 * @returns {boolean}
 */
export function hasRoundedNumber(value) {
  if (typeof value === "number") return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === "object" && Object.values(value ?? {}).some(hasRoundedNumber);
}

/**
 * Adds the default tag to an image that has neither a tag nor a digest, as the command line does.
 *
 * @param {string} image
 */
export function withTag(image) {
  return /:[^/]*$/.test(image) ? image : `${image}:latest`;
}
