// Line charts.

import { element } from "../core/dom.js";
import { timeOfDay } from "../core/format.js";

const WIDTH = 400;
const HEIGHT = 130;
const BOTTOM = 18;
const TOP = 16;
/** The labels of the time axis are minutes, which should differ. */
const SLOTS_MIN = 12;

/**
 * A line of a chart. Values are by time slot.
 *
 * @typedef {{ name: string, values: Map<number, number>, style?: string }} Line
 */

/**
 * @typedef {{ time: number, kind: string, text: string }} Mark An event, at milliseconds since 1970-01-01 UTC.
 * @typedef {{ first: number, last: number, seconds: number, marks: Mark[] }} TimeAxis The covered slots, and the length of one.
 * @typedef {{ limit?: number, isBinary?: boolean }} Scale
 */

/**
 * Draws lines over time.
 *
 * @param {string} title
 * @param {Line[]} lines
 * @param {(value: number) => string} format
 * @param {TimeAxis} slots
 * @param {Scale} [scale]
 */
export function chart(title, lines, format, slots, scale = {}) {
  const { limit } = scale;
  const maximum = axisMaximum(Math.max(0, ...lines.flatMap((line) => [...line.values.values()])), scale);
  const x = (/** @type {number} */ slot) => ((slot - slots.first) / Math.max(1, slots.last - slots.first)) * WIDTH;
  const y = (/** @type {number} */ value) => HEIGHT - BOTTOM - (value / maximum) * (HEIGHT - BOTTOM - TOP);
  const label = (/** @type {number} */ slot) => timeOfDay(slot * slots.seconds * 1000).slice(0, 5);
  const middle = Math.round((slots.first + slots.last) / 2);
  const latest = lines.map((line) => {
    // Nodes may not have completed the last slots yet. An earlier value is not current.
    const value = [...line.values].filter(([slot]) => slot >= slots.last - 2).at(-1)?.[1];
    return `${line.name} ${value === undefined ? "–" : format(value)}`.trim();
  });
  return element(
    "figure",
    { class: "chart card", key: title },
    element("figcaption", {}, element("strong", {}, title), element("span", { class: "muted" }, latest.join(" · "))),
    element(
      "svg",
      { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": `${title}: ${latest.join(", ")}` },
      ...[0, 0.5, 1].map((part) =>
        element("line", { class: "grid", x1: 0, x2: WIDTH, y1: y(part * maximum), y2: y(part * maximum) }),
      ),
      marksBySlot(slots).map(({ slot, kind, time, text }) =>
        element("line", { class: `mark ${kind}`, x1: x(slot), x2: x(slot), y1: TOP, y2: y(0) }, element("title", {}, `${timeOfDay(time)} ${text}`)),
      ),
      !!limit && limit <= maximum && element("line", { class: "limit", x1: 0, x2: WIDTH, y1: y(limit), y2: y(limit) }),
      !!limit && element("text", { x: WIDTH, y: TOP - 5, "text-anchor": "end" }, `limit ${format(limit)}`),
      ...lines.map((line) => element("path", { class: line.style ?? "", d: path(line.values, x, y) })),
      element("text", { x: 0, y: y(maximum) - 5 }, format(maximum)),
      element("text", { x: 0, y: HEIGHT - 4 }, label(slots.first)),
      element("text", { x: WIDTH / 2, y: HEIGHT - 4, "text-anchor": "middle" }, label(middle)),
      element("text", { x: WIDTH, y: HEIGHT - 4, "text-anchor": "end" }, label(slots.last)),
    ),
  );
}

/**
 * Returns the first slot of an axis that fits these slots with data.
 *
 * @param {number[]} slots
 * @param {number} last
 */
export function firstSlot(slots, last) {
  return Math.min(last - SLOTS_MIN, ...slots);
}

/**
 * Returns the marks of the covered time, at most one of a kind per slot.
 *
 * @param {TimeAxis} axis
 */
function marksBySlot({ first, last, seconds, marks }) {
  const placed = marks.map((mark) => ({ ...mark, slot: Math.min(last, Math.floor(mark.time / 1000 / seconds)) }));
  return [...new Map(placed.filter(({ slot }) => slot >= first).map((mark) => [`${mark.slot} ${mark.kind}`, mark])).values()];
}

/**
 * Returns the end of an axis: a round number, or the limit if that is lower and not exceeded.
 *
 * @param {number} highest
 * @param {Scale} scale
 */
export function axisMaximum(highest, { limit, isBinary }) {
  // Labels have two decimal places.
  const round = isBinary ? 2 ** Math.ceil(Math.log2(Math.max(1024, highest))) : niceMaximum(Math.max(0.1, highest));
  return limit ? Math.min(round, Math.max(limit, highest)) : round;
}

/**
 * Returns a path that is interrupted where values are missing.
 *
 * @param {Map<number, number>} values
 * @param {(slot: number) => number} x
 * @param {(value: number) => number} y
 */
function path(values, x, y) {
  let last = NaN;
  const parts = [...values].map(([slot, value]) => {
    const command = slot === last + 1 ? "L" : "M";
    last = slot;
    return `${command}${x(slot).toFixed(1)} ${y(value).toFixed(1)}`;
  });
  return parts.join("");
}

/**
 * Returns the next number of the form 1, 2 or 5 times a power of ten.
 *
 * @param {number} value
 */
export function niceMaximum(value) {
  if (value <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((factor) => factor * power).find((candidate) => candidate >= value * 0.999) ?? 10 * power;
}
