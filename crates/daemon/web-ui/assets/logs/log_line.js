// One line of a log. Pure.

import { element } from "../core/dom.js";
import { dateTime } from "../core/format.js";
import { markMatches, parseAnsi, plainText } from "./ansi.js";

/** Longer lines are folded. */
const UNFOLDED_CHARACTERS_MAX = 300;
/** A folded line begins shortly before its match. */
const CHARACTERS_BEFORE_MATCH = 30;
/** The rest of a line has neither colors nor marks, since each is an element. */
const SPANS_MAX = 100;
const JSON_DEPTH_MAX = 12;

/**
 * @param {import("./log_stream.js").LogLine} line
 * @param {{ key: number, source: string, search: string, contextHref: string, isAnchor: boolean }} options
 */
export function logLine({ time, text, isError }, { key, source, search, contextHref, isAnchor }) {
  const localTime = dateTime(Date.parse(time)) + time.slice(19, 23);
  return element(
    "div",
    { key, class: isError ? "line stderr" : "line", "aria-current": isAnchor && "true" },
    element("a", { href: contextHref, title: "Show the lines around this one" }, element("time", { datetime: time }, localTime)),
    source && element("span", { class: "source" }, source),
    content(text, search),
  );
}

/**
 * @param {string} line
 * @param {string} search
 */
function content(line, search) {
  const text = plainText(line);
  const json = indentJson(text);
  if (!json && text.length <= UNFOLDED_CHARACTERS_MAX) return element("span", { class: "text" }, styled(line, search));
  const start = text.toLowerCase().indexOf(search.toLowerCase()) - CHARACTERS_BEFORE_MATCH;
  const summary = start > 0 ? `…${text.slice(start, start + UNFOLDED_CHARACTERS_MAX)}` : line;
  return element("details", { class: "text" }, element("summary", {}, styled(summary, search)), styled(json ?? line, search));
}

/**
 * @param {string} line
 * @param {string} search
 */
function styled(line, search) {
  const spans = markMatches(parseAnsi(line), search);
  const rest = spans.splice(SPANS_MAX).map(({ text }) => text);
  const parts = spans.map(({ text, hue, isBold, isMatch }) => {
    const style = [hue && `hue-${hue}`, isBold && "bold"].filter(Boolean).join(" ");
    return isMatch ? element("mark", {}, text) : style ? element("span", { class: style }, text) : text;
  });
  return [...parts, rest.join("")];
}

/**
 * Indents a JSON object; `undefined` for other text. It works on the text, since parsing would round large numbers.
 *
 * @param {string} text
 */
export function indentJson(text) {
  if (!text.startsWith("{")) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  let depth = 0;
  const nextLine = (/** @type {number} */ change) => `\n${"  ".repeat(Math.min(JSON_DEPTH_MAX, (depth += change)))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:\s]/g, (token) => {
    if (token === "{" || token === "[") return token + nextLine(1);
    if (token === "}" || token === "]") return nextLine(-1) + token;
    return token === "," ? token + nextLine(0) : token === ":" ? ": " : token.trim();
  });
}
