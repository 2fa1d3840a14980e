// Displays the screen of a terminal, and the lines that have left it.

import { element, render } from "../core/dom.js";

/**
 * @typedef {{ Text: string, Foreground?: string, Background?: string, Bold?: boolean, Underline?: boolean,
 *   Inverse?: boolean, Wide?: boolean }} Span
 * @typedef {{ Rows: number, Lines: { Row: number, Spans: Span[] }[], Scrollback?: Span[][], Cursor: [number, number] | null,
 *   ApplicationCursor: boolean, BracketedPaste?: boolean }} ScreenUpdate
 */

/** As in `terminal_screen.rs` of the crate `docker-api`. */
const SCROLLBACK_LINES = 2000;
/** The first 16 colors of the palette: readable ones on the dark background. */
const COLORS = [
  "#3b4252", "#e06c75", "#7cc27f", "#d9b45b", "#6ea8f7", "#c58be0", "#5bc0c7", "#cfd6e0",
  "#6b7689", "#f08c94", "#9ad99c", "#efcb77", "#93c1ff", "#dba8f2", "#83dbe1", "#ffffff",
];

export class TerminalScreen {
  /** @type {Span[][]} */
  lines = [];
  /**
   * Lines of the scrollback that are not displayed yet.
   *
   * @type {Span[][]}
   */
  pending = [];
  /** @type {ScreenUpdate | undefined} */
  latest;
  isDrawDue = false;

  /** @param {HTMLElement} frame */
  constructor(frame) {
    const field = element("textarea", { "aria-label": "Terminal input", autocapitalize: "off", autocomplete: "off", autocorrect: "off", spellcheck: "false" });
    render(frame, [element("div"), element("div", { class: "screen" }, element("div"), field)]);
    this.frame = frame;
    this.scrollback = frame.children[0];
    this.rows = frame.children[1].children[0];
    this.field = /** @type {HTMLTextAreaElement} */ (frame.querySelector("textarea"));
  }

  /** @param {ScreenUpdate} update */
  apply(update) {
    this.latest = update;
    this.lines.length = update.Rows;
    for (const { Row, Spans } of update.Lines) this.lines[Row] = Spans;
    this.pending = this.pending.concat(update.Scrollback ?? []).slice(-SCROLLBACK_LINES);
    if (!this.isDrawDue) requestAnimationFrame(() => this.draw());
    this.isDrawDue = true;
  }

  draw() {
    const { frame, scrollback, field } = this;
    this.isDrawDue = false;
    const isAtEnd = frame.scrollTop + frame.clientHeight >= frame.scrollHeight - field.clientHeight;
    const added = document.createElement("div");
    render(added, this.pending.splice(0).map(row));
    scrollback.append(...added.children);
    for (const oldest of [...scrollback.children].slice(0, -SCROLLBACK_LINES)) oldest.remove();
    render(this.rows, Array.from(this.lines, row));
    const cursor = this.latest?.Cursor;
    field.classList.toggle("hidden-cursor", !cursor);
    if (cursor) field.style.cssText = `--row: ${cursor[0]}; --column: ${cursor[1]}`;
    if (isAtEnd) this.scrollToEnd();
  }

  scrollToEnd() {
    this.frame.scrollTop = this.frame.scrollHeight;
  }

  /** Returns how many characters fit. */
  size() {
    const probe = Object.assign(document.createElement("span"), { textContent: "0".repeat(100) });
    this.frame.append(probe);
    const width = probe.getBoundingClientRect().width / 100;
    probe.remove();
    const style = getComputedStyle(this.frame);
    const padding = parseFloat(style.paddingLeft) * 2;
    return {
      Rows: Math.max(2, Math.floor((this.frame.clientHeight - padding) / parseFloat(style.lineHeight))),
      Columns: Math.max(10, Math.floor((this.frame.clientWidth - padding) / Math.max(1, width))),
    };
  }
}

/** @param {Span[]} spans */
function row(spans = []) {
  return element("div", { class: "row" }, spans.map(styled));
}

/** @param {Span} span */
function styled(span) {
  const [foreground, background] = [color(span.Foreground), color(span.Background)];
  const [front, back] = span.Inverse ? [background || "var(--back)", foreground || "var(--front)"] : [foreground, background];
  const style = [front && `color: ${front}`, back && `background: ${back}`, span.Bold && "font-weight: 700", span.Underline && "text-decoration: underline"];
  return element("span", { class: span.Wide && "double", style: style.filter(Boolean).join("; ") || null }, span.Text);
}

/**
 * Returns a color of the 256-color palette, or one that is given by its parts.
 *
 * @param {string | undefined} name
 */
export function color(name) {
  if (!name || name.startsWith("#")) return name;
  const index = Number(name);
  if (index < 16) return COLORS[index];
  if (index >= 232) {
    const gray = 8 + (index - 232) * 10;
    return `rgb(${gray}, ${gray}, ${gray})`;
  }
  const level = (/** @type {number} */ step) => (step === 0 ? 0 : 55 + step * 40);
  const cube = index - 16;
  return `rgb(${level(Math.floor(cube / 36))}, ${level(Math.floor(cube / 6) % 6)}, ${level(cube % 6)})`;
}
