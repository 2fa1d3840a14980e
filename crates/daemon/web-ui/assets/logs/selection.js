// The lines that the address of a log selects, and the requests for them. Pure.

import { commandLine } from "../core/command.js";

/**
 * @typedef {import("./log_stream.js").LogLine} LogLine
 * @typedef {{ stack?: string, service?: string, task?: string }} LogSource One of the three.
 */

/**
 * @typedef {object} Selection
 * @property {string} [q] The text to search for.
 * @property {string} [task]
 * @property {string} [range] A number of minutes, or `custom` for the times `from` and `to`.
 * @property {string} [from]
 * @property {string} [to]
 * @property {string} [before] The time at which a page of older lines ends.
 * @property {string} [skip] The number of lines with that time on later pages.
 * @property {string} [at] The time of the line of `task` whose context is shown.
 */

export const PAGE_LINES = 1000;
/** One write of a program has at most this many lines, which share their time. */
export const SAME_TIME_LINES_MAX = 65536;
/** The number of lines that all replicas together send for one page. */
const TRANSFERRED_LINES_MAX = 50 * PAGE_LINES;

/** @param {LogSource} source */
export function logPath({ stack = "", service, task }) {
  if (task) return `/tasks/${encodeURIComponent(task)}/logs`;
  return service ? `/services/${encodeURIComponent(service)}/logs` : `/drover/stacks/${encodeURIComponent(stack)}/logs`;
}

/**
 * Returns the parameters of the API for the text and the range.
 *
 * @param {Selection} selection
 * @param {number} now
 */
export function filters({ q = "", range, from = "", to = "" }, now) {
  if (range === "custom") return { text: q, since: from, until: to };
  return { text: q, since: range ? String(Math.floor(now / 1000 - Number(range) * 60)) : "", until: "" };
}

/** @param {number} replicas */
export function linesPerReplica(replicas) {
  return Math.min(PAGE_LINES, Math.ceil(TRANSFERRED_LINES_MAX / replicas));
}

/** @param {Selection} selection */
export function skippedLines({ skip = "" }) {
  return Math.min(SAME_TIME_LINES_MAX, Math.max(0, parseInt(skip, 10) || 0));
}

/**
 * Selects the page that precedes these lines.
 *
 * @param {Selection} selection
 * @param {LogLine[]} lines
 */
export function olderPage(selection, lines) {
  const before = lines[0].time;
  const shown = lines.filter(({ time }) => time === before).length;
  return { before, skip: String(shown + (selection.before === before ? skippedLines(selection) : 0)) };
}

/**
 * Returns the nanosecond before the time of a line, as Unix time.
 *
 * @param {string} time
 */
export function justBefore(time) {
  const [, seconds, fraction] = /^(.{19})\.(\d{9})Z$/.exec(time) ?? [];
  const milliseconds = Date.parse(`${seconds}Z`);
  if (!fraction || Number.isNaN(milliseconds)) throw new RangeError(`“${time}” is not the time of a line`);
  const digits = String(BigInt(milliseconds) * 1000000n + BigInt(fraction) - 1n);
  return `${digits.slice(0, -9)}.${digits.slice(-9)}`;
}

/**
 * @param {string} name a service or a task
 * @param {Selection} selection
 */
export function logCommand(name, { q, range, from, to }) {
  const flags = range === "custom" ? { grep: q, since: from, until: to } : { grep: q, since: range && `${range}m` };
  return commandLine("service", "logs", ...Object.entries(flags).flatMap(([flag, value]) => (value ? `--${flag}=${value}` : [])), name);
}
