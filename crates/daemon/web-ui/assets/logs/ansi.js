// Output of programs as styled text. Colors are kept; all other escape sequences are dropped. Pure.

/**
 * Programs do not know the theme, so each color is reduced to a hue that is readable in both: 1 to 6 as in ANSI, or 0.
 *
 * @typedef {{ text: string, hue: number, isBold: boolean, isMatch?: boolean }} Span
 */

/** A control sequence, an operating system command, or another escape sequence (ECMA-48). */
const SEQUENCE = /\x1b(?:\[([ -?]*)([@-~]?)|\][^\x07\x1b]*\x07?|[ -/]*[0-~]?)/g;

/** @param {string} text */
export function plainText(text) {
  return text.replace(SEQUENCE, "");
}

/**
 * @param {string} line
 * @returns {Span[]}
 */
export function parseAnsi(line) {
  const spans = [];
  let [start, style] = [0, { hue: 0, isBold: false }];
  for (const { 0: sequence, 1: parameters, 2: action, index = 0 } of line.matchAll(SEQUENCE)) {
    spans.push({ ...style, text: line.slice(start, index) });
    start = index + sequence.length;
    if (action === "m") style = nextStyle(style, parameters.replace(":2::", ":2:").split(/[;:]/).map(Number));
  }
  return [...spans, { ...style, text: line.slice(start) }].filter(({ text }) => text);
}

/**
 * @param {Omit<Span, "text">} style
 * @param {number[]} codes
 */
function nextStyle({ hue, isBold }, codes) {
  for (let code = codes.shift(); code !== undefined; code = codes.shift()) {
    if (code === 0) [hue, isBold] = [0, false];
    else if (code === 1 || code === 22) isBold = code === 1;
    else if (code === 38) hue = takeHue(codes);
    else if (code === 48 || code === 58) takeHue(codes);
    else if ((code >= 30 && code <= 39) || (code >= 90 && code <= 97)) hue = code % 10 < 7 ? code % 10 : 0;
  }
  return { hue, isBold };
}

/**
 * Removes `2;R;G;B` or `5;INDEX` from the codes.
 *
 * @param {number[]} codes
 */
function takeHue(codes) {
  if (codes.shift() === 2) return nearestHue(codes.splice(0, 3));
  const index = codes.shift() ?? 0;
  if (index < 16) return (index % 8) % 7;
  return index < 232 ? nearestHue([36, 6, 1].map((step) => Math.floor((index - 16) / step) % 6)) : 0;
}

/** @param {number[]} channels red, green and blue */
function nearestHue(channels) {
  const half = Math.max(...channels) / 2;
  return channels.reduce((hue, value, bit) => (value > half ? hue | (1 << bit) : hue), 0) % 7;
}

/**
 * Splits spans where a text occurs in any case, also across colors.
 *
 * @param {Span[]} spans
 * @param {string} search
 * @returns {Span[]}
 */
export function markMatches(spans, search) {
  if (!search) return spans;
  const text = spans.map((span) => span.text).join("");
  const marks = new Array(text.length).fill(false);
  const pattern = new RegExp(search.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "giu");
  for (const { 0: found, index = 0 } of text.matchAll(pattern)) marks.fill(true, index, index + found.length);
  const parts = [];
  let at = 0;
  for (const span of spans) {
    for (const end = at + span.text.length; at < end; ) {
      const start = at;
      while (at < end && marks[at] === marks[start]) at += 1;
      parts.push({ ...span, text: text.slice(start, at), isMatch: marks[start] });
    }
  }
  return parts;
}
