// A shell in a container. The server emulates the terminal, and this page displays its screen.

import { apiUrl } from "../core/api.js";
import { openDialog } from "../components/dialog.js";
import { element, render } from "../core/dom.js";

/**
 * @typedef {{ Text: string, Foreground?: string, Background?: string, Bold?: boolean, Underline?: boolean,
 *   Inverse?: boolean }} Span
 * @typedef {{ Rows: number, Lines: { Row: number, Spans: Span[] }[], Cursor: [number, number] | null,
 *   ApplicationCursor: boolean }} ScreenUpdate
 */

/** The first 16 colors of the palette: readable ones on the dark background. */
const COLORS = [
  "#3b4252", "#e06c75", "#7cc27f", "#d9b45b", "#6ea8f7", "#c58be0", "#5bc0c7", "#cfd6e0",
  "#6b7689", "#f08c94", "#9ad99c", "#efcb77", "#93c1ff", "#dba8f2", "#83dbe1", "#ffffff",
];
/** The sequences of special keys (xterm). */
const KEYS = /** @type {Record<string, string>} */ ({
  Enter: "\r",
  Backspace: "\x7f",
  Tab: "\t",
  Escape: "\x1b",
  Delete: "\x1b[3~",
  Insert: "\x1b[2~",
  PageUp: "\x1b[5~",
  PageDown: "\x1b[6~",
});
const CURSOR_KEYS = /** @type {Record<string, string>} */ ({
  ArrowUp: "A",
  ArrowDown: "B",
  ArrowRight: "C",
  ArrowLeft: "D",
  Home: "H",
  End: "F",
});

/**
 * Opens a terminal in the container of a task.
 *
 * @param {string} task
 * @param {string} name
 */
export function openTerminal(task, name) {
  const socket = new WebSocket(apiUrl(`/containers/${task}/terminal`).href.replace(/^http/, "ws"));
  const send = (/** @type {unknown} */ message) => {
    if (socket.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message));
  };
  /** @type {Span[][]} */
  let lines = [];
  let hasApplicationCursor = false;
  let status = "connecting…";
  const dialog = openDialog(
    `Terminal in ${name}`,
    ({ close }) => [
      element(
        "div",
        { class: "page-head", style: "margin: 0" },
        element("h2", {}, name),
        element("span", { class: "muted", role: "status" }, status),
        element("div", { class: "actions" }, element("button", { onclick: close }, "Close")),
      ),
      element("div", {
        class: "terminal",
        managed: true,
        tabindex: 0,
        role: "textbox",
        "aria-multiline": "true",
        "aria-label": "Terminal",
      }),
    ],
    {
      className: "terminal-dialog",
      onClose: () => {
        observer.disconnect();
        socket.close();
      },
    },
  );
  const screen = /** @type {HTMLElement} */ (document.querySelector(".terminal-dialog .terminal"));
  const observer = new ResizeObserver(() => send({ Resize: measure(screen) }));
  socket.onopen = () => {
    status = "connected; Ctrl+Shift+Escape closes";
    dialog.refresh();
    observer.observe(screen);
    screen.focus();
  };
  socket.onclose = () => {
    status = status === "connecting…" ? "the container accepts no shell" : "ended";
    dialog.refresh();
  };
  socket.onmessage = ({ data }) => {
    /** @type {ScreenUpdate} */
    const update = JSON.parse(data);
    hasApplicationCursor = update.ApplicationCursor;
    lines.length = update.Rows;
    for (const { Row, Spans } of update.Lines) lines[Row] = Spans;
    render(screen, Array.from(lines, (spans, row) => line(spans ?? [], update.Cursor?.[0] === row ? update.Cursor[1] : -1)));
  };
  screen.addEventListener("keydown", (event) => {
    if (event.key === "Escape" && event.ctrlKey && event.shiftKey) {
      dialog.close();
      return;
    }
    const input = sequence(event, hasApplicationCursor);
    if (input === undefined) return;
    event.preventDefault();
    event.stopPropagation();
    send({ Input: input });
  });
  // Escape belongs to the program, and would close the dialog otherwise.
  screen.closest("dialog")?.addEventListener("cancel", (event) => event.preventDefault());
  screen.addEventListener("paste", (event) => {
    event.preventDefault();
    send({ Input: event.clipboardData?.getData("text").replace(/\r?\n/g, "\r") ?? "" });
  });
  screen.addEventListener("wheel", (event) => send({ Scroll: event.deltaY < 0 ? 3 : -3 }), { passive: true });
}

/**
 * Returns what a key sends; `undefined` for those of the browser.
 *
 * @param {{ key: string, ctrlKey: boolean, altKey: boolean, metaKey: boolean, shiftKey: boolean }} event
 * @param {boolean} hasApplicationCursor
 */
export function sequence(event, hasApplicationCursor) {
  const { key, ctrlKey, altKey, metaKey, shiftKey } = event;
  // Ctrl+Shift+C and the like copy and paste.
  if (metaKey || (ctrlKey && shiftKey)) return undefined;
  if (key in CURSOR_KEYS) return `\x1b${hasApplicationCursor ? "O" : "["}${CURSOR_KEYS[key]}`;
  if (key === "Tab" && shiftKey) return "\x1b[Z";
  if (key in KEYS) return KEYS[key];
  if ([...key].length !== 1) return undefined;
  if (ctrlKey) {
    const code = key.toUpperCase().charCodeAt(0);
    return code >= 64 && code < 96 ? String.fromCharCode(code - 64) : key === " " ? "\0" : undefined;
  }
  return altKey ? `\x1b${key}` : key;
}

/**
 * @param {Span[]} spans
 * @param {number} cursor the column of the cursor; negative if it is elsewhere
 */
function line(spans, cursor) {
  const parts = [];
  let column = 0;
  for (const span of spans) {
    const text = [...span.Text];
    const at = cursor - column;
    if (at >= 0 && at < text.length) {
      parts.push(part(span, text.slice(0, at)), part(span, [text[at]], "cursor"), part(span, text.slice(at + 1)));
    } else {
      parts.push(part(span, text));
    }
    column += text.length;
  }
  if (cursor >= column) parts.push(" ".repeat(cursor - column), element("span", { class: "cursor" }, " "));
  return element("div", {}, parts);
}

/**
 * @param {Span} span
 * @param {string[]} text
 * @param {string} [className]
 */
function part(span, text, className) {
  if (text.length === 0) return null;
  const [foreground, background] = [color(span.Foreground), color(span.Background)];
  const [front, back] = span.Inverse ? [background || "#14171c", foreground || "#e4e8ee"] : [foreground, background];
  const style = [
    front && !className && `color: ${front}`,
    back && !className && `background: ${back}`,
    span.Bold && "font-weight: 700",
    span.Underline && "text-decoration: underline",
  ];
  return element("span", { class: className, style: style.filter(Boolean).join("; ") || null }, text.join(""));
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

/**
 * Returns how many characters fit.
 *
 * @param {HTMLElement} screen
 */
function measure(screen) {
  const probe = document.createElement("span");
  probe.textContent = "0".repeat(100);
  probe.style.position = "absolute";
  screen.append(probe);
  const { width, height } = probe.getBoundingClientRect();
  probe.remove();
  const style = getComputedStyle(screen);
  const padding = parseFloat(style.paddingLeft) * 2;
  return {
    Rows: Math.max(2, Math.floor((screen.clientHeight - padding) / Math.max(1, height))),
    Columns: Math.max(10, Math.floor((screen.clientWidth - padding) / Math.max(0.1, width / 100))),
  };
}
