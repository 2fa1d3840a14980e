// The merged log of all replicas of a service. The nodes search it.

import { readLog } from "../core/api.js";
import { message } from "../components/dialog.js";
import { element } from "../core/dom.js";

/**
 * @typedef {import("../core/api.js").LogLine} LogLine
 * @typedef {import("../core/dom.js").VirtualElement} VirtualElement
 */

/** The number of lines that are shown. */
const LINES_MAX = 2000;
/** The pause after an input before the search begins. */
const INPUT_DELAY_MS = 300;
const RETRY_DELAY_MS = 2000;
const RANGES = /** @type {const} */ ([
  ["", "latest lines"],
  ["5", "last 5 minutes"],
  ["15", "last 15 minutes"],
  ["60", "last hour"],
  ["1440", "last day"],
  ["custom", "from … to …"],
]);

export class LogsView {
  /**
   * @param {string} service
   * @param {(task: string) => string} taskName
   * @param {() => void} onChange
   */
  constructor(service, taskName, onChange) {
    this.service = service;
    this.taskName = taskName;
    this.onChange = onChange;
    this.search = "";
    this.minutes = "";
    this.from = "";
    this.to = "";
    this.follows = true;
    this.error = "";
    this.abort = new AbortController();
    /** @type {LogLine[]} */
    this.lines = [];
    /** @type {HTMLElement | null} */
    this.frame = null;
    this.restart();
  }

  close() {
    this.abort.abort();
  }

  restart() {
    this.close();
    this.abort = new AbortController();
    this.lines = [];
    this.error = "";
    this.isReading = true;
    void this.read(this.abort.signal);
    this.onChange();
  }

  /** @param {AbortSignal} signal */
  async read(signal) {
    const show = () => {
      if (!signal.aborted) this.onChange();
    };
    try {
      await readLog(this.service, this.query(), (lines) => {
        this.add(lines);
        show();
      }, signal);
    } catch (error) {
      if (!signal.aborted) this.error = message(error);
      // Browsers end requests with a TypeError when the connection breaks, or a network of their host changes.
      if (error instanceof TypeError) setTimeout(() => signal.aborted || this.restart(), RETRY_DELAY_MS);
    }
    if (!signal.aborted) this.isReading = false;
    show();
  }

  /** @returns {Record<string, string>} */
  query() {
    const seconds = (/** @type {string} */ local) => String(new Date(local).getTime() / 1000);
    /** @type {Record<string, string>} */
    const query = { text: this.search, tail: String(LINES_MAX) };
    if (this.minutes === "custom") {
      if (this.from) query.since = seconds(this.from);
      if (this.to) query.until = seconds(this.to);
    } else if (this.minutes) {
      query.since = String(Date.now() / 1000 - Number(this.minutes) * 60);
    }
    if (this.follows && !query.until) query.follow = "1";
    return query;
  }

  /** @param {LogLine[]} lines */
  add(lines) {
    // Each node sends its lines in order; those of several nodes are merged.
    const isLate = lines.length > 0 && this.lines.length > 0 && lines[0].time < this.lines[this.lines.length - 1].time;
    this.lines.push(...lines);
    if (isLate || lines.length > 1) this.lines.sort((a, b) => (a.time < b.time ? -1 : a.time > b.time ? 1 : 0));
    if (this.lines.length > LINES_MAX) this.lines.splice(0, this.lines.length - LINES_MAX);
  }

  /** @returns {VirtualElement[]} */
  render() {
    const set = (/** @type {"minutes" | "from" | "to"} */ name) => (/** @type {any} */ event) => {
      this[name] = event.target.value;
      this.restart();
    };
    const range = (/** @type {"from" | "to"} */ name, /** @type {string} */ label) =>
      element("label", { key: name }, label, element("input", { type: "datetime-local", step: 1, onchange: set(name) }));
    return [
      element(
        "div",
        { class: "log-controls", key: "controls" },
        element(
          "label",
          { class: "search", key: "search" },
          "Search",
          element("input", { type: "search", name: "search", placeholder: "text, in any case", oninput: this.onSearch }),
        ),
        element(
          "label",
          { key: "range" },
          "Time",
          element(
            "select",
            { name: "range", onchange: set("minutes") },
            RANGES.map(([value, label]) => element("option", { value }, label)),
          ),
        ),
        this.minutes === "custom" && range("from", "From"),
        this.minutes === "custom" && range("to", "To"),
        element(
          "label",
          { class: "inline", key: "follow" },
          element("input", {
            type: "checkbox",
            checked: this.follows,
            onchange: (/** @type {any} */ event) => {
              this.follows = event.target.checked;
              this.restart();
            },
          }),
          "follow",
        ),
      ),
      this.error
        ? element("p", { class: "notice bad", key: "notice" }, this.error)
        : element("span", { key: "notice" }),
      element(
        "div",
        { class: "log card", key: "log", tabindex: 0, role: "log", "aria-label": "Log" },
        this.lines.length === 0
          ? element("div", { class: "muted" }, this.isReading ? "Waiting for lines…" : "No lines match.")
          : this.lines.map((line, index) => this.line(line, index)),
      ),
    ];
  }

  /** Scrolls to the newest lines, unless the user has scrolled back. */
  afterRender() {
    const frame = /** @type {HTMLElement | null} */ (document.querySelector(".log"));
    if (!frame) return;
    if (frame !== this.frame) {
      this.frame = frame;
      this.isAtEnd = true;
      frame.addEventListener("scroll", () => {
        this.isAtEnd = frame.scrollTop + frame.clientHeight >= frame.scrollHeight - 30;
      });
    }
    if (this.isAtEnd) frame.scrollTop = frame.scrollHeight;
  }

  onSearch = (/** @type {any} */ event) => {
    this.search = event.target.value;
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.restart(), INPUT_DELAY_MS);
  };

  /**
   * @param {LogLine} line
   * @param {number} index
   */
  line(line, index) {
    return element(
      "div",
      { class: line.isError ? "stderr" : "stdout", key: `${line.time} ${line.task} ${index}` },
      element("time", { datetime: line.time }, line.time.slice(11, 23)),
      element("span", { class: "source" }, this.taskName(line.task)),
      element("span", { class: "text" }, highlight(line.text, this.search)),
    );
  }
}

/**
 * Marks the places where a text was found.
 *
 * @param {string} text
 * @param {string} search
 * @returns {(VirtualElement | string)[]}
 */
export function highlight(text, search) {
  if (!search) return [text];
  const parts = [];
  const [lowerText, lowerSearch] = [text.toLowerCase(), search.toLowerCase()];
  let start = 0;
  // A few characters have another length in lower case, which would shift the marks.
  if (lowerText.length !== text.length) return [text];
  for (let at = lowerText.indexOf(lowerSearch); at >= 0; at = lowerText.indexOf(lowerSearch, start)) {
    parts.push(text.slice(start, at), element("mark", {}, text.slice(at, at + search.length)));
    start = at + search.length;
  }
  return [...parts, text.slice(start)].filter((part) => part !== "");
}
